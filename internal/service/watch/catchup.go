package watch

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// Memory is what one stream may use to catch up. Only the stream's sender calls it.
type Memory interface {
	// Reserve replaces what the stream holds, and waits until there is room. Its error ends the stream.
	Reserve(bytes int64) error
	// Resize corrects the reservation.
	Resize(bytes int64)
	// Release gives up the reservation, if there is one.
	Release()
}

// unlimited is the Memory of a stream whose owner sets none.
type unlimited struct{}

func (unlimited) Reserve(int64) error { return nil }
func (unlimited) Resize(int64)        {}
func (unlimited) Release()            {}

// heldBytes estimates the memory of the events that watchers have matched, each of which several of them may share.
func heldBytes(work []*watcher, events []*mvcc.Event) int64 {
	var matched, read int64
	for _, w := range work {
		for _, e := range w.matches {
			matched += w.weight(e)
		}
	}
	for _, e := range events {
		read += int64(len(e.KV)) + eventOverhead
	}
	const copies = 3 // an event alone, and with its previous record
	return min(matched, copies*read)
}

// historyReader holds the state with which a stream's sender reads history.
type historyReader struct {
	maxEvents int // events to request in the next read
	buf       []*mvcc.Event
	groups    []*watcherGroup
}

// adjustSize chooses the size of the next read from the last one: from the bytes per event, and from the matches per
// event, summed over all watchers (found). The size at most doubles from one read to the next, and may shrink to the
// minimum at once.
func (r *historyReader) adjustSize(events []*mvcc.Event, found int) {
	size := 0
	for _, e := range events {
		size += len(e.KV)
	}
	next := 2 * r.maxEvents
	if size > 0 {
		next = min(next, len(events)*readTargetBytes/size)
	}
	if found > 0 {
		next = min(next, len(events)*readTargetMatches/found)
	}
	r.maxEvents = min(max(next, minReadEvents), maxReadEvents)
}

// catchUp reads one batch of history for the stream's watchers that are behind, queues the events that they
// want, and attaches the watchers that have reached the Hub's position. Only the sender calls it, so until it
// returns these watchers can change state only by being cancelled.
func (s *Stream) catchUp() error {
	h := s.hub
	if err := s.Memory.Reserve(readTargetBytes); err != nil {
		return err
	}
	work, from := s.takeBehind()
	if len(work) == 0 {
		return nil
	}
	// The revisions are read before the events, so that the header's revision is not ahead of the events that
	// follow. A watcher may not read below the compact revision, even if the events are still in memory.
	current, compact := h.revs()
	if from < compact {
		s.cancelCompacted(work, compact)
		return nil
	}
	events, upTo, err := s.readHistory(work, from)
	if errors.Is(err, mvcc.ErrCompacted) {
		_, compact = h.revs()
		s.cancelCompacted(work, compact)
		return nil
	}
	if err != nil {
		s.returnBehind(work)
		return fmt.Errorf("read history for a watcher: %w", err)
	}
	invariant.Check(upTo >= from || upTo >= current, "reading history moves a watcher forward unless there is no more")
	s.Memory.Resize(heldBytes(work, events))
	clear(events)

	h.mu.Lock()
	defer h.mu.Unlock()
	if s.closed {
		return nil
	}
	s.sentSinceCatchUp = 0
	s.behindFrom = upTo + 1
	for _, w := range s.behind { // marked since takeBehind
		s.behindFrom = min(s.behindFrom, w.next)
	}
	for _, w := range work {
		if w.state == stateCanceled {
			continue
		}
		if len(w.matches) > 0 {
			s.queueMatches(w, min(upTo, current), compact)
		}
		w.next = max(w.next, upTo+1)
		s.nBehind--
		h.stats.Slow--
		s.attachOrMarkBehind(w)
	}
	return nil
}

// queueMatches queues the events found for a watcher up to revision upTo, in as many responses as the size limits require.
// The revision in a response's header is never ahead of events that follow, because some clients continue after it when
// their connection breaks.
func (s *Stream) queueMatches(w *watcher, upTo, compact mvcc.Rev) {
	var it *item
	for _, e := range w.matches {
		if it == nil || it.full(e.Pos.Rev) {
			it = s.newEventItem(w)
			it.resp.PrevAfter = compact
		}
		it.resp.Rev = e.Pos.Rev
		s.queue.addEvent(it, e, w.weight(e))
		s.hub.queued += w.weight(e)
	}
	it.resp.Rev = max(upTo, it.resp.Rev)
	s.hub.stats.Pending += len(w.matches)
	w.recent.add(len(w.matches), s.hub.period)
	w.active, w.matches = true, nil
}

// takeBehind takes the watchers that are behind, ordered by ID, and returns the lowest revision that any of them
// needs.
func (s *Stream) takeBehind() (work []*watcher, from mvcc.Rev) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	work = slices.DeleteFunc(s.behind, func(w *watcher) bool { return w.state == stateCanceled })
	s.behind = nil
	for i, w := range work {
		if i == 0 || w.next < from {
			from = w.next
		}
	}
	slices.SortFunc(work, func(a, b *watcher) int { return cmp.Compare(a.id, b.id) })
	return work, from
}

// returnBehind puts watchers back after a failed read.
func (s *Stream) returnBehind(work []*watcher) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.behind = append(s.behind, work...)
}

// readHistory reads the next events from a revision on, and assigns them to the watchers in work. It reads no records of keys that
// none of them watches.
func (s *Stream) readHistory(work []*watcher, from mvcc.Rev) (events []*mvcc.Event, upTo mvcc.Rev, err error) {
	r := newRangeIndex(rand.New(rand.NewPCG(uint64(len(work)), uint64(from))))
	for _, w := range work {
		r.add(w)
	}
	limits := mvcc.EventLimits{Events: s.reader.maxEvents, Bytes: readTargetBytes, Wants: func(key string) bool {
		s.reader.groups = r.match(key, s.reader.groups[:0])
		return len(s.reader.groups) > 0
	}}
	s.hub.readers <- struct{}{}
	events, upTo, err = s.hub.store.EventsWithin(from-1, limits, s.reader.buf[:0])
	<-s.hub.readers
	s.reader.buf = events
	if err == nil {
		s.reader.adjustSize(events, s.matchEvents(r, events))
	}
	for _, w := range work {
		w.group = nil
	}
	return events, upTo, err
}

// matchEvents assigns each event to the watchers in an index that want it, and returns the number of assignments.
func (s *Stream) matchEvents(r *rangeIndex, events []*mvcc.Event) (found int) {
	for _, e := range events {
		s.reader.groups = r.match(e.Key, s.reader.groups[:0])
		for _, g := range s.reader.groups {
			for _, w := range g.members {
				if w.wants(e) {
					w.matches = append(w.matches, e)
					found++
				}
			}
		}
	}
	return found
}

// cancelCompacted ends the watchers in work whose next revision was compacted: each gets a final response and keeps its
// ID until the client cancels it. The others stay behind, and the next call of catchUp reads their history.
func (s *Stream) cancelCompacted(work []*watcher, compact mvcc.Rev) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.closed {
		return
	}
	for _, w := range work {
		switch {
		case w.state == stateCanceled:
		case w.next >= compact:
			s.behind = append(s.behind, w)
		default:
			w.state = stateCompacted
			s.nBehind--
			s.nCompacted++
			h.stats.Slow--
			it := s.queue.push(kindCompacted, w)
			it.resp.ID, it.resp.Canceled, it.resp.CompactRev = w.id, true, compact
		}
	}
}
