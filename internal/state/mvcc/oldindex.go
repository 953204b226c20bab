package mvcc

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// A client that reads a large range in pages reads all pages at the revision of the first one. For such
// clients the store builds the index of that revision: a copy-on-write copy of the current index in which the
// changes since then are undone. A page at the older revision then costs as much as one at the current
// revision. The index of a revision is immutable, so later readers use it too.

const (
	// maxOldIndexes is the number of older revisions whose indexes are kept.
	maxOldIndexes = 4
	// maxUndoneChanges bounds the changes that are undone to build the index of an older revision, and the
	// changes that may follow before the index is dropped. Each change may keep a leaf of a few hundred bytes
	// and an item in memory.
	maxUndoneChanges = 1 << 15
	// maxOldIndexRequests is the number of older revisions without an index whose requests are counted.
	maxOldIndexRequests = 8
	// revsPerRequest determines how many requests for a revision cause its index to be built: two, and one more
	// for each revsPerRequest revisions since. Undoing a change costs about forty times as much as counting it,
	// which is what a page costs without the index.
	revsPerRequest = 1 << 10
	// oldIndexGroup marks the nodes that belong to indexes of older revisions, so that no writer owns them.
	oldIndexGroup = 1 << 63
)

// oldIndex is the index of an older revision.
type oldIndex struct {
	rev     Rev
	root    *node
	changes int64 // published.changes when it was built
	undone  int64 // number of changes undone to build it
}

// oldIndexRequest counts the requests for an older revision.
type oldIndexRequest struct {
	rev    Rev
	count  int64
	tooFar bool // too many changes have to be undone
}

// oldIndexes holds the indexes of older revisions.
type oldIndexes struct {
	size atomic.Int32 // length of list

	mu       sync.Mutex        // guards the rest
	list     []oldIndex        // least recently used first
	requests []oldIndexRequest // requested revisions without an index, oldest first
	building bool              // an index is being built; other readers work without it meanwhile
	group    uint64            // group number of the last index built
}

// find returns the index of a revision that is age revisions old. If there is none, mayBuild is set and the
// revision was requested often enough, build is true: the caller must build the index and then call
// finishBuild.
func (o *oldIndexes) find(rev, age Rev, mayBuild bool) (root *node, ok, build bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.IndexFunc(o.list, func(r oldIndex) bool { return r.rev == rev }); i >= 0 {
		r := o.list[i]
		o.list = append(slices.Delete(o.list, i, i+1), r)
		return r.root, true, false
	}
	if !mayBuild {
		return nil, false, false
	}
	i := slices.IndexFunc(o.requests, func(a oldIndexRequest) bool { return a.rev == rev })
	if i < 0 {
		if len(o.requests) == maxOldIndexRequests {
			o.requests = slices.Delete(o.requests, 0, 1)
		}
		o.requests = append(o.requests, oldIndexRequest{rev: rev, count: 1})
		return nil, false, false
	}
	a := &o.requests[i]
	if a.count++; a.tooFar || o.building || a.count < 2+int64(age)/revsPerRequest {
		return nil, false, false
	}
	o.building = true
	return nil, false, true
}

// finishBuild ends the build that find started. It adds r, unless that is nil. tooFar marks the revision as one
// whose index is never built.
func (o *oldIndexes) finishBuild(rev Rev, r *oldIndex, tooFar bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.building = false
	if i := slices.IndexFunc(o.requests, func(a oldIndexRequest) bool { return a.rev == rev }); i >= 0 {
		if o.requests[i].tooFar = tooFar; !tooFar {
			o.requests = slices.Delete(o.requests, i, i+1)
		}
	}
	if r == nil {
		return
	}
	if len(o.list) == maxOldIndexes {
		o.list = slices.Delete(o.list, 0, 1)
	}
	o.list = append(o.list, *r)
	o.size.Store(int32(len(o.list)))
}

// trim drops the indexes of compacted revisions and those with too many changes since.
func (o *oldIndexes) trim(now *published) {
	if o.size.Load() == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list = slices.DeleteFunc(o.list, func(r oldIndex) bool {
		return r.rev < now.compact || r.undone+now.changes-r.changes > maxUndoneChanges
	})
	o.size.Store(int32(len(o.list)))
}

// oldIndex returns the index of an older revision, if there is one or if it is worth building.
func (r *reader) oldIndex(ctx context.Context, sp span, rev Rev) (root *node, ok bool, err error) {
	if rev >= r.base {
		return nil, false, nil // in the unpublished group
	}
	p := &r.s.oldIndexes
	worth := r.frozen && sp.kind != spanOne && int64(r.base-rev) <= maxUndoneChanges
	if !worth && p.size.Load() == 0 {
		return nil, false, nil
	}
	root, ok, build := p.find(rev, r.base-rev, worth)
	if !build {
		return root, ok, nil
	}
	var built *oldIndex
	tooFar := false
	defer func() { p.finishBuild(rev, built, tooFar) }()
	past, err := r.buildOldIndex(ctx, rev)
	if tooFar = err == nil && past.undone > maxUndoneChanges; err != nil || tooFar {
		return nil, false, err
	}
	built = &past
	return past.root, true, nil
}

// buildOldIndex builds the index of an older revision. It stops after maxUndoneChanges changes; past.undone is
// then above that.
func (r *reader) buildOldIndex(ctx context.Context, rev Rev) (past oldIndex, err error) {
	p := &r.s.oldIndexes
	p.mu.Lock()
	p.group++
	t := tree{root: r.root, group: oldIndexGroup | p.group}
	p.mu.Unlock()
	past = oldIndex{rev: rev, changes: r.changes}
	var bad error
	err = r.eachChange(ctx, rev, func(c *Event) bool {
		if past.undone++; past.undone > maxUndoneChanges {
			return false
		}
		bad = r.undoChange(&t, rev, c)
		return bad == nil
	})
	if err == nil {
		err = bad
	}
	if err != nil {
		return oldIndex{}, fmt.Errorf("undo history: %w", err)
	}
	past.root = t.root
	return past, nil
}

// undoChange restores the item that a key had at rev. Changes come in order, so the first change of a key after
// rev names the version to restore. A key that did not exist at rev is removed, unless an earlier change
// restored it.
func (r *reader) undoChange(t *tree, rev Rev, c *Event) error {
	switch {
	case c.Prev == Pos{}:
		if it := t.root.get(c.Key); it != nil && it.Mod > rev {
			t.remove(c.Key)
		}
		return nil
	case c.Prev.Rev > rev:
		return nil // not the first change
	}
	kv, ok, err := r.s.readRecord(c.Key, c.Prev, 0)
	if err != nil {
		return err
	}
	rec, good := decodeRecord(kv)
	if !ok || !good || rec.mod != c.Prev.Rev {
		return missingRecordError(c.Key)
	}
	t.put(c.Key, func(*Item) *Item { return storedItem(rec, c.Prev.Sub) })
	return nil
}

// eachChange yields the published changes after a revision, in order. For changes that are not in the ring
// only the fields Pos, Delete, Key and Prev are set, and the event and its key are valid only during the call.
func (r *reader) eachChange(ctx context.Context, rev Rev, yield func(c *Event) bool) error {
	if rev >= r.hist.floor {
		r.hist.eventsAfter(rev, yield)
		return nil
	}
	var c Event
	return eachRow(r.s.engine, rev, r.base, cancellable(ctx, func(row Row) error {
		c.Pos, c.Delete, c.Key, c.Prev = row.Pos, row.Delete, unsafeString(row.Key), row.Prev
		if !yield(&c) {
			return errStop
		}
		return nil
	}))
}
