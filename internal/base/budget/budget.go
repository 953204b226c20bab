package budget

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// SmallBytes is the size of a request or response up to which it needs no share.
	SmallBytes = 16 << 10
	// StallTime is how long a client may hold a share without reading or sending while other work waits for the pool.
	StallTime = 5 * time.Second
	// checkInterval is the time between two checks for stalled clients, and of the live heap.
	checkInterval = time.Second
)

// Budget is the memory that clients may make one member hold.
type Budget struct {
	Plan
	// Requests is for large requests until they are answered, Reads for responses and sorts until they are sent, and
	// Watches for the history that watchers read to catch up.
	Requests, Reads, Watches *Pool
}

// New returns the budget of a plan.
func New(p Plan) *Budget {
	return &Budget{
		Plan:     p,
		Requests: newPool("requests", min(p.Limit/16, maxRequestsBytes), p),
		Reads:    newPool("reads", min(p.Limit/5, maxReadsBytes), p),
		Watches:  newPool("watches", min(p.Limit/16, maxWatchesBytes), p),
	}
}

func (b *Budget) pools() []*Pool { return []*Pool{b.Requests, b.Reads, b.Watches} }

// Run drops stalled clients until the context is done.
func (b *Budget) Run(ctx context.Context) error {
	for ctxtime.Sleep(ctx, checkInterval) {
		for _, p := range b.pools() {
			p.dropStalled()
		}
	}
	return nil
}

// LimitRuntime makes the garbage collector keep the whole process below the limit until the context is done. Only a program
// that is nothing but a member may call it.
func (p Plan) LimitRuntime(ctx context.Context) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for ok, set := true, int64(0); ok; ok = ctxtime.Sleep(ctx, checkInterval) {
		metrics.Read(live)
		if want := p.runtimeLimit(int64(live[0].Value.Uint64())); want != set {
			debug.SetMemoryLimit(want) // stops the world
			set = want
		}
	}
}
