package budget

import (
	"cmp"
	"container/list"
	"context"
	"time"

	"github.com/keelson-db/keelson/internal/service/meter"
)

// waiter is a share that waits for memory.
type waiter struct {
	share     *Share
	kind      Kind
	bytes     int64
	refusable bool

	arrival int64
	place   *list.Element // in the queue of its connection; nil once it has left
	granted chan struct{}
}

// wait returns when the waiter's share holds its bytes, or with the reason why it will not.
func (b *Budget) wait(ctx context.Context, w *waiter) error {
	holder := w.share.holder
	queued, err := b.enqueue(w)
	if err != nil {
		b.record(holder, w.kind, meter.Counts{Requests: 1, Refused: 1})
		return err
	}
	if !queued {
		return nil
	}
	b.record(holder, w.kind, meter.Counts{Requests: 1})
	start := time.Now()
	select {
	case <-w.granted:
	case <-ctx.Done():
		b.mu.Lock()
		b.dequeue(w)
		b.mu.Unlock()
	}
	b.record(holder, w.kind, meter.Counts{Waited: time.Since(start)})
	return ctx.Err()
}

// enqueue adds a waiter to the queue of its connection, and reports whether it is still there after a dispatch.
func (b *Budget) enqueue(w *waiter) (queued bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, limit := w.share, b.Limit()
	if w.bytes > limit.Quarter() {
		return false, tooLargeError(limit, w.bytes)
	}
	queue := b.queues[s.holder.Connection]
	switch {
	case queue == nil: // a connection always gets one place, however long the others have made the queue
		queue = list.New()
		b.queues[s.holder.Connection] = queue
	case w.refusable && s.bytes == 0 && b.waiting >= int64(limit/waiterBytes):
		return false, queueFullError(limit)
	}
	// A call that needs more than it was admitted with goes first, because its request is in memory already.
	if s.bytes > 0 {
		w.place = queue.PushFront(w)
	} else {
		w.place = queue.PushBack(w)
	}
	s.hold(w.kind, 0)
	b.waiting++
	b.arrivals++
	b.metrics[w.kind].waiting.Inc()
	w.arrival, w.granted = b.arrivals, make(chan struct{})
	b.dispatch()
	return w.place != nil, nil
}

// dequeue takes a waiter out of its queue, unless it has left already. The mutex is held.
func (b *Budget) dequeue(w *waiter) {
	if w.place == nil {
		return
	}
	connection := w.share.holder.Connection
	b.queues[connection].Remove(w.place)
	if b.queues[connection].Len() == 0 {
		delete(b.queues, connection)
	}
	w.place = nil
	b.waiting--
	b.metrics[w.kind].waiting.Dec()
}

// dispatch grants memory until the rule allows no waiter any more. The mutex is held.
func (b *Budget) dispatch() {
	for w := b.next(); w != nil; w = b.next() {
		b.dequeue(w)
		w.share.hold(w.kind, w.bytes)
		close(w.granted)
	}
}

// next returns the waiter whose turn it is, or nil. Among the connections that the rule allows, the client that holds
// least goes first, so that a client with hundreds of connections does not get hundreds of turns.
func (b *Budget) next() (best *waiter) {
	held := func(w *waiter) int64 { return b.work.clients[w.share.holder.Client] }
	for _, queue := range b.queues {
		w := queue.Front().Value.(*waiter)
		if !b.work.allows(w.share.holder, b.Limit().work()) {
			continue
		}
		if best == nil || cmp.Or(held(w)-held(best), w.arrival-best.arrival) < 0 {
			best = w
		}
	}
	return best
}
