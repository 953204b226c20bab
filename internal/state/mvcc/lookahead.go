package mvcc

import (
	"bytes"
	"errors"
	"slices"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// keysPerWindowRow limits a window of lookAhead to one change per this many live keys. A block of the revision
	// index has about a hundred rows, so at this density even scattered changes share the blocks that are read. A
	// larger window reads fewer blocks, but takes 36 bytes of memory per change.
	keysPerWindowRow = 8
	// minWindowRows is the full size of the window in a small store (changes).
	minWindowRows = 1 << 14
	// lookAheadRows is how many rows one step of GC reads to prepare a window (count). It is also the size of the first
	// window of a pass, which is small so that GC frees space early: a write that exceeds the quota waits only briefly.
	lookAheadRows = 1024
	// windowGrowth is the factor by which each window is larger than the previous one, up to the full size.
	windowGrowth = 4
)

// lookAhead finds the versions that the next changes of a GC pass have replaced. Their rows are scattered over the
// revision index, and reading a single row decompresses a whole block. So it collects a window of changes first, and
// then reads the rows in index order.
//
// Its results stay valid because, within a pass, a version is removed only by the change that replaced it.
type lookAhead struct {
	target            Rev // of the pass
	window, maxWindow int // changes
	recent            recordSizes

	scanned  int          // changes in the window so far
	next     Pos          // the first change after them
	full     bool         // the window has all its changes
	versions []recordSize // that they replaced, in the order of the changes
	unknown  []int32      // indexes of the versions whose rows were not read yet
	taken    int          // versions that GC has used
}

// newLookAhead returns the look-ahead of a pass from a position up to a revision, in a store with this many keys.
func newLookAhead(from Pos, target Rev, keys int) lookAhead {
	return lookAhead{
		target: target, window: lookAheadRows, maxWindow: max(keys/keysPerWindowRow, minWindowRows),
		recent: newRecordSizes(target - from.Rev), next: from,
	}
}

// removesReplaced reports whether a change lets the pass remove the version that it replaced.
func (l *lookAhead) removesReplaced(row Row) bool { return row.Prev.Rev > 0 && row.Prev.Rev < l.target }

// covers reports whether the change at a position is in the window. The position must not precede the window.
func (l *lookAhead) covers(at Pos) bool { return at.Less(l.next) }

// prepare does one step of building the window that contains the change at a position, and reports whether that window
// is ready.
func (l *lookAhead) prepare(r storage.Reader, at Pos) (ready bool, err error) {
	if l.full && !l.covers(at) {
		l.scanned, l.full, l.versions, l.taken = 0, false, l.versions[:0], 0
		l.window = min(windowGrowth*l.window, l.maxWindow)
	}
	if !l.full {
		if err := l.scan(r); err != nil || !l.full {
			return false, err
		}
		slices.SortFunc(l.unknown, func(i, j int32) int { return l.versions[i].pos().compare(l.versions[j].pos()) })
	}
	if len(l.unknown) > 0 {
		n := min(len(l.unknown), lookAheadRows)
		if err := l.lookUp(r, l.unknown[:n]); err != nil {
			return false, err
		}
		l.unknown = l.unknown[n:]
	}
	return len(l.unknown) == 0, nil
}

// scan adds the next changes to the window.
func (l *lookAhead) scan(r storage.Reader) error {
	limit, next := min(l.scanned+lookAheadRows, l.window), Pos{Rev: l.target + 1}
	err := eachRowFrom(r, l.next, l.target, func(row Row) error {
		if l.scanned == limit {
			next = row.Pos
			return errStop
		}
		l.scanned++
		if l.removesReplaced(row) {
			old, known := l.recent.get(row.Prev)
			if !known {
				old = recordSize{rev: row.Prev.Rev, sub: row.Prev.Sub}
				l.unknown = append(l.unknown, int32(len(l.versions)))
			}
			l.versions = append(l.versions, old)
		}
		if !row.Delete {
			l.recent.put(row)
		}
		return nil
	})
	l.next, l.full = next, l.scanned == l.window || next.Rev > l.target
	return err
}

// lookUp reads the rows of some versions, which are in ascending order. A version without a row is already removed.
func (l *lookAhead) lookUp(r storage.Reader, indexes []int32) (err error) {
	first, last := l.versions[indexes[0]], l.versions[indexes[len(indexes)-1]]
	lower := storage.AppendRevisionKey(nil, int64(first.rev), first.sub)
	upper := storage.AppendRevisionKey(nil, int64(last.rev)+1, 0)
	it, err := r.Iter(lower, upper)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	var key []byte
	for _, i := range indexes {
		v := &l.versions[i]
		key = storage.AppendRevisionKey(key[:0], int64(v.rev), v.sub)
		if !it.SeekGE(key) {
			break
		}
		if !bytes.Equal(it.Key(), key) {
			continue
		}
		row, err := decodeRow(v.pos(), it.Value())
		if err != nil {
			return err
		}
		*v = sizeOf(row)
	}
	return nil
}

// take returns the version that a change replaced. GC must call it exactly once, in order, for each change for which
// removesReplaced is true.
func (l *lookAhead) take(row Row) recordSize {
	v := l.versions[l.taken]
	l.taken++
	invariant.Check(v.pos() == row.Prev, "GC reads the same changes as its look-ahead")
	return v
}
