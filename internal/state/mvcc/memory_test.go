package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
)

// fixedMemory covers a number of bytes.
type fixedMemory int64

func (m fixedMemory) Cover(bytes int64) bool { return bytes <= int64(m) }

// fillLarge writes 200 values of 5,000 bytes, one in each revision.
func fillLarge(t *testing.T) *Store {
	t.Helper()
	d := newFixture(t, Options{})
	d.group(func(g *Writer) {
		for i := range 200 {
			tx := g.NewTx()
			tx.Put(fmt.Appendf(nil, "k%03d", i), bytes.Repeat([]byte{byte(i * 7)}, 5000), 0)
			tx.End()
		}
	})
	return d.store
}

func TestQueryIsWholeOrOutgrown(t *testing.T) {
	s := fillLarge(t)
	read := func(q RangeQuery, m Memory) (*RangeResult, error) {
		v := s.View()
		defer v.Close()
		v.LimitMemory(m)
		q.Key, q.End = []byte("k"), []byte("l")
		return v.Range(t.Context(), q)
	}
	for _, rev := range []Rev{0, 190} {
		for _, q := range []RangeQuery{{}, {Limit: 150}, {Sort: SortDescend}, {Target: ByMod}, {Target: ByValue}, {MinMod: 2}} {
			q.Rev = rev
			whole, err := read(q, nil)
			if err != nil {
				t.Fatal(err)
			}
			_, err = read(q, fixedMemory(100_000))
			if !errors.Is(err, ErrOutgrown) {
				t.Fatalf("%+v with too little memory: %v", q, err)
			}
			again, err := read(q, fixedMemory(3*whole.Bytes))
			if err != nil || !bytes.Equal(bytes.Join(again.Frames, nil), bytes.Join(whole.Frames, nil)) || again.More != whole.More {
				t.Errorf("%+v with enough memory is not the whole result: %v", q, err)
			}
		}
	}
}

func TestEventsWithinStopsAtBytes(t *testing.T) {
	events, upTo, err := fillLarge(t).EventsWithin(FirstRev, EventLimits{Events: 1000, Bytes: 12_000}, nil)
	if err != nil || len(events) != 3 || upTo != FirstRev+3 {
		t.Errorf("%d events up to %d, %v; want 3", len(events), upTo, err)
	}
}

func TestEventsWithinSkipsWholeRevisions(t *testing.T) {
	const perRevision = maxSkippedChanges/2 + 1
	d := newFixture(t, Options{HistoryEvents: 1})
	for range 4 {
		d.group(func(w *Writer) {
			tx := w.NewTx()
			for i := range perRevision {
				tx.Put(fmt.Appendf(nil, "other%d", i), nil, 0)
			}
			tx.Put([]byte("wanted"), nil, 0)
			tx.End()
		})
	}
	limits := EventLimits{Events: 1000, Bytes: 1 << 20, Wants: func(key string) bool { return key == "wanted" }}
	events, upTo, err := d.store.EventsWithin(FirstRev, limits, nil)
	if err != nil || len(events) != 2 || upTo != FirstRev+2 || events[1].Pos != (Pos{upTo, perRevision}) {
		t.Errorf("%d events up to %d, %v; want the last change of each of two revisions", len(events), upTo, err)
	}
}
