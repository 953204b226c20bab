package archive

import (
	"fmt"

	"github.com/keelson-db/keelson/internal/storage"
)

// SetRoom limits the archive to the bytes that the disk can spare, if that is less than the policy allows. Expire
// removes the excess. It is safe for concurrent use.
func (a *Archive) SetRoom(bytes int64) { a.room.Store(max(bytes, 0)) }

// Limit returns the size above which the oldest changes are removed (bytes). It is safe for concurrent use.
func (a *Archive) Limit() int64 { return min(a.room.Load(), a.maxBytes) }

// Dropped returns the total size of the changes that were removed since Open. It is safe for concurrent use.
func (a *Archive) Dropped() int64 { return a.dropped.Load() }

// clear removes all changes with range deletions. Unlike removing them one by one, this needs almost no disk space:
// only a few bytes for each large record.
func (a *Archive) clear() error {
	newest, err := newestRev(a.engine)
	if err != nil {
		return fmt.Errorf("remove history: %w", err)
	}
	for i := range a.keepers {
		a.keepers[i].floor = max(a.keepers[i].floor, newest)
	}
	b := a.engine.NewBatch()
	defer b.Close()
	err = eachChange(a.engine, Position{}, maxPosition, func(c Change) error {
		if c.Holds {
			b.DeleteLarge(c.PrevRev, c.PrevSub)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("remove history: %w", err)
	}
	b.Clear(storage.ArchivedChanges)
	b.Clear(storage.ArchivedRecords)
	b.Clear(storage.ArchivedDeletions)
	if err := a.Commit(b, -a.bytes.Load()); err != nil {
		return fmt.Errorf("remove history: %w", err)
	}
	return nil
}

// newestRev returns the revision of the newest archived change, or 0 if there is none.
func newestRev(r storage.Reader) (rev int64, err error) {
	it, err := r.Iter(storage.ArchivedChanges.Bounds())
	if err != nil {
		return 0, err
	}
	if it.Last() {
		rev, _, _ = storage.ParseChangeKey(it.Key())
	}
	return rev, it.Close()
}
