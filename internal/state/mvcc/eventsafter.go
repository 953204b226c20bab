package mvcc

import (
	"fmt"
	"math"
)

// maxSkippedChanges bounds the changes that one read of events passes over (count).
const maxSkippedChanges = 4096

// EventsAfter appends to buf the events with after < revision <= upTo, in order. It returns whole revisions only
// and about max events; upTo is the current revision if none were left out. Recent events come from the ring
// and are shared. They are returned even if they were compacted meanwhile, so a caller that follows closely
// misses nothing. Older events are read from the engine; the error is ErrCompacted if the first requested
// revision is compacted.
func (s *Store) EventsAfter(after Rev, max int, buf []*Event) (events []*Event, upTo Rev, err error) {
	return s.EventsWithin(after, EventLimits{Events: max, Bytes: math.MaxInt}, buf)
}

// EventLimits bounds a read of events. It ends after the revision that reaches a limit.
type EventLimits struct {
	Events int
	Bytes  int // of their records
	// Wants reports whether the caller needs the events of a key; nil means all keys. Unwanted events are skipped only
	// if they would have to be read from the engine. The key is valid only during the call.
	Wants func(key string) bool
}

// eventRead collects the events of one read.
type eventRead struct {
	left    EventLimits
	events  []*Event
	skipped int
	last    Rev  // of the last change that was added or skipped; 0 before the first
	cut     bool // there are more changes
}

// endsBefore reports whether the read must end before a change at the revision next. If not, it advances to that
// revision. A read never ends within a revision.
func (r *eventRead) endsBefore(next Rev) bool {
	full := r.left.Events <= 0 || r.left.Bytes <= 0 || r.skipped >= maxSkippedChanges
	r.cut = full && r.last != 0 && r.last != next
	if !r.cut {
		r.last = next
	}
	return r.cut
}

func (r *eventRead) add(e *Event) {
	r.events = append(r.events, e)
	r.left.Events--
	r.left.Bytes -= len(e.KV)
}

// EventsWithin is EventsAfter with more limits.
func (s *Store) EventsWithin(after Rev, limits EventLimits, buf []*Event) (events []*Event, upTo Rev, err error) {
	g := s.pinGeneration() // keeps the GC from removing rows while they are read
	defer g.release()
	p, r := s.pub.Load(), eventRead{left: limits, events: buf}
	switch {
	case after >= p.rev:
	case after >= p.hist.floor:
		p.hist.eventsAfter(after, func(e *Event) bool {
			if r.endsBefore(e.Pos.Rev) {
				return false
			}
			r.add(e)
			return true
		})
	case after+1 < p.compact:
		return buf, after, ErrCompacted
	default:
		if err := s.loadEvents(&r, after, p.rev); err != nil {
			return buf, after, fmt.Errorf("read history: %w", err)
		}
	}
	if r.cut {
		return r.events, r.last, nil
	}
	return r.events, p.rev, nil
}

// loadEvents adds events with after < revision <= upTo from the engine to a read.
func (s *Store) loadEvents(r *eventRead, after, upTo Rev) error {
	return eachRow(s.engine, after, upTo, func(row Row) error {
		if r.endsBefore(row.Pos.Rev) {
			return errStop
		}
		if r.left.Wants != nil && !r.left.Wants(unsafeString(row.Key)) {
			r.skipped++
			return nil
		}
		e, err := s.loadEvent(row)
		if err == nil {
			r.add(e)
		}
		return err
	})
}

// loadEvent creates an event from its stored rows.
func (s *Store) loadEvent(row Row) (*Event, error) {
	key := string(row.Key)
	if row.Delete {
		e := newDelete(key, row.Pos, row.Prev)
		e.Time = row.Time
		return e, nil
	}
	kv, ok, err := s.readVersion(key, row.Pos, row.large, 0)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, missingRecordError(key)
	}
	e := newStoredPut(key, kv, row.Pos, row.Prev)
	e.Time = row.Time
	return e, nil
}

// PrevKV returns the record that the event's key had before the event's revision; ok is false if there was
// none or it is compacted. The caller must not change it.
func (s *Store) PrevKV(e *Event) (kv []byte, ok bool, err error) {
	if e.Create() {
		return nil, false, nil
	}
	if e.prevKV != nil {
		return e.prevKV, true, nil
	}
	at := e.Prev
	for at.Rev == e.Pos.Rev {
		// The key changed more than once in this revision: continue with the version before.
		row, ok, err := s.Row(at)
		if err != nil || !ok {
			return nil, false, err
		}
		at = row.Prev
	}
	if at == (Pos{}) {
		return nil, false, nil
	}
	return s.readVersion(e.Key, at, e.prevLarge && at == e.Prev, 0)
}

// Frame returns the event as an encoded field "events" of a WatchResponse, including tag and length, with or
// without the previous record. The bytes are encoded once and shared; the caller must not change them.
func (s *Store) Frame(e *Event, prev bool) ([]byte, error) {
	if !prev || e.Create() {
		return e.frame, nil
	}
	made := e.frameWithPrev.Load()
	if made != nil && made != s.evictedFrame {
		return *made, nil
	}
	kv, ok, err := s.PrevKV(e)
	if err != nil {
		return nil, fmt.Errorf("read previous record: %w", err)
	}
	if !ok {
		return e.frame, nil
	}
	f := e.encodeWithPrev(kv)
	if e.frameWithPrev.CompareAndSwap(nil, &f) && e.addedToRing {
		s.prevBytes.Add(int64(len(f)))
	}
	return f, nil
}
