package budget

import (
	"context"
	"math"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// SmallBytes is the size of a request or response up to which it needs no share.
	SmallBytes = 16 << 10
	// CallBytes is what an open call counts for: its goroutines, and a request and a response that need no share.
	CallBytes = 32 << 10
	// StallTime is how long a client may hold a share without reading or sending while other work needs that memory.
	StallTime = 5 * time.Second
	// slowChecks is how many checks must find a share waiting for its client before it makes way for other work.
	slowChecks = 3
	// slowBytes is how much a client must move between two checks to keep a share that could shrink.
	slowBytes = 4 << 20
	// checkInterval is the time between two checks for stalled clients, and of the live heap.
	checkInterval = time.Second
)

// Budget is the memory that clients may make one member hold.
type Budget struct {
	Plan
	// Requests is for large requests until they are answered, Reads for responses and sorts until they are sent, and
	// Watches for the history that watchers read to catch up.
	Requests, Reads, Watches *Pool
	// Calls is for open calls and watchers, which are refused instead of waiting, and Snapshots for their downloads.
	Calls, Snapshots *Pool
}

// New returns the budget of a plan.
func New(p Plan) *Budget {
	b := &Budget{
		Plan:      p,
		Requests:  newPool("requests", p.Limit/16, maxRequestsBytes, p),
		Reads:     newPool("reads", p.Limit/5, maxReadsBytes, p),
		Watches:   newPool("watches", p.Limit/16, maxWatchesBytes, p),
		Calls:     newPool("calls", p.callsBytes(), math.MaxInt64, p),
		Snapshots: newPool("snapshots", p.Limit/16, math.MaxInt64, p),
	}
	b.Watches.maxWaiting = math.MaxInt // a stream that waits holds no more than an idle one, so a refusal would free nothing
	return b
}

func (b *Budget) pools() []*Pool {
	return []*Pool{b.Requests, b.Reads, b.Watches, b.Calls, b.Snapshots}
}

// Run keeps slow and stalled clients from blocking others until the context is done.
func (b *Budget) Run(ctx context.Context) error {
	for ctxtime.Sleep(ctx, checkInterval) {
		for _, p := range b.pools() {
			p.checkPeers()
		}
	}
	return nil
}
