package mvcc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/storage"
)

// maxChangedKeys bounds the keys that a comparison of two revisions collects in memory (count).
const maxChangedKeys = 1 << 17

// ErrTooManyChanges is returned if more than maxChangedKeys keys changed between two revisions.
var ErrTooManyChanges = errors.New("too many keys changed between these revisions: compare fewer revisions, or only the keys with a longer prefix")

// Version is one version of a key, or its deletion. The zero value means that the key did not exist.
type Version struct {
	Pos    Pos
	Delete bool
	Record []byte // the encoded KeyValue; nil for a deletion
	Time   int64  // of the write, as in a Row
	Author uint32
}

// History opens a view of all history that this member has, including the archive. The caller must close it. What the view
// shows was published before, so permissions that are checked afterwards are recent enough.
func (s *Store) History() (*HistoryView, error) {
	rev := s.pub.Load().rev
	snapshot, err := s.engine.View()
	if err != nil {
		return nil, err
	}
	v, err := NewHistoryView(snapshot)
	if err == nil {
		v.archive, err = archive.NewView(snapshot, int64(v.CompactRev))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open history: %w", err), snapshot.Close())
	}
	v.Rev, v.snapshot = min(v.Rev, rev), snapshot
	return v, nil
}

// Close releases a view of Store.History.
func (v *HistoryView) Close() error { return v.snapshot.Close() }

// Versions yields the versions of a key below the revision before, newest first. It stops when yield returns false. Records
// are valid only during the call of yield.
func (v *HistoryView) Versions(key []byte, before Rev, yield func(Version) bool) error {
	it, err := v.r.Iter(span{lo: unsafeString(key), kind: spanOne}.bounds())
	if err != nil {
		return fmt.Errorf("read versions: %w", err)
	}
	last, more := Pos{v.Rev, math.MaxInt32}, true
	var large storage.Resolver
	for ok := it.First(); ok && more && err == nil; ok = it.Next() {
		_, rev, sub, _ := storage.SplitRecordKey(it.Key())
		if Rev(rev) > v.Rev {
			continue
		}
		last = Pos{Rev(rev), sub}
		if last.Rev < before {
			var one Version
			one, err = v.storedVersion(last, it.Value(), &large)
			more = err == nil && yield(one)
		}
	}
	if cerr := it.Close(); err == nil {
		err = cerr
	}
	if err == nil && more {
		err = v.archivedVersions(key, last, before, yield)
	}
	if err != nil {
		return fmt.Errorf("read versions: %w", err)
	}
	return nil
}

// storedVersion returns the version at a position from its row in the table of records.
func (v *HistoryView) storedVersion(at Pos, stored []byte, large *storage.Resolver) (Version, error) {
	record, err := large.Record(v.r, stored)
	if err != nil {
		return Version{}, err
	}
	row, _, err := v.row(at)
	return Version{at, len(record) == 0, record, row.Time, row.Author}, err
}

// VersionsAt yields the version that each key had at a revision, in key order, without deleted keys. The revision must not be below
// the compact revision. VersionsAt stops at the first error of yield and returns it. Records are valid only during the call of yield.
func (v *HistoryView) VersionsAt(rev Rev, yield func(Version) error) (err error) {
	it, err := v.r.Iter(span{kind: spanFrom}.bounds())
	if err != nil {
		return fmt.Errorf("read versions: %w", err)
	}
	defer func() {
		if cerr := it.Close(); err == nil {
			err = cerr
		}
	}()
	var last []byte // the key whose version was found, as in the engine
	var large storage.Resolver
	for ok := it.First(); ok; ok = it.Next() {
		shared, at, sub, good := storage.SplitRecordKey(it.Key())
		if !good {
			return &storage.DamagedError{Table: "records", Key: bytes.Clone(it.Key()), Reason: "the key is not that of a version"}
		}
		if Rev(at) > rev || bytes.Equal(shared, last) {
			continue
		}
		last = append(last[:0], shared...)
		if len(it.Value()) == 0 {
			continue
		}
		one, err := v.storedVersion(Pos{Rev(at), sub}, it.Value(), &large)
		if err != nil {
			return fmt.Errorf("read versions: %w", err)
		}
		if err := yield(one); err != nil {
			return err
		}
	}
	return nil
}

// archivedVersions continues Versions with the archived versions before a position.
func (v *HistoryView) archivedVersions(key []byte, last Pos, before Rev, yield func(Version) bool) error {
	for {
		row, known, err := v.row(last)
		if err != nil {
			return err
		}
		var one Version
		if known && row.Prev != (Pos{}) {
			old, ok, err := v.archive.Replaced(archive.Position{Rev: int64(last.Rev), Sub: last.Sub})
			if err != nil || !ok && row.Prev.Rev < last.Rev {
				return err // the older versions have expired
			}
			one = Version{Pos: row.Prev, Record: old.Record, Time: old.Time, Author: old.Author}
		} else {
			at, ok, err := v.archive.LastDeletion(unsafeString(key), archive.Position{Rev: int64(last.Rev), Sub: last.Sub})
			if err != nil || !ok {
				return err
			}
			one = Version{Pos: Pos{Rev(at.Rev), at.Sub}, Delete: true}
			if row, _, err = v.row(one.Pos); err != nil {
				return err
			}
			one.Time, one.Author = row.Time, row.Author
		}
		last = one.Pos
		if visible := one.Delete || one.Record != nil; visible && last.Rev < before && !yield(one) {
			return nil
		}
	}
}

// row returns the row of a change, from the revision index or from the archive.
func (v *HistoryView) row(at Pos) (r Row, ok bool, err error) {
	val, ok, err := v.r.Get(storage.AppendRevisionKey(nil, int64(at.Rev), at.Sub), nil)
	if err != nil {
		return Row{}, false, err
	}
	if ok {
		r, err = decodeRow(at, val)
		return r, err == nil, err
	}
	c, ok, err := v.archive.Change(archive.Position{Rev: int64(at.Rev), Sub: at.Sub})
	return archivedRow(c), ok, err
}

func archivedRow(c archive.Change) Row {
	return Row{
		Pos{Rev(c.At.Rev), c.At.Sub}, c.Delete, Pos{Rev(c.PrevRev), c.PrevSub}, c.Value, c.Time, c.Author,
		[]byte(c.User), false,
	}
}

// Load returns the version of a key that was written at a position. next is the position of the change that replaced it; zero if
// there is none. It returns a storage.DamagedError if the version is not there.
func (v *HistoryView) Load(key string, at, next Pos) (Version, error) {
	record, ok, err := v.r.Get(storage.AppendRecordKey(nil, key, int64(at.Rev), at.Sub), nil)
	if err != nil {
		return Version{}, err
	}
	if ok {
		return v.storedVersion(at, record, new(storage.Resolver))
	}
	old, ok, err := v.archive.Replaced(archive.Position{Rev: int64(next.Rev), Sub: next.Sub})
	if err == nil && !ok {
		err = missingRecordError(key)
	}
	return Version{Pos: at, Record: old.Record, Time: old.Time, Author: old.Author}, err
}

// KeyChange is what happened to a key between two revisions: the first and the last change, which may be the same one.
type KeyChange struct {
	Key         string
	First, Last Row // without their keys
	Next        Pos // the change that replaced the last one, if that is compacted; otherwise zero
}

// Changes returns the keys of a range that changed after the revision from, up to the revision to, in key order. key and end
// are as in RangeQuery. Keys whose history is not complete since then are left out: unknown has their prefixes. The errors
// are ErrCompacted if this is true of the whole range, ErrFutureRev, ErrTooManyChanges, and those of the engine.
func (v *HistoryView) Changes(ctx context.Context, key, end []byte, from, to Rev) (changes []KeyChange, unknown []string, err error) {
	sp := spanOf(key, end)
	if to > v.Rev {
		return nil, nil, ErrFutureRev
	}
	hi := sp.hi
	if sp.kind == spanOne {
		hi = sp.lo + "\x00"
	}
	compacted, unknown := v.archive.Incomplete(sp.lo, hi, int64(from))
	if compacted {
		return nil, nil, ErrCompacted
	}
	found := map[string]*KeyChange{}
	add := cancellable(ctx, func(row Row) error {
		if !sp.contains(unsafeString(row.Key)) || !v.archive.Complete(unsafeString(row.Key), int64(from)) {
			return nil
		}
		one, name := found[unsafeString(row.Key)], row.Key
		row.Key = nil
		switch {
		case one == nil && len(found) == maxChangedKeys:
			return ErrTooManyChanges
		case one == nil:
			found[string(name)] = &KeyChange{Key: string(name), First: row, Last: row}
		case row.Pos.Less(one.First.Pos):
			one.First = row
		case one.Last.Pos.Less(row.Pos):
			one.Last = row
		}
		return nil
	})
	// A change is in one of the two places or in both.
	err = v.archive.Changes(int64(from), int64(to), func(c archive.Change) error { return add(archivedRow(c)) })
	if err == nil {
		err = eachRow(v.r, from, to, add)
	}
	if err == nil {
		err = v.findNext(ctx, found, to)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read changes: %w", err)
	}
	for _, k := range slices.Sorted(maps.Keys(found)) {
		changes = append(changes, *found[k])
	}
	return changes, unknown, nil
}

// findNext sets KeyChange.Next of all changes up to a revision.
func (v *HistoryView) findNext(ctx context.Context, found map[string]*KeyChange, to Rev) error {
	missing := map[string]bool{}
	for key, c := range found {
		if c.Last.Delete {
			continue
		}
		_, stored, err := v.r.Get(storage.AppendRevisionKey(nil, int64(c.Last.Pos.Rev), c.Last.Pos.Sub), nil)
		if err != nil {
			return err
		}
		if !stored {
			missing[key] = true
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return v.archive.Changes(int64(to), int64(v.Rev), func(c archive.Change) error {
		if missing[c.User] {
			found[c.User].Next = Pos{Rev(c.At.Rev), c.At.Sub}
			delete(missing, c.User)
		}
		if len(missing) == 0 {
			return archive.ErrStop
		}
		return ctx.Err()
	})
}
