package watch

import (
	"context"
	"time"

	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// Stream holds the watchers of one client stream and the responses queued for it. One goroutine calls Next; the
// other methods may be called concurrently from any goroutine.
type Stream struct {
	// Client names the client that watches, for Watchers. The owner may set it before it creates watchers.
	Client meter.Client
	// Memory limits the history that the sender holds. The owner may replace it before it calls Next.
	Memory Memory
	// Tally limits the watchers. The owner may set it before it creates any; then the Hub's mutex guards it.
	Tally *budget.Tally

	hub      *Hub
	interval time.Duration // between two progress ticks, jitter included
	wakeup   notify.Wakeup // holds a token when the sender must check the queue again
	capacity notify.Wakeup // holds a token when an answer has left the queue

	// The Hub's mutex guards the following fields.
	watchers         map[int64]*watcher
	nextID           int64
	queue            queue
	epoch            uint64     // incremented by each stream-wide progress response, which no earlier item may follow with newer events
	behind           []*watcher // watchers that are behind and wait for the sender; may include cancelled ones
	nBehind          int        // number of watchers that are behind
	behindFrom       mvcc.Rev   // while nBehind > 0, no watcher that is behind needs an earlier revision
	nCompacted       int        // number of watchers in stateCompacted
	progressRequests int        // progress requests that wait for the Hub to reach progressRev
	progressRev      mvcc.Rev   // the Hub must reach this revision before it answers them
	wantsProgress    bool       // a watcher has asked for progress notices
	closed           bool
	senderWaits      bool // the sender waits for a token in wakeup
	capacityWaiter   bool // a caller of WaitCapacity waits for a token in capacity
	inWakeList       bool // listed in Hub.wakeList
	overfull         bool // listed in Hub.overfull
	interrupted      bool // the next call of Next returns without responses

	// Only the sender uses the following fields.
	responseItems    []*item      // the items that hold responses
	responses        []*Response  // the responses that Next returned last
	needsTicks       bool         // a copy of wantsProgress
	ticker           *time.Ticker // only of Next
	sentSinceCatchUp int          // responses returned since catchUp last ran
	reader           historyReader
}

// NewStream returns a new stream, which the caller must Close. A watcher that asked for progress notices gets one after
// each progressInterval without events; 0 selects DefaultProgressInterval. Up to a tenth is added at random, so that
// streams do not send them all at once.
func (h *Hub) NewStream(progressInterval time.Duration) *Stream {
	if progressInterval <= 0 {
		progressInterval = DefaultProgressInterval
	}
	progressInterval = max(progressInterval, MinProgressInterval)
	s := &Stream{
		Memory:   unlimited{},
		hub:      h,
		wakeup:   notify.NewWakeup(),
		capacity: notify.NewWakeup(),
		watchers: make(map[int64]*watcher),
		reader:   historyReader{maxEvents: firstReadEvents},
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	s.interval = progressInterval + time.Duration(h.rng.Int64N(int64(progressInterval)/progressJitter))
	h.streams[s] = struct{}{}
	h.stats.Streams++
	return s
}

// WaitCapacity waits until the stream can take another request. The number of pending answers is limited, so a client
// that sends requests without reading the answers is blocked.
func (s *Stream) WaitCapacity(ctx context.Context) error {
	for {
		s.hub.mu.Lock()
		err := s.err()
		free := s.queue.replies+s.progressRequests < maxPendingReplies
		s.capacityWaiter = !free
		s.hub.mu.Unlock()
		if err != nil || free {
			return err
		}
		select {
		case <-s.capacity:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Create adds a watcher. The answer, positive or negative, is queued in the order of the requests and before
// any event of the watcher.
func (s *Stream) Create(c CreateRequest) {
	h := s.hub
	w, ok := newWatcher(s, c)
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.err() != nil {
		return
	}
	current, _ := h.revs() // read under the mutex, so that it is not less than pos
	id, reason := s.assignID(c, ok)
	if reason == "" {
		if err := s.Tally.Add(w.bytes()); err != nil {
			reason = err.Error()
		}
	}
	if reason != "" {
		s.reply(Response{ID: NoID, Rev: current, Created: true, Canceled: true, Reason: reason})
		return
	}
	w.id, w.next = id, c.Start
	if c.Start == 0 {
		w.next = current + 1
	}
	s.watchers[id] = w
	s.wantsProgress = s.wantsProgress || c.ProgressNotify
	h.stats.Watchers++
	s.reply(Response{ID: id, Rev: current, Created: true})
	s.attachOrMarkBehind(w)
}

// assignID chooses the watcher's ID or returns the reason for refusing it.
func (s *Stream) assignID(c CreateRequest, validRange bool) (id int64, reason string) {
	switch {
	case c.Start < 0:
		return 0, reasonCompacted
	case !validRange:
		return 0, reasonEmptyRange
	case len(s.watchers) >= maxWatchers:
		return 0, reasonTooMany
	}
	if c.ID != 0 {
		if s.watchers[c.ID] != nil {
			return 0, reasonDuplicate
		}
		return c.ID, ""
	}
	for s.watchers[s.nextID] != nil {
		s.nextID++
	}
	id = s.nextID
	s.nextID++
	return id, ""
}

// Cancel ends a watcher, drops its queued events and queues an answer. An unknown ID gets no answer.
func (s *Stream) Cancel(id int64) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	w := s.watchers[id]
	if w == nil || s.err() != nil {
		return
	}
	s.removeWatcher(w)
	current, _ := h.revs()
	s.reply(Response{ID: id, Rev: current, Canceled: true})
}

// RequestProgress requests a response with the revision that all watchers of the stream have reached. It is
// sent when the Hub has distributed the revision that is current now. If a watcher is not synced, the request
// gets no answer, as in etcd.
func (s *Stream) RequestProgress() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	current, _ := h.revs()
	if s.err() != nil || !s.synced(current) {
		return
	}
	s.progressRequests++
	s.progressRev = current
	if !s.answerProgress() && s.progressRequests == 1 {
		h.progressWaiters = append(h.progressWaiters, s)
	}
	s.wakeSender()
}

// Close ends the stream and makes Next return ErrClosed.
func (s *Stream) Close() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	for _, id := range s.ids() {
		s.removeWatcher(s.watchers[id])
	}
	h.stats.Streams--
	h.stats.Pending -= s.queue.events
	h.queued -= s.queue.bytes
	s.queue, s.behind = queue{}, nil
	delete(h.streams, s)
	s.wakeSender()
	s.signalCapacity()
}

// err returns the error with which the stream has ended, or nil.
func (s *Stream) err() error {
	switch {
	case s.closed:
		return ErrClosed
	case s.hub.stopped:
		return ErrStopped
	}
	return nil
}

// reply queues an answer to a request.
func (s *Stream) reply(r Response) {
	it := s.queue.push(kindReply, nil)
	r.Events = it.resp.Events
	it.resp = r
	s.wakeSender()
}

// attachOrMarkBehind attaches the watcher if the Hub has not yet distributed any event that it needs. Otherwise it
// leaves the watcher to the sender.
func (s *Stream) attachOrMarkBehind(w *watcher) {
	if w.next > s.hub.pos {
		w.state = stateAttached
		s.hub.ranges.add(w)
		return
	}
	s.markBehind(w)
}

func (s *Stream) markBehind(w *watcher) {
	w.state, w.openItem = stateBehind, nil
	if s.nBehind == 0 || w.next < s.behindFrom {
		s.behindFrom = w.next
	}
	s.behind = append(s.behind, w)
	s.nBehind++
	s.hub.stats.Slow++
}

// detachAll detaches every attached watcher. The sender reads history for them from revision next on.
func (s *Stream) detachAll(next mvcc.Rev) {
	for _, id := range s.ids() {
		if w := s.watchers[id]; w.state == stateAttached {
			s.hub.ranges.remove(w)
			w.next = max(w.next, next)
			s.markBehind(w)
		}
	}
}

// removeWatcher removes a watcher from the stream, whatever its state.
func (s *Stream) removeWatcher(w *watcher) {
	switch w.state {
	case stateAttached:
		s.hub.ranges.remove(w)
	case stateBehind:
		s.nBehind--
		s.hub.stats.Slow--
	case stateCompacted:
		s.nCompacted--
	}
	w.state, w.openItem = stateCanceled, nil
	delete(s.watchers, w.id)
	s.Tally.Remove(w.bytes())
	s.hub.stats.Watchers--
}

// enqueueEvent queues an event for a watcher, in the watcher's open item if that can take more. The Hub wakes the
// sender at the end of the batch.
func (s *Stream) enqueueEvent(w *watcher, e *mvcc.Event) {
	it := w.openItem
	if it == nil || it.epoch != s.epoch || it.full(e.Pos.Rev) {
		it = s.newEventItem(w)
		w.openItem = it
	}
	it.resp.Rev = e.Pos.Rev
	s.queue.addEvent(it, e, w.weight(e))
	w.active = true
	w.recent.add(1, s.hub.period)
	s.hub.stats.Pending++
	s.hub.queued += w.weight(e)
	s.scheduleWake()
	o := &s.hub.opts
	crowded := s.queue.bytes > laggingBytes && s.hub.queued > o.QueueBytes
	if !s.overfull && (s.queue.events > o.StreamEvents || s.queue.bytes > o.StreamBytes || crowded) {
		s.overfull = true
		s.hub.overfull = append(s.hub.overfull, s)
	}
}

// newEventItem queues a new item for events of the watcher.
func (s *Stream) newEventItem(w *watcher) *item {
	it := s.queue.push(kindEvents, w)
	it.epoch = s.epoch
	it.resp.ID, it.resp.PrevKV, it.resp.Fragment = w.id, w.request.PrevKV, w.request.Fragment
	return it
}

// scheduleWake makes the Hub wake the stream's sender at the end of the batch.
func (s *Stream) scheduleWake() {
	if !s.inWakeList {
		s.inWakeList = true
		s.hub.wakeList = append(s.hub.wakeList, s)
	}
}

// wakeSender wakes the sender if it is waiting.
func (s *Stream) wakeSender() {
	if s.senderWaits {
		s.senderWaits = false
		s.wakeup.Wake()
	}
}

// signalCapacity wakes the caller that waits in WaitCapacity.
func (s *Stream) signalCapacity() {
	if s.capacityWaiter {
		s.capacityWaiter = false
		s.capacity.Wake()
	}
}
