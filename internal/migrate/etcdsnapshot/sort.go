package etcdsnapshot

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/migrate/extsort"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// runBytes is the memory for the records of one run, in bytes; later the runs are read back into it. A
	// smaller value means more runs and shorter reads from each.
	runBytes = 8 << 20
	// runRows is the maximum number of records in a run. Each takes 24 bytes of memory beside its content.
	runRows = 64 << 10
	// directBytes is the size in bytes from which a record is not sorted but looked up: copying it costs more
	// than the lookup.
	directBytes = 32 << 10
	// posBytes is the size of a record's sort key, big-endian: its revision (8) and its position within the revision
	// (4).
	posBytes = 8 + 4
	// spillPause is the minimum time between two writes of 256 KiB to a run, which limits them to 256 MiB per second.
	// Faster writes would delay the syncs of the raft log.
	spillPause = time.Second / 1024
	// maxGarbageFactor limits what a scan may yield, as a multiple of the size of the records that are needed:
	// SSTables keep removed records until they are compacted. Beyond this limit, lookups are as fast as
	// sorting.
	maxGarbageFactor = 3
	// contextCheckInterval is the number of records after which a scan checks whether its context is done.
	contextCheckInterval = 1 << 12
)

// sortLimits bound the memory for sorting.
type sortLimits struct{ bytes, rows int }

// recordStats counts the records that are to be sorted.
type recordStats struct {
	bytes  int64 // of all records
	packed int64 // bytes of the sorted ones in runs
}

func (s *recordStats) add(r mvcc.Row) {
	if r.Delete || r.Large() {
		return
	}
	s.bytes += int64(r.Value.Len)
	if shouldSort(r.Value.Len) {
		s.packed += int64(r.Value.Len) + posBytes + extsort.RowHeader
	}
}

// worthSorting reports whether sorting is worth a scan of everything. It is not if most bytes belong to records that
// are looked up anyway.
func (s *recordStats) worthSorting() bool { return s.packed > s.bytes/2 }

// shouldSort reports whether records of a length are sorted. The sorter and the reader of its result must agree.
func shouldSort(n uint64) bool { return n < directBytes }

// errTooMuchGarbage reports that a scan yielded much more than the rows in use.
var errTooMuchGarbage = errors.New("most records that the storage holds were removed and are not yet compacted")

// newSorter returns a sorter whose writes are paced, and limited by maxGarbageFactor.
func (f *File) newSorter(ctx context.Context) *extsort.Sorter {
	maxBytes := maxGarbageFactor * f.size.packed
	return extsort.New(extsort.Options{
		MaxBytes: f.limits.bytes, MaxRows: f.limits.rows, ExpectedBytes: maxBytes, Scratch: f.state.Scratch,
		Append: func(file *storage.Scratch, block []byte) error {
			if file.Size()+int64(len(block)) > maxBytes {
				return fmt.Errorf("sort records: %w", errTooMuchGarbage)
			}
			rest := time.After(spillPause)
			if err := file.Append(block); err != nil {
				return err
			}
			<-rest
			return context.Cause(ctx)
		},
	})
}

// sortByRevision sorts the records of a read view, which the engine yields in the order of their keys.
func sortByRevision(ctx context.Context, h *mvcc.HistoryView, s *extsort.Sorter) (*merger, error) {
	seen := 0
	var key []byte
	err := h.Records(func(at mvcc.Pos, record []byte) error {
		seen++
		if seen%contextCheckInterval == 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !shouldSort(uint64(len(record))) {
			return nil
		}
		key = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(key[:0], uint64(at.Rev)), uint32(at.Sub))
		return s.Add(key, record)
	})
	if err != nil {
		return nil, err
	}
	rows, err := s.Sorted()
	return &merger{rows: rows}, err
}

// merger picks the records that are needed from the sorted ones.
type merger struct {
	rows *extsort.Rows
	err  error // the first read error; after it appendRecord returns no more records
}

// appendRecord appends the record at a position to dst; ok is false if there is none. Positions must ascend from call
// to call.
func (m *merger) appendRecord(dst []byte, at mvcc.Pos) (_ []byte, ok bool) {
	for m.err == nil && m.rows.Valid() {
		key := m.rows.Key()
		if len(key) != posBytes {
			m.err = extsort.ErrCorrupt
			break
		}
		pos := mvcc.Pos{Rev: mvcc.Rev(binary.BigEndian.Uint64(key)), Sub: int32(binary.BigEndian.Uint32(key[8:]))}
		switch {
		case at.Less(pos):
			return dst, false
		case pos == at:
			dst, m.err = m.rows.AppendValue(dst)
			return dst, m.err == nil
		}
		m.err = m.rows.Next()
	}
	return dst, false
}
