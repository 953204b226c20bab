package mvcc

import (
	"context"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/storage"
)

// Tx is one command of a group. All its changes get the same revision.
type Tx struct {
	w    *Writer
	sub  int32 // changes so far
	open bool
}

// NewTx starts a command. The previous one must have ended.
func (w *Writer) NewTx() *Tx {
	invariant.Check(w.open && !w.sealed, "a command belongs to an open group")
	invariant.Check(!w.tx.open, "a command ends before the next one begins")
	w.tx = Tx{w: w, open: true}
	return &w.tx
}

// StartRev returns the revision before the command.
func (t *Tx) StartRev() Rev { return t.w.rev }

// Changed reports whether the command has written.
func (t *Tx) Changed() bool { return t.sub > 0 }

// End ends the command and returns the revision for its response header: a new one if the command wrote,
// otherwise the current one.
func (t *Tx) End() Rev {
	invariant.Check(t.open, "a command ends once")
	t.open = false
	if t.sub > 0 {
		t.w.rev++
	}
	return t.w.rev
}

// Abort ends a command that has written nothing.
func (t *Tx) Abort() {
	invariant.Check(t.open && t.sub == 0, "only a command that wrote nothing can be aborted")
	t.open = false
}

// Get returns a key's metadata, including the command's own changes.
func (t *Tx) Get(key []byte) (*Item, bool) {
	it := t.w.tree.root.get(unsafeString(key))
	return it, it != nil
}

// Record returns the encoded KeyValue of an item. The caller must not change it.
func (t *Tx) Record(it *Item) ([]byte, error) { return t.w.s.itemRecord(it) }

// Items yields the live keys of a range in key order. key and end are as in RangeQuery. The command must not
// write during the iteration.
func (t *Tx) Items(key, end []byte, yield func(*Item) bool) {
	eachItem(t.w.tree.root, spanOf(key, end), yield)
}

// nextPos returns the position of the command's next change.
func (t *Tx) nextPos() Pos {
	invariant.Check(t.open, "only an open command writes")
	invariant.Check(t.sub < 1<<31-1, "a command makes fewer than 2^31 changes")
	at := Pos{t.w.rev + 1, t.sub}
	t.sub++
	return at
}

// Put writes a key and returns the item that it replaced, or nil. It copies its arguments.
func (t *Tx) Put(key, value []byte, lease int64) (prev *Item) {
	w, at := t.w, t.nextPos()
	w.tree.put(unsafeString(key), func(old *Item) *Item {
		it := newItem(unsafeString(key), at)
		it.Create, it.Version, it.Lease = at.Rev, 1, lease
		var was Pos
		if old != nil {
			it.Create, it.Version = old.Create, old.Version+1
			was = old.Pos()
		}
		e := newPut(it, value, was)
		it.setLength(len(e.KV))
		w.s.slots.add(e, it)
		w.addEvent(e, old)
		prev = old
		return it
	})
	return prev
}

// Delete deletes the keys of a range in key order and returns their items. key and end are as in RangeQuery.
func (t *Tx) Delete(key, end []byte) (deleted []*Item) {
	t.Items(key, end, func(it *Item) bool {
		deleted = append(deleted, it)
		return true
	})
	for _, it := range deleted {
		at := t.nextPos()
		t.w.tree.remove(it.Key())
		t.w.addEvent(newDelete(it.Key(), at, it.Pos()), it)
	}
	return deleted
}

// addEvent adds a change to the batch and to the group's events.
func (w *Writer) addEvent(e *Event, old *Item) {
	e.addedToRing, e.Time = true, w.time
	if old != nil {
		e.prevLarge = old.large()
		if was := w.s.slots.get(old); was != nil {
			e.prevKV = was.KV
			if was.Pos.Rev == e.Pos.Rev {
				e.prevKV = was.prevKV // the record before this revision
			}
		} else {
			e.prevKV = w.s.recentReads.take(old.Pos())
		}
	}
	var rec []byte
	if !e.Delete {
		rec = e.KV
	}
	large := w.setRecord(e, rec)
	w.b.SetRevision(int64(e.Pos.Rev), e.Pos.Sub, storage.Revision{
		Delete: e.Delete, PrevRev: int64(e.Prev.Rev), PrevSub: e.Prev.Sub, Value: e.sum(), User: e.Key,
		Time: w.time, Author: w.author, Large: large,
	})
	w.written += VersionCost(e.Key, len(rec))
	w.pending = append(w.pending, e)
}

// Range executes a query within the command. Without a revision it sees the command's own changes; a given
// revision is always older than they are.
func (t *Tx) Range(q RangeQuery) (*RangeResult, error) {
	w := t.w
	seen := w.rev
	if t.sub > 0 {
		seen++
	}
	r := reader{
		s: w.s, root: w.tree.root, hist: &w.base.hist, base: w.base.rev, pending: w.pending,
		maxRev: w.rev, rev: seen, compact: w.compact,
	}
	return r.query(context.Background(), q)
}
