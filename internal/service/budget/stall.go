package budget

import (
	"context"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/service/meter"
)

const (
	// StallTime is how long a client may hold memory without reading or sending while other work waits. A longer
	// time would forgive longer pauses, and the work that waits would run into its deadlines.
	StallTime = 5 * time.Second
	// readStallTime is how long a client may pause in a response even if nothing waits. A response that is sent in
	// parts keeps deleted data on disk.
	readStallTime = time.Minute
	// requestTime is how long a request counts. One that takes longer, such as a campaign, waits for another client.
	requestTime = 15 * time.Second
	// checkInterval is the precision of these times.
	checkInterval = time.Second
)

// Peer is the client's end of a call.
type Peer interface {
	// Progress returns a number that changes when the client reads or sends, and whether the server waits for that.
	Progress() (moved int64, awaited bool)
	// Drop ends the call. It does not block.
	Drop(reason error)
}

// progress is what the checks have seen of a share.
type progress struct {
	moved        int64
	age, stalled time.Duration
}

// Run ends the calls of stalled clients until the context is done.
func (b *Budget) Run(ctx context.Context) error {
	for ctxtime.Sleep(ctx, checkInterval) {
		kinds := map[*Share]Kind{}
		b.mu.Lock()
		b.dispatch() // the limit may have grown
		for s := range b.holding {
			kinds[s] = s.kind
		}
		othersWait := b.waiting > 0
		b.mu.Unlock()
		for s, kind := range kinds {
			s.check(kind, othersWait)
		}
	}
	return nil
}

// check drops the share's client if it has stalled. A share without a peer cannot be watched, so it only expires.
func (s *Share) check(kind Kind, othersWait bool) {
	p := &s.progress
	p.age += checkInterval
	if p.age >= requestTime && (kind == Requests || s.peer == nil) {
		p.age = 0
		s.Release()
	}
	if s.peer == nil {
		return
	}
	moved, awaited := s.peer.Progress()
	p.stalled += checkInterval
	if !awaited || moved != p.moved {
		p.moved, p.stalled = moved, 0
	}
	if othersWait && p.stalled >= StallTime || kind == Reads && p.stalled >= readStallTime {
		s.budget.record(s.holder, kind, meter.Counts{Requests: 1, Dropped: 1})
		s.peer.Drop(stalledError(p.stalled))
		s.Release()
	}
}
