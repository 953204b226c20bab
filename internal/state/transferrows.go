package state

import (
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/storage"
)

// Rows iterates over the rows of a View from which another member builds its state, in the order of their keys. One
// goroutine uses it. It holds memory and files and must be closed.
type Rows struct {
	reader  storage.Reader
	it      *storage.Iter
	after   []byte
	started bool
	live    bool  // the rows of the archive are skipped
	err     error // of a lookup while skipping
}

// Rows returns an iterator over the rows with keys above after, or over all rows if after is empty. It skips
// the rows that belong to one member only. A state that is built from them continues an unfinished GC, as a member does
// after a restart.
func (v *View) Rows(after []byte) (*Rows, error) {
	it, err := v.reader.Iter(nil, nil)
	if err != nil {
		return nil, fmt.Errorf("read rows of the state: %w", err)
	}
	return &Rows{reader: v.reader, it: it, after: append(append([]byte(nil), after...), 0)}, nil
}

// LiveRows is Rows without the archive. A state that is built from them has no history before its last compaction.
func (v *View) LiveRows(after []byte) (*Rows, error) {
	rows, err := v.Rows(after)
	if err != nil {
		return nil, err
	}
	rows.live = true
	return rows, nil
}

// Next moves to the next row and reports whether there is one. It also returns false on an error, which Close
// returns.
func (r *Rows) Next() bool {
	ok := false
	switch {
	case r.started:
		ok = r.it.Next()
	case len(r.after) == 1:
		ok = r.it.First()
	default:
		// The smallest key above a key is that key followed by a zero byte.
		ok = r.it.SeekGE(r.after)
	}
	r.started = true
	for skipped := true; ok && skipped; {
		skipped, ok = r.skip()
	}
	return ok
}

// skip moves on if the current row is not wanted. ok reports whether the iterator is at a row afterwards.
func (r *Rows) skip() (skipped, ok bool) {
	key := r.it.Key()
	if isMemberLocal(key) {
		return true, r.it.Next()
	}
	if !r.live {
		return false, true
	}
	if end, archived := storage.ArchiveEnd(key); archived {
		return true, r.it.SeekGE(append(end, 0))
	}
	archived, err := r.Archived()
	if err != nil {
		r.err = err
		return false, false
	}
	if archived {
		return true, r.it.SeekLiveLarge()
	}
	return false, true
}

// Key returns the key of the current row, valid until the next call of Next.
func (r *Rows) Key() []byte { return r.it.Key() }

// Value returns the value of the current row, valid until the next call of Next.
func (r *Rows) Value() []byte { return r.it.Value() }

// Archived reports whether the current row is a large record that belongs to the archive. storage.ArchiveEnd knows the
// archive's other rows.
func (r *Rows) Archived() (bool, error) { return storage.ArchivedLarge(r.reader, r.Key()) }

// Close closes the iterator and returns the error that stopped it, if any.
func (r *Rows) Close() error {
	if err := errors.Join(r.err, r.it.Close()); err != nil {
		return fmt.Errorf("read rows of the state: %w", err)
	}
	return nil
}
