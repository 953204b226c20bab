package mvcc

import (
	"fmt"
	"math"
)

// EventsAfter appends to buf the events with after < revision <= upTo, in order. It returns whole revisions only
// and about max events; upTo is the current revision if none were left out. Recent events come from the ring
// and are shared. They are returned even if they were compacted meanwhile, so a caller that follows closely
// misses nothing. Older events are read from the engine; the error is ErrCompacted if the first requested
// revision is compacted.
func (s *Store) EventsAfter(after Rev, max int, buf []*Event) (events []*Event, upTo Rev, err error) {
	return s.EventsWithin(after, max, math.MaxInt, buf)
}

// EventsWithin is EventsAfter that also stops after the revision with which the records reach maxBytes.
func (s *Store) EventsWithin(after Rev, max, maxBytes int, buf []*Event) (events []*Event, upTo Rev, err error) {
	g := s.pinGeneration() // keeps the GC from removing rows while they are read
	defer g.release()
	p := s.pub.Load()
	if after >= p.rev {
		return buf, p.rev, nil
	}
	events = buf
	upTo = p.rev
	first := len(buf)
	// full reports whether to stop before an event of revision next. It never splits a revision.
	full := func(next Rev) bool {
		n := len(events)
		if n > first {
			maxBytes -= len(events[n-1].KV)
		}
		if n-first < max && maxBytes > 0 || n == first || events[n-1].Pos.Rev == next {
			return false
		}
		upTo = events[n-1].Pos.Rev
		return true
	}
	if after >= p.hist.floor {
		p.hist.eventsAfter(after, func(e *Event) bool {
			if full(e.Pos.Rev) {
				return false
			}
			events = append(events, e)
			return true
		})
		return events, upTo, nil
	}
	if after+1 < p.compact {
		return buf, after, ErrCompacted
	}
	err = eachRow(s.engine, after, p.rev, func(row Row) error {
		if full(row.Pos.Rev) {
			return errStop
		}
		e, err := s.loadEvent(row)
		events = append(events, e)
		return err
	})
	if err != nil {
		return buf, after, fmt.Errorf("read history: %w", err)
	}
	return events, upTo, nil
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
