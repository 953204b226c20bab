package budget

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"runtime/metrics"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// programBytes is about how much of the program's code is resident.
	programBytes = 32 << 20
	// minGarbageBytes is the least that the heap may grow between two collections. With less, a member that is over
	// its limit would spend all its time collecting.
	minGarbageBytes = 12 << 20
	// Go lets a heap double between two collections. Beyond doublingBytes the heap is mostly the index, which makes
	// no garbage, so its growth falls to minGrowthPercent. Lower values save memory and cost processor time.
	doublingBytes, minGrowthPercent = 128 << 20, 40
)

// memoryUse is the memory of the process (bytes).
type memoryUse struct {
	live     int64 // the heap without garbage
	overhead int64 // stacks, fragmentation and the runtime's tables
	foreign  int64 // what the runtime does not know of, such as Pebble's caches in a build with cgo
}

// SteerCollector makes the garbage collector keep the process below FindLimit(flag) until the context is done. It
// leaves alone what GOMEMLIMIT and GOGC set. Only a program that is nothing but a member may call it.
func SteerCollector(ctx context.Context, flag int64) {
	var softLimit int64
	var percent int
	for range ctxtime.Rounds(ctx, checkInterval) {
		use := measure()
		// Each change stops the world, so both settings move in steps.
		if want := use.softLimit(FindLimit(flag)) >> 20 << 20; want != softLimit && os.Getenv("GOMEMLIMIT") == "" {
			softLimit = want
			debug.SetMemoryLimit(want)
		}
		if want := use.growthPercent() / 10 * 10; want != percent && os.Getenv("GOGC") == "" {
			percent = want
			debug.SetGCPercent(want)
		}
	}
}

// softLimit returns the runtime's part of a limit. An eighth stays free, because the runtime may overshoot.
func (u memoryUse) softLimit(l Limit) int64 {
	return max(int64(l-l/8)-programBytes-u.foreign, u.live+u.overhead+max(u.live/8, minGarbageBytes))
}

// growthPercent returns the value for GOGC.
func (u memoryUse) growthPercent() int {
	return max(int(100*doublingBytes/max(u.live, doublingBytes)), minGrowthPercent)
}

func measure() memoryUse {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(samples)
	bytes := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	own := bytes(1) - bytes(2)
	// Only Linux has this file. Elsewhere the numbers stay 0, and no memory counts as foreign.
	var size, resident, files int64
	pages, _ := os.ReadFile("/proc/self/statm")
	_, _ = fmt.Sscan(string(pages), &size, &resident, &files)
	anonymous := (resident - files) * int64(os.Getpagesize())
	return memoryUse{live: bytes(0), overhead: own - bytes(3) - bytes(4), foreign: max(anonymous-own, 0)}
}
