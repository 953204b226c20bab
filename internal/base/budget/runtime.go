package budget

import (
	"context"
	"runtime/debug"
	"runtime/metrics"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// doublingBytes is the live heap up to which Go's default applies, which lets the heap double between two collections.
	doublingBytes = 128 << 20
	// minGrowthPercent is how much a large heap may grow. It is mostly the index, which makes no garbage.
	minGrowthPercent = 40
)

// LimitRuntime makes the garbage collector keep the whole process below the limit until the context is done. Only a program
// that is nothing but a member may call it.
func (p Plan) LimitRuntime(ctx context.Context) {
	follow(ctx, func() int64 { return p.runtimeLimit(runtimeMemory()) }, debug.SetMemoryLimit)
}

// LimitGrowth makes the garbage collector leave less room for garbage as the heap grows, until the context is done. Only a
// program that is nothing but a member may call it.
func LimitGrowth(ctx context.Context) {
	follow(ctx, func() int {
		live, _ := runtimeMemory()
		return growthPercent(live)
	}, debug.SetGCPercent)
}

// growthPercent returns GOGC for a live heap (bytes), in steps of ten.
func growthPercent(live int64) int {
	return max(10*int(10*doublingBytes/max(live, doublingBytes)), minGrowthPercent)
}

// follow keeps a setting of the runtime at the wanted value. It is set only when that changes, because setting it stops the world.
func follow[T int | int64](ctx context.Context, wanted func() T, set func(T) T) {
	for ok, last := true, T(0); ok; ok = ctxtime.Sleep(ctx, checkInterval) {
		if want := wanted(); want != last {
			set(want)
			last = want
		}
	}
}

// runtimeMemory returns the bytes of the live heap, and those of stacks, fragmentation and the runtime's tables.
func runtimeMemory() (live, overhead int64) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	bytes := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return bytes(0), bytes(1) - bytes(2) - bytes(3) - bytes(4)
}
