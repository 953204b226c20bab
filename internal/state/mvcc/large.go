package mvcc

import (
	"cmp"
	"fmt"

	"github.com/keelson-db/keelson/internal/storage"
)

// largeRecordBytes is the default size from which a record is stored apart from its key (bytes). A range reads such a record with a
// lookup of its own, which costs more than merging a smaller one saves.
const largeRecordBytes = 2 << 10

// SeparateLargeRecords makes later writes store large records apart from their keys, in a format that older releases cannot read.
// Only the goroutine that writes may call it.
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
	it.large = true
	w.head = appendRecord(w.head[:0], it.Key, nil, it.Create, it.Mod, it.Version, it.Lease)
	w.b.SetLargeRecord(e.Key, int64(e.Pos.Rev), e.Pos.Sub, w.head, record)
	return true
}

// readVersion is readRecord with one lookup less if the record is known to be large.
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
