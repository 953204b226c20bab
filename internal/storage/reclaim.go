package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// reclaimStepBytes is the size of the table files that one step of Reclaim rewrites (bytes). Larger steps mean fewer
// compactions, but each step needs this much free space on a disk that may be nearly full.
const reclaimStepBytes = 16 << 20

// Table identifies a table of the engine by the first byte of its keys.
type Table byte

// The tables that can become large.
const (
	Records           Table = tableRecord
	LargeRecords      Table = tableLarge // of the versions and of the archive
	Revisions         Table = tableRevision
	ArchivedChanges   Table = tableChange
	ArchivedRecords   Table = tableReplaced
	ArchivedDeletions Table = tableDeletion
)

// Bounds returns the range [lower, upper) of the table's keys.
func (t Table) Bounds() (lower, upper []byte) { return []byte{byte(t)}, []byte{byte(t) + 1} }

// Clear removes all rows of a table. It takes the same time and space for any number of rows.
func (b *Batch) Clear(t Table) {
	lower, upper := t.Bounds()
	mustAppend(b.b.DeleteRange(lower, upper, nil))
}

// FileBytes estimates the space that tables take in the engine's files, including rows that were deleted.
func (e *Engine) FileBytes(tables ...Table) (sum int64, err error) {
	for _, t := range tables {
		n, err := e.store.fileBytes(t.Bounds())
		if err != nil {
			return 0, fmt.Errorf("estimate the size of a table: %w", err)
		}
		sum += n
	}
	return sum, nil
}

// Reclaim frees the space of the rows that were deleted from tables, except for those that an open View can read. The
// error wraps ErrDiskSpace if there was no room to rewrite some of the files; the others are rewritten nevertheless.
// Reclaim must have returned before Close is called.
func (e *Engine) Reclaim(ctx context.Context, tables ...Table) error {
	if err := e.Flush(); err != nil {
		return err
	}
	var errs []error
	for _, t := range tables {
		lower, upper := t.Bounds()
		errs = append(errs, e.store.reclaim(ctx, lower, upper))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("free the space of deleted rows: %w", err)
	}
	return nil
}

func (s *pebbleStore) fileBytes(lower, upper []byte) (int64, error) {
	n, err := s.DB.EstimateDiskUsage(lower, upper)
	return int64(n), err
}

func (s *pebbleStore) reclaim(ctx context.Context, lower, upper []byte) (deferred error) {
	ends, err := s.stepEnds(lower, upper)
	if err != nil {
		return err
	}
	for _, end := range ends {
		if err := ctx.Err(); err != nil {
			return err
		}
		from := lower
		err := s.unlessFailed(func() error { return s.DB.Compact(ctx, from, end, false) })
		if errors.Is(err, diskspace.ErrDeferred) {
			deferred = ErrDiskSpace
		} else if err != nil {
			return err
		}
		lower = end
	}
	return deferred
}

// stepEnds divides [lower, upper) into ranges that have about reclaimStepBytes in files, and returns their ends.
func (s *pebbleStore) stepEnds(lower, upper []byte) (ends [][]byte, err error) {
	levels, err := s.DB.SSTables(pebble.WithKeyRangeFilter(lower, upper))
	if err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	files := slices.Concat(levels...)
	slices.SortFunc(files, func(a, b pebble.SSTableInfo) int {
		return bytes.Compare(a.Largest.UserKey, b.Largest.UserKey)
	})
	var size uint64
	for _, f := range files {
		size += f.Size
		end := f.Largest.UserKey
		if size >= reclaimStepBytes && bytes.Compare(lower, end) < 0 && bytes.Compare(end, upper) < 0 {
			ends, lower, size = append(ends, end), end, 0
		}
	}
	return append(ends, upper), nil
}

func (*memoryStore) fileBytes(_, _ []byte) (int64, error) { return 0, nil }

func (*memoryStore) reclaim(context.Context, []byte, []byte) error { return nil }
