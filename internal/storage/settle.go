package storage

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

const (
	// A compaction that rewrites many old records to merge a few new ones is wasted work. It counts as waste once the
	// old records outweigh the new ones by this factor.
	wasteRatio = 4
	// minSettleBytes is the waste below which Settle does nothing (bytes).
	minSettleBytes = 16 << 20
	// settleFiles is how many files are flushed between two searches for files that can leave level 0 (count). Each
	// search lists the tables, and it must come well before level 0 has the 500 files at which Pebble starts rewriting
	// them.
	settleFiles = 64
)

// countWaste counts the records that a compaction has rewritten only to merge a few new ones from level 0 with them.
func (e *Engine) countWaste(i pebble.CompactionInfo) {
	lowest := len(pebble.Options{}.Levels) - 1
	if i.Err != nil || len(i.Input) < 2 || i.Input[0].Level != 0 || i.Output.Level == lowest {
		return
	}
	if old := recordBytes(i.Input[1]); old > wasteRatio*recordBytes(i.Input[0]) {
		e.waste.Add(old)
	}
}

// recordBytes returns the size of the files that overlap the table of records.
func recordBytes(l pebble.LevelInfo) (sum int64) {
	for _, f := range l.Tables {
		if f.Smallest.UserKey[0] <= tableRecord && f.Largest.UserKey[0] >= tableRecord {
			sum += int64(f.Size)
		}
	}
	return sum
}

// Settle moves files to lower levels, to keep compactions cheap in a store that consists mostly of large records. One
// goroutine should call it regularly, and the call must have returned before Close is called.
func (e *Engine) Settle(ctx context.Context) error {
	s, ok := e.store.(*pebbleStore)
	if !ok {
		return nil
	}
	if e.flushedFiles.Load() >= settleFiles {
		e.flushedFiles.Store(0)
		if err := s.settleLarge(ctx); err != nil {
			return err
		}
	}
	return e.settleRecords(ctx)
}

// settleRecords moves the records to the lower levels once the compaction work wasted on them exceeds the cost of
// moving them.
//
// Pebble makes room in a level by moving down the files that overlap least, which are those of large records. The
// references to them therefore pile up in the level below 0, where each compaction rewrites all of them to add the few
// from the latest flushes.
func (e *Engine) settleRecords(ctx context.Context) error {
	size, err := e.FileBytes(Records)
	if err != nil || e.waste.Load() < max(size, minSettleBytes) {
		return err
	}
	defer e.waste.Store(0)
	return e.Reclaim(ctx, Records)
}

// settleLarge moves the files of large records that overlap no others out of level 0, which rewrites nothing.
//
// Pebble leaves such files in level 0 until there are 500. After that it compacts level 0 after each flush, and
// rewrites them.
func (s *pebbleStore) settleLarge(ctx context.Context) error {
	levels, err := s.SSTables(pebble.WithKeyRangeFilter(LargeRecords.Bounds()))
	if err != nil {
		return err
	}
	all := slices.Concat(levels...)
	for _, f := range levels[0] {
		first, last := f.Smallest.UserKey, f.Largest.UserKey
		overlaps := func(other pebble.SSTableInfo) bool {
			return other.FileNum != f.FileNum && bytes.Compare(other.Smallest.UserKey, last) <= 0 &&
				bytes.Compare(first, other.Largest.UserKey) <= 0
		}
		if slices.ContainsFunc(all, overlaps) {
			continue
		}
		err := s.unlessFailed(func() error { return s.Compact(ctx, first, append(bytes.Clone(last), 0), false) })
		if errors.Is(err, diskspace.ErrDeferred) {
			return ErrDiskSpace
		} else if err != nil {
			return err
		}
	}
	return nil
}
