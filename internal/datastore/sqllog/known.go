package sqllog

import (
	"fmt"
	"math/rand/v2"
	"sync"
)

// tablesVersion is the version of the tables that this server creates and knows.
const tablesVersion int64 = 1

// checkVersion returns an error for tables that this server does not know.
func checkVersion(version int64) error {
	if version != tablesVersion && version != -tablesVersion { // negative while the log is sealed
		return fmt.Errorf("the tables have the version %d, and this server knows only %d: upgrade Keelson", version, tablesVersion)
	}
	return nil
}

// head is the row of the table head, and the last index of the table log.
type head struct {
	id          int64
	first, last int64 // the first index that the log still has, and the last one; first is last+1 in an empty log
	term        int64
}

// reaches checks that a log with this head has had the entry last, which the caller knows.
func (h head) reaches(id uint64, last int64) error {
	switch {
	case h.id != int64(id):
		return fmt.Errorf("%w (the tables were created again)", ErrDiverged)
	case h.last < last:
		return fmt.Errorf("%w (the last entry is %d, and this server knows entry %d)", ErrDiverged, h.last, last)
	}
	return nil
}

// refuses returns why a log with this head does not accept a batch of a writer that knew the entry base.
func (h head) refuses(id uint64, term uint64, base int64) error {
	if err := h.reaches(id, base); err != nil {
		return err
	}
	switch {
	case term != 0 && h.term != int64(term):
		return fmt.Errorf("%w (the term is %d, not %d)", ErrTermChanged, h.term, term)
	case h.first > base+1:
		return fmt.Errorf("%w (the first entry is %d, and this server knows those up to %d)", ErrTruncated, h.first, base)
	}
	return nil
}

// compare checks that a log with this head has the entry after, given the stored entry at its index. stored is nil if there is
// none.
func (h head) compare(id uint64, after Position, stored *Position) error {
	if err := h.reaches(id, int64(after.Index)); err != nil {
		return err
	}
	switch {
	case h.first > max(int64(after.Index), 1):
		return fmt.Errorf("%w (the first entry is %d, and this server has applied %d)", ErrTruncated, h.first, after.Index)
	case after.Index == 0:
		return nil
	case stored == nil:
		return fmt.Errorf("the table log has no entry %d, but %d to %d: "+
			"keep a copy of the database, and restore it from a backup", after.Index, h.first, h.last)
	case after.Term != 0 && after.Term != stored.Term,
		(after.Writer != 0 || after.Sequence != 0) && (after.Writer != stored.Writer || after.Sequence != stored.Sequence):
		return fmt.Errorf("%w (entry %d is another one)", ErrDiverged, after.Index)
	}
	return nil
}

// known is what a Log has learned about the entries of the database. The zero value is ready to use.
type known struct {
	mu         sync.Mutex
	last       int64            // an index up to which the database had entries
	unresolved map[uint64]int64 // for each batch that may be stored: last before its first attempt
}

// saw records that the database has confirmed an entry.
func (k *known) saw(index int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.last = max(k.last, index)
}

// base returns an index up to which the database had entries.
func (k *known) base() int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.last
}

// attempt returns the last index that was known before the first attempt to append a batch. If the batch is stored, its index is
// greater.
func (k *known) attempt(sequence uint64) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	base, ok := k.unresolved[sequence]
	if !ok {
		if k.unresolved == nil {
			k.unresolved = map[uint64]int64{}
		}
		base = k.last
		k.unresolved[sequence] = base
	}
	return base
}

// resolve records that it is known whether a batch is stored.
func (k *known) resolve(sequence uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.unresolved, sequence)
}

// newID returns a random number that is positive also where the database has only signed ones.
func newID() uint64 { return uint64(rand.Int64N(1<<62) + 1) }
