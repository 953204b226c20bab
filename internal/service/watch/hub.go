package watch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// Hub distributes new events to the streams.
type Hub struct {
	store *mvcc.Store
	opts  Options
	// readers has a token for each stream that reads history. Without a bound, writes would queue for a core behind all of them.
	readers chan struct{}

	mu      sync.Mutex
	pos     mvcc.Rev    // all events up to this revision have been distributed
	ranges  *rangeIndex // the attached watchers
	streams map[*Stream]struct{}
	stopped bool
	rng     *rand.Rand
	stats   Stats
	queued  int64 // estimated bytes of the events in the queues of all streams
	created time.Time
	period  uint32 // the current period of recentEvents

	events []*mvcc.Event // the batch of one call of Distribute, which alone uses it

	// Lists that one call of Distribute fills and clears, also guarded by mu.
	matched         []*watcherGroup // the groups that match the current event
	wakeList        []*Stream       // streams whose senders are woken at the end
	overfull        []*Stream       // streams to detach at the end of the current revision
	progressWaiters []*Stream       // streams with progress requests that wait for pos to advance
}

// Stats are the current figures of a Hub; Sent counts from its creation.
type Stats struct {
	Streams  int
	Watchers int
	// Slow counts the watchers that are behind and read history through their stream's sender.
	Slow int
	// Pending counts the events in the queues of all streams.
	Pending int
	// Sent counts the events that Next has returned since the Hub was created.
	Sent uint64
}

// New returns a Hub that distributes events after the store's current revision.
func New(store *mvcc.Store, o Options) *Hub {
	rng := rand.New(rand.NewPCG(o.Seed, 0x77617463))
	h := &Hub{
		store:   store,
		opts:    o.withDefaults(),
		readers: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		ranges:  newRangeIndex(rng),
		streams: make(map[*Stream]struct{}),
		rng:     rng,
		created: time.Now(),
	}
	h.pos, _ = h.revs()
	return h
}

// Run distributes events until the context is done or reading history fails. Then every stream ends with
// ErrStopped.
func (h *Hub) Run(ctx context.Context) error {
	defer h.stop()
	for {
		changed := h.store.Changed() // taken before reading, so that no change is missed
		for more := true; more; {
			var err error
			if more, err = h.Distribute(); err != nil {
				return err
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Stats returns the current figures.
func (h *Hub) Stats() Stats {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stats
}

// Lag returns how many revisions the slowest watcher still has to read from history; 0 if none is behind.
func (h *Hub) Lag() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	lag := int64(0)
	for s := range h.streams {
		if s.nBehind > 0 {
			lag = max(lag, int64(h.pos-s.behindFrom)+1)
		}
	}
	return lag
}

// Distribute distributes one batch of new events and reports whether there may be more. It does not wait. Run calls
// it; a simulation calls it instead of Run. Only one goroutine may do so.
func (h *Hub) Distribute() (more bool, err error) {
	after := h.pos // only Distribute changes pos
	events, upTo, err := h.store.EventsAfter(after, distributeEvents, h.events[:0])
	h.events = events
	if errors.Is(err, mvcc.ErrCompacted) {
		h.skipCompacted()
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("follow history for watchers: %w", err)
	}
	if upTo == after {
		return false, nil
	}
	h.mu.Lock()
	h.period = periodAt(h.created, time.Now())
	h.distribute(events)
	h.pos = upTo
	h.answerProgressRequests()
	h.wakeSenders()
	h.mu.Unlock()
	clear(events) // do not keep old events reachable through the buffer
	return true, nil
}

// distribute appends each event to the queues of the streams that have a watcher for it.
func (h *Hub) distribute(events []*mvcc.Event) {
	for i, e := range events {
		h.matched = h.ranges.match(e.Key, h.matched[:0])
		for _, g := range h.matched {
			for _, w := range g.members {
				if w.wants(e) {
					w.stream.enqueueEvent(w, e)
				}
			}
		}
		if i+1 == len(events) || events[i+1].Pos.Rev != e.Pos.Rev {
			h.detachOverfull(e.Pos.Rev)
		}
	}
}

// detachOverfull detaches the watchers of the streams whose queues exceeded their limit during revision rev.
// Queued events stay queued; the streams' senders read the revisions after rev from history.
func (h *Hub) detachOverfull(rev mvcc.Rev) {
	for i, s := range h.overfull {
		s.overfull = false
		s.detachAll(rev + 1)
		h.overfull[i] = nil
	}
	h.overfull = h.overfull[:0]
}

// skipCompacted handles a compaction of history that has not been distributed yet. It detaches every watcher at its
// position, so that the sender finds out what can still be read, and moves pos to the current revision.
func (h *Hub) skipCompacted() {
	rev, _ := h.revs()
	h.mu.Lock()
	defer h.mu.Unlock()
	for s := range h.streams {
		s.detachAll(h.pos + 1)
		s.scheduleWake()
	}
	h.pos = max(h.pos, rev)
	h.answerProgressRequests()
	h.wakeSenders()
}

// answerProgressRequests sends the progress responses whose revision the Hub has reached.
func (h *Hub) answerProgressRequests() {
	waiting := h.progressWaiters[:0]
	for _, s := range h.progressWaiters {
		if s.closed || s.answerProgress() {
			continue
		}
		waiting = append(waiting, s)
	}
	clear(h.progressWaiters[len(waiting):])
	h.progressWaiters = waiting
}

// wakeSenders wakes the senders of the streams in wakeList.
func (h *Hub) wakeSenders() {
	for i, s := range h.wakeList {
		s.inWakeList = false
		s.wakeSender()
		h.wakeList[i] = nil
	}
	h.wakeList = h.wakeList[:0]
}

// stop ends every stream, because no events are distributed after Run returns.
func (h *Hub) stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = true
	for s := range h.streams {
		s.wakeSender()
		s.signalCapacity()
	}
}

// revs returns the store's current and compact revisions.
func (h *Hub) revs() (current, compact mvcc.Rev) {
	v := h.store.View()
	defer v.Close()
	return v.Rev(), v.CompactRev()
}
