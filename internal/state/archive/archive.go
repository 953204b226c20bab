package archive

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// changeOverhead is what a change counts for in the size of the archive in addition to its key and its old record
	// (bytes).
	changeOverhead = 64
	// metaFormat is the format of the archive's row in the meta table.
	metaFormat = 1
)

// Retention is how long the changes of some keys are kept.
type Retention struct {
	Prefix string // of the keys; empty for all
	Keep   int64  // since the change, in milliseconds; 0 keeps nothing
}

// Policy determines what a member keeps. The retention with the longest prefix of a key applies to it. The zero value
// keeps nothing.
type Policy struct {
	Retentions []Retention
	MaxBytes   int64 // above this size, the oldest changes are removed (bytes)
}

// Position is the position of a change: the revision and the sub-revision within it.
type Position struct {
	Rev int64
	Sub int32
}

func (p Position) before(q Position) bool { return p.Rev < q.Rev || p.Rev == q.Rev && p.Sub < q.Sub }

// keeper is a Retention with its state.
type keeper struct {
	Retention
	floor int64    // from this revision on, the history of these keys is complete
	next  Position // the first change that was not examined since the archive was opened
	clean bool     // Keep is 0 and nothing is left from an earlier policy

	// If the change at next has a time in the future, ahead is the first later one that may not, and all changes before
	// expired are known to be older than the retention.
	ahead, expired Position
}

// Archive adds and removes changes. One goroutine uses it, except for Bytes.
type Archive struct {
	engine   *storage.Engine
	keepers  []keeper // as find expects them
	maxBytes int64
	room     atomic.Int64 // see SetRoom
	bytes    atomic.Int64
	dropped  atomic.Int64 // see Dropped
	oldest   Position     // there is no change before it
	used     bool         // something is or was kept; otherwise the archive writes nothing

	retentions []Retention // of the policy; keepers also has prefixes that only record a floor

	// The average size of a change is added/passed: bytes that were added, and changes for which Keeps was asked, without those
	// that did not fit.
	passed, added int64
}

// Open returns the archive of an engine. compacted is the newest compact revision.
func Open(e *storage.Engine, p Policy, compacted int64) (*Archive, error) {
	stored, bytes, used, err := readMeta(e, compacted)
	if err != nil {
		return nil, err
	}
	a := &Archive{engine: e, maxBytes: p.MaxBytes, keepers: []keeper{{}}, retentions: p.Retentions, used: used}
	a.bytes.Store(bytes)
	a.room.Store(math.MaxInt64)
	for _, r := range p.Retentions {
		a.used = a.used || r.Keep > 0
		a.keepers = slices.DeleteFunc(a.keepers, func(k keeper) bool { return k.Prefix == r.Prefix })
		a.keepers = append(a.keepers, keeper{Retention: r})
	}
	sortKeepers(a.keepers)
	for _, k := range stored {
		if applies := find(a.keepers, k.Prefix); applies.Prefix != k.Prefix { // it is no longer in the policy
			a.keepers = append(a.keepers, keeper{Retention: Retention{k.Prefix, applies.Keep}})
			sortKeepers(a.keepers)
		}
	}
	a.oldest.Rev = slices.MinFunc(stored, func(x, y keeper) int { return int(x.floor - y.floor) }).floor
	for i := range a.keepers {
		k := &a.keepers[i]
		k.floor, k.next = find(stored, k.Prefix).floor, a.oldest
	}
	return a, nil
}

func sortKeepers(list []keeper) {
	slices.SortFunc(list, func(x, y keeper) int {
		if n := len(y.Prefix) - len(x.Prefix); n != 0 {
			return n
		}
		return strings.Compare(x.Prefix, y.Prefix)
	})
}

// find returns the keeper of a key: the first one whose prefix it has. The longest prefixes come first, the empty one last.
func find(list []keeper, key string) *keeper {
	for i := range list {
		if strings.HasPrefix(key, list[i].Prefix) {
			return &list[i]
		}
	}
	return &list[len(list)-1]
}

// Bytes returns the size of the archive: the keys and records in it, and an overhead for each change. It is safe for
// concurrent use.
func (a *Archive) Bytes() int64 { return a.bytes.Load() }

// Full reports whether the archive is larger than its Limit, so that Expire has work.
func (a *Archive) Full() bool { return a.bytes.Load() > a.Limit() }

// Keeps reports whether a change is kept, from its time in milliseconds since 1970. A change without a time could not expire
// and is not kept. behind is how many revisions the compaction still has to remove: if they alone fill the archive, the change is
// not kept either. So a compaction that removes very much is not slowed down by copies that would be removed at once.
func (a *Archive) Keeps(key string, rev, time, behind int64) bool {
	if a.skipsSecret(key, rev) {
		return false
	}
	k := find(a.keepers, key)
	wanted := k.Keep > 0 && time != 0
	full := a.room.Load() == 0 || behind*(a.added/max(a.passed, 1)) > a.Limit()
	if !wanted || !full {
		a.passed++
		if wanted {
			return true
		}
	}
	k.floor = max(k.floor, rev)
	return false
}

// Has reports whether a change is in the archive.
func (a *Archive) Has(at Position) (ok bool, err error) {
	_, ok, err = a.engine.Get(storage.AppendChangeKey(nil, at.Rev, at.Sub), nil)
	return ok, err
}

// Replaced is the record that a change replaced.
type Replaced struct {
	Time   int64 // when it was written, as in storage.Revision
	Author uint32
	Record []byte
	// LargeBytes is the size of a large record, which Add takes instead of Record. The archive then stores only a
	// reference, and deletes the record when it removes the change.
	LargeBytes int
}

// Add adds a change to a batch, and the record that it replaced, if there is one. It returns the size by which the archive
// grows, for Commit.
func (a *Archive) Add(b *storage.Batch, at Position, change storage.Revision, old *Replaced) (size int64) {
	size = int64(len(change.User)) + changeOverhead
	if old != nil {
		size += int64(len(old.Record) + old.LargeBytes)
		row := binary.AppendUvarint(make([]byte, 0, 32+len(old.Record)), uint64(old.Time))
		row = append(binary.AppendUvarint(row, uint64(old.Author)), old.Record...)
		change.Holds = old.LargeBytes > 0
		if change.Holds {
			row = storage.AppendReference(row, change.PrevRev, change.PrevSub)
		}
		b.Set(storage.AppendReplacedKey(nil, at.Rev, at.Sub), row)
	}
	if change.Delete {
		b.Set(storage.AppendDeletionKey(nil, change.User, at.Rev, at.Sub), nil)
	}
	b.Set(storage.AppendChangeKey(nil, at.Rev, at.Sub), storage.AppendRevision(binary.AppendUvarint(nil, uint64(size)), change))
	a.added += size
	a.examineFrom(at)
	return size
}

// examineFrom lets Expire examine a change. Changes are added in their order, but after a restart a compaction repeats the
// revision within which it had stopped, and Expire may have passed that.
func (a *Archive) examineFrom(at Position) {
	if at.before(a.oldest) {
		a.oldest = at
	}
	for i := range a.keepers {
		if k := &a.keepers[i]; at.before(k.next) {
			k.next = at
		}
	}
}

// Commit commits a batch that changes the size of the archive.
func (a *Archive) Commit(b *storage.Batch, grown int64) error {
	a.writeMeta(b, a.bytes.Load()+grown)
	if err := a.engine.Commit(b); err != nil {
		return err
	}
	a.bytes.Add(grown)
	a.dropped.Add(max(-grown, 0))
	return nil
}

func (a *Archive) writeMeta(b *storage.Batch, bytes int64) {
	if !a.used {
		return
	}
	row := binary.AppendUvarint([]byte{metaFormat}, uint64(max(bytes, 0)))
	row = binary.AppendUvarint(row, uint64(len(a.keepers)))
	for _, k := range a.keepers {
		row = binary.AppendUvarint(storage.AppendText(row, k.Prefix), uint64(k.floor))
	}
	b.Set(storage.MetaKey(nil, storage.MetaArchive), row)
}

// readMeta returns the stored floors and the size. Without an archive, history is complete from the compact revision on.
func readMeta(r storage.Reader, compacted int64) (list []keeper, bytes int64, ok bool, err error) {
	ok, err = storage.FindMeta(r, storage.MetaArchive, func(row *storage.RowReader) {
		row.Format(metaFormat)
		bytes = int64(row.Uvarint())
		for range row.Count() {
			list = append(list, keeper{Retention: Retention{Prefix: row.Text()}, floor: int64(row.Uvarint())})
		}
		if len(list) == 0 || list[len(list)-1].Prefix != "" {
			row.Fail("the floor of all keys is missing")
		}
	})
	if err != nil {
		return nil, 0, false, fmt.Errorf("open the archive: %w", err)
	}
	if !ok {
		list = []keeper{{floor: max(compacted, 0)}}
	}
	return list, bytes, ok, nil
}

// Expire removes changes that are older than their retention by a clock, and the oldest ones while the archive is too
// large. It examines at most maxRows changes for each retention, and returns true if nothing is left to do.
func (a *Archive) Expire(clock Clock, maxRows int) (done bool, err error) {
	if !a.used {
		return true, nil
	}
	if a.room.Load() == 0 && a.Full() {
		return true, a.clear()
	}
	e := expiry{a: a, b: a.engine.NewBatch(), budget: maxRows}
	defer e.b.Close()
	done = true
	for i := range a.keepers {
		k := &a.keepers[i]
		if k.clean {
			continue
		}
		finished, err := e.removeExpired(k, clock)
		if err != nil {
			return false, err
		}
		k.clean = k.Keep == 0 && finished
		done = done && finished
		e.budget = maxRows
	}
	if e.removed == 0 && a.Full() {
		a.oldest, err = e.remove(a.oldest, func(Change) verdict {
			if a.bytes.Load()-e.removed <= a.Limit() {
				return stop
			}
			return remove
		})
		if err != nil {
			return false, err
		}
		done = false
	}
	if e.removed == 0 {
		return done, nil
	}
	if err := a.Commit(e.b, -e.removed); err != nil {
		return false, fmt.Errorf("remove history: %w", err)
	}
	return done, nil
}

// verdict is what happens to a change when the archive is cleaned.
type verdict int

const (
	keep verdict = iota
	remove
	stop // keep it and all later ones
)

// expiry is one step of Expire.
type expiry struct {
	a       *Archive
	b       *storage.Batch
	budget  int   // changes that may still be examined
	removed int64 // bytes
}

// ErrStop ends an iteration over changes early, without an error.
var ErrStop = errors.New("stop the iteration")

// remove removes the changes from a position on that judge condemns. It returns where to continue.
func (e *expiry) remove(from Position, judge func(Change) verdict) (next Position, err error) {
	next = from
	err = eachChange(e.a.engine, from, maxPosition, func(c Change) error {
		next = c.At
		if e.budget == 0 {
			return ErrStop
		}
		switch judge(c) {
		case stop:
			return ErrStop
		case remove:
			e.removeChange(c)
		}
		e.budget--
		next = Position{c.At.Rev, c.At.Sub + 1}
		return nil
	})
	if err != nil {
		return from, fmt.Errorf("remove history: %w", err)
	}
	return next, nil
}

// deleteChange adds the deletion of all rows of a change to a batch.
func deleteChange(b *storage.Batch, c Change) {
	b.Delete(storage.AppendChangeKey(nil, c.At.Rev, c.At.Sub))
	if c.PrevRev > 0 {
		b.Delete(storage.AppendReplacedKey(nil, c.At.Rev, c.At.Sub))
	}
	if c.Holds {
		b.DeleteLarge(c.PrevRev, c.PrevSub)
	}
	if c.Delete {
		b.Delete(storage.AppendDeletionKey(nil, c.User, c.At.Rev, c.At.Sub))
	}
}

func (e *expiry) removeChange(c Change) {
	deleteChange(e.b, c)
	e.removed += c.size
	k := find(e.a.keepers, c.User)
	k.floor = max(k.floor, c.At.Rev)
}
