package mvcc

import (
	"bytes"
	"errors"
	"slices"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// keysPerWindowRow is the number of live keys for each change in a window of lookAhead. A block of the revision index has about
	// a hundred rows, so scattered changes share a block that is read. A change in the window takes 36 bytes.
	keysPerWindowRow = 8
	// minWindowRows is the full size of the window in a small store (changes).
	minWindowRows = 1 << 14
	// lookAheadRows is how many rows a step of GC reads to prepare a window (count). It is also the size of a pass's first window,
	// because a write that exceeds the quota waits only briefly for space.
	lookAheadRows = 1024
	// windowGrowth is the ratio of a window to the one before, until it has its full size.
	windowGrowth = 4
)

// lookAhead finds out which versions the next changes of a GC pass have replaced. Their rows are scattered over the revision index,
// and reading one alone decompresses a whole block. So it reads a window of changes, and then these rows in the order of the index.
//
// What it has found stays true, because within a pass only the change that replaced a version removes it.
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

// covers reports whether the window has a change, which is not before the window.
func (l *lookAhead) covers(at Pos) bool { return at.Less(l.next) }

// prepare does one step of the work for the window with the change at a position, and reports whether that window is ready.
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
	it, err := r.Iter(storage.AppendRevisionKey(nil, int64(first.rev), first.sub), storage.AppendRevisionKey(nil, int64(last.rev)+1, 0))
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

// take returns the version that a change replaced. GC calls it once for each change with removesReplaced, in their order.
func (l *lookAhead) take(row Row) recordSize {
	v := l.versions[l.taken]
	l.taken++
	invariant.Check(v.pos() == row.Prev, "GC reads the same changes as its look-ahead")
	return v
}
