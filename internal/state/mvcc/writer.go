package mvcc

import (
	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/storage"
)

// Writer executes a group of commands whose changes go into one batch and become visible together. One
// goroutine uses it, for one group at a time.
type Writer struct {
	s         *Store
	b         *storage.Batch
	base      *published // the state that readers see meanwhile
	tree      tree
	rev       Rev
	compact   Rev
	written   int64        // bytes of all versions ever written
	scheduled []compaction // see published.scheduled
	pending   []*Event     // changes of this group, in order
	time      int64        // see SetAuthor
	author    uint32
	head      []byte // memory for setRecord
	tx        Tx
	open      bool
	sealed    bool // Finish was called
}

// Begin starts a group whose changes go into b. They become visible with Publish. The previous group must
// have been published.
func (s *Store) Begin(b *storage.Batch) *Writer {
	w := &s.writer
	invariant.Check(!w.open, "a group is published before the next one begins")
	s.writing.Lock()
	w.s, w.b, w.base = s, b, s.pub.Load()
	w.rev, w.compact, w.written, w.scheduled = w.base.rev, w.base.compact, w.base.written, w.base.scheduled
	w.tree.root, w.tree.keyBytes = w.base.root, w.base.keyBytes
	w.tree.leafCache = &s.leafCache
	w.tree.group++
	clear(w.pending)
	w.pending = w.pending[:0]
	w.open, w.sealed = true, false
	w.time, w.author = 0, 0
	return w
}

// SetAuthor sets the time and the author that are recorded for the changes that follow in this group, as in a Row.
func (w *Writer) SetAuthor(time int64, author uint32) { w.time, w.author = time, author }

// Rev returns the revision including the changes of this group.
func (w *Writer) Rev() Rev { return w.rev }

// CompactRev returns the compact revision including the changes of this group.
func (w *Writer) CompactRev() Rev { return w.compact }

// Compact makes revisions below rev unreadable. GC removes them later.
func (w *Writer) Compact(rev Rev) error {
	invariant.Check(w.open && !w.sealed && !w.tx.open, "a compaction is a command of an open group")
	if rev <= w.compact {
		return ErrCompacted
	}
	if rev > w.rev {
		return ErrFutureRev
	}
	w.scheduled = w.s.gc.addScheduled(w.scheduled, compaction{prev: w.compact, rev: rev})
	w.compact = rev
	return nil
}

// Finish adds the group's metadata to the batch. It must be called once, before the batch is committed.
func (w *Writer) Finish() {
	invariant.Check(w.open && !w.sealed && !w.tx.open, "a group is finished once, when its commands have ended")
	w.sealed = true
	if w.rev != w.base.rev {
		w.b.SetMetaInt(storage.MetaRevision, int64(w.rev))
		w.b.SetMetaInt(storage.MetaWritten, w.written)
	}
	if w.compact != w.base.compact {
		w.b.SetMetaInt(storage.MetaCompact, int64(w.compact))
	}
}

// Publish makes the changes of the group visible to readers atomically. It must be called after the batch was
// committed, because afterwards the ring may evict records that the engine must then return.
func (w *Writer) Publish() {
	invariant.Check(w.open && w.sealed, "a group is published after it was finished")
	w.open = false
	defer w.s.writing.Unlock()
	if w.rev == w.base.rev && w.compact == w.base.compact {
		return
	}
	s := w.s
	next := &published{
		root: w.tree.root, keyBytes: w.tree.keyBytes, rev: w.rev, compact: w.compact, written: w.written,
		hist: w.base.hist, changes: w.base.changes + int64(len(w.pending)), changed: make(chan struct{}),
		scheduled: w.scheduled,
	}
	for _, e := range w.pending {
		next.hist.add(e, s.opts.HistoryBytes)
	}
	freed := next.hist.trim(s.opts, s.prevBytes.Load(), s.evict)
	s.prevBytes.Add(-freed)
	s.pub.Store(next)
	s.oldIndexes.trim(next)
	close(w.base.changed)
	w.base, w.b = nil, nil
	clear(w.pending)
	w.pending = w.pending[:0]
}

// evict removes the index's link to an event and returns the bytes that the event held in addition to its
// size.
func (s *Store) evict(e *Event) (held int64) {
	if e.item != nil {
		invariant.Check(s.slots.removeOldest() == e, "events leave the ring in the order in which they were made")
	}
	if f := e.frameWithPrev.Swap(s.evictedFrame); f != nil {
		held = int64(len(*f))
	}
	return held
}
