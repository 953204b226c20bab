package mvcc

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/keelson-db/keelson/internal/storage"
)

// largeRecordBytes is the default size at which a record is stored apart from its key (bytes). That saves rewriting it
// in compactions, but a range needs a separate lookup for it. For smaller records the lookup costs more than it saves.
const largeRecordBytes = 2 << 10

// SeparateLargeRecords makes later writes store large records apart from their keys, in a format that older releases
// cannot read. Only the goroutine that writes may call it.
func (s *Store) SeparateLargeRecords() {
	s.largeFrom = cmp.Or(s.opts.LargeRecordBytes, largeRecordBytes)
}

// setRecord adds the record of a change to the batch, and reports whether it is stored as a large one.
func (w *Writer) setRecord(e *Event, record []byte) (large bool) {
	if w.s.largeFrom == 0 || len(record) < w.s.largeFrom {
		w.b.SetRecord(e.Key, int64(e.Pos.Rev), e.Pos.Sub, record)
		return false
	}
	it := e.item
	it.setLarge()
	w.head = appendRecord(w.head[:0], it.Key(), nil, it.Create, it.Mod, it.Version, it.Lease)
	w.b.SetLargeRecord(e.Key, int64(e.Pos.Rev), e.Pos.Sub, w.head, record)
	return true
}

// minRun is how many large records must be read in the order in which they were written before the fetcher switches
// from lookups to an iterator. Opening the iterator pays off only if the run continues.
const minRun = 4

// largeRecord returns the record of a large item, which is valid until the next call. Records that were written in key
// order are neighbors in their table, where a step of an iterator costs a fraction of a lookup.
func (f *fetcher) largeRecord(it *Item) (record []byte, err error) {
	at, last := it.Pos(), f.lastLarge
	f.lastLarge = at
	f.inRun++
	if at != (Pos{last.Rev, last.Sub + 1}) && at != (Pos{last.Rev + 1, 0}) {
		f.inRun = 0
	}
	if f.inRun >= minRun {
		if f.run == nil {
			if f.run, err = f.stored.Iter(storage.LargeRecords.Bounds()); err != nil {
				return nil, err
			}
		}
		f.want = storage.AppendLargeKey(f.want[:0], int64(at.Rev), at.Sub)
		found := f.inRun > minRun && f.run.Next() && bytes.Equal(f.run.Key(), f.want)
		if found || f.run.SeekGE(f.want) && bytes.Equal(f.run.Key(), f.want) {
			return f.run.Value(), f.run.Error()
		}
	}
	f.want = storage.AppendReference(f.want[:0], int64(at.Rev), at.Sub)
	return f.large.Record(f.stored, f.want)
}

// readVersion is like readRecord, but saves a lookup if the record is known to be large.
func (s *Store) readVersion(key string, at Pos, large bool, pad int) (buf []byte, ok bool, err error) {
	if large {
		return s.readLarge(at, pad)
	}
	return s.readRecord(key, at, pad)
}

// readLarge is readRecord for a large record.
func (s *Store) readLarge(at Pos, pad int) (buf []byte, ok bool, err error) {
	var space [16]byte
	buf, ok, err = s.engine.GetPadded(storage.AppendLargeKey(space[:0], int64(at.Rev), at.Sub), pad)
	if err != nil {
		return nil, false, fmt.Errorf("read record: %w", err)
	}
	return buf, ok, nil
}
