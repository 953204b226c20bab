package mvcc

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/storage"
)

// collector is the state of physical compaction. Except for the atomic fields and done, only the goroutine that
// calls GC uses it.
type collector struct {
	active     bool
	target     Rev           // compact revision of this pass
	next       Pos           // first row to read
	waiting    []*generation // older generations that may still have readers
	compaction compaction    // the compaction that this pass executes; zero if unknown
	tail       *hasher       // hashes the history after compaction.prev; nil if compaction is unknown
	ahead      lookAhead     // the versions that the next changes have replaced
	deleted    []Pos         // positions removed by the current step; kept to reuse its memory
	archive    *archive.Archive
	newest     Rev   // revision of the last change that this pass reads
	archived   Rev   // changes up to this revision are in the archive already
	grown      int64 // bytes by which the current step has enlarged the archive

	finishedRev  atomic.Int64 // revision up to which physical compaction is complete
	removedBytes atomic.Int64 // bytes of all versions ever removed

	mu   sync.Mutex    // guards done
	done chan struct{} // closed and replaced when a pass has finished
}

func (c *collector) init(a *archive.Archive, finished Rev, removed int64) {
	c.archive = a
	c.finishedRev.Store(int64(finished))
	c.removedBytes.Store(removed)
	c.done = make(chan struct{})
}

// GCPending reports whether GC has work.
func (s *Store) GCPending() bool {
	return s.pub.Load().compact > Rev(s.gc.finishedRev.Load())
}

// GC executes one step of physical compaction: it reads up to maxKeys changes of history and deletes the
// versions that the compaction has made unreachable. It returns the number of deleted versions, and done if
// nothing is left to do. It first waits until no open view can read them; ctx cancels only this wait. Only
// one goroutine may call GC. An interrupted pass continues where it stopped, also after a restart. In a long
// pass, some steps only look ahead and delete nothing. An error of the engine is final for this Store.
func (s *Store) GC(ctx context.Context, maxKeys int) (removed int, done bool, err error) {
	c := &s.gc
	if !c.active {
		if !s.GCPending() {
			return 0, true, nil
		}
		if err := s.beginPass(); err != nil {
			return 0, false, fmt.Errorf("begin to remove compacted revisions: %w", err)
		}
	}
	for ; len(c.waiting) > 0; c.waiting = c.waiting[1:] {
		if err := c.waiting[0].wait(ctx); err != nil {
			return 0, false, err
		}
	}
	s.gen.Load().previous.Store(nil)
	ready, err := c.ahead.prepare(s.engine, c.next)
	if err != nil {
		return 0, false, fmt.Errorf("find replaced versions: %w", err)
	}
	if !ready {
		return 0, false, nil
	}
	b := s.engine.NewBatch()
	defer b.Close()
	removed, bytes, end, err := s.gcRows(b, maxKeys)
	if err != nil {
		return 0, false, fmt.Errorf("remove compacted revisions: %w", err)
	}
	upTo := c.target
	if !end {
		upTo = max(c.next.Rev-1, Rev(c.finishedRev.Load()))
	}
	b.SetMetaInt(storage.MetaCompacted, int64(upTo))
	b.SetMetaInt(storage.MetaRemoved, c.removedBytes.Load()+bytes)
	if err := c.archive.Commit(b, c.grown); err != nil {
		return 0, false, fmt.Errorf("remove compacted revisions: %w", err)
	}
	c.removedBytes.Add(bytes)
	if end {
		if err := s.endPass(); err != nil {
			return 0, false, fmt.Errorf("hash what a compaction kept: %w", err)
		}
	}
	return removed, end && !s.GCPending(), nil
}

// beginPass selects the compaction to execute. The new generation begins after that compaction was published,
// so its readers cannot see what this pass removes.
func (s *Store) beginPass() (err error) {
	c := &s.gc
	p := s.pub.Load()
	c.target, c.compaction, c.tail = p.compact, compaction{}, nil
	// Compactions are executed in the order in which they were requested, because each has its own hash.
	for _, next := range p.scheduled {
		if next.rev > Rev(c.finishedRev.Load()) {
			c.target, c.compaction, c.tail = next.rev, next, s.newHasher()
			break
		}
	}
	if c.newest, err = newestRow(s.engine, c.target); err != nil {
		return err
	}
	// Start with the finished revision again: its tombstones were still readable in the last pass.
	c.next = Pos{Rev: max(Rev(c.finishedRev.Load()), 0)}
	c.archived = c.next.Rev
	c.ahead = newLookAhead(c.next, c.target, p.root.size())
	old := s.gen.Load()
	s.gen.Store(newGeneration(old)) // only this goroutine replaces the generation
	old.release()
	c.waiting = append(c.waiting, old)
	c.active = true
	return nil
}

func (s *Store) endPass() (err error) {
	c := &s.gc
	if c.tail != nil {
		err = s.recordCompactionHash(c.compaction, c.tail.sum)
	}
	c.active, c.ahead = false, lookAhead{}
	c.finishedRev.Store(int64(c.target))
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.done)
	c.done = make(chan struct{})
	return err
}

// addScheduled returns the compactions that are not executed yet, followed by next. If there are very many, the
// oldest are dropped and get no hash.
func (c *collector) addScheduled(list []compaction, next compaction) []compaction {
	list = slices.DeleteFunc(slices.Clone(list), func(old compaction) bool { return old.rev <= Rev(c.finishedRev.Load()) })
	return append(list[max(0, len(list)-maxCompactionHashes+1):], next)
}

// gcRows adds the deletions of the next step to the batch. Each change up to the target deletes the
// version that it replaced, if that is below the target, and a tombstone below the target deletes itself.
// Nothing at the target is deleted, so history is complete from there on. The step is idempotent: versions
// that are already deleted are not counted again.
func (s *Store) gcRows(b *storage.Batch, maxKeys int) (removed int, bytes int64, end bool, err error) {
	c := &s.gc
	c.deleted, c.grown = c.deleted[:0], 0
	seen := 0
	end = true
	err = eachRowFrom(s.engine, c.next, c.target, func(row Row) error {
		at, user := row.Pos, unsafeString(row.Key)
		if seen == maxKeys || !c.ahead.covers(at) {
			c.next, end = at, false
			return errStop
		}
		seen++
		if c.tail != nil && at.Rev > c.compaction.prev {
			c.tail.add(row)
		}
		var old recordSize
		if c.ahead.removesReplaced(row) {
			old = c.ahead.take(row)
		}
		prev, kept := row.Prev, old.stored // whether the replaced version is still there and can be removed
		held, err := s.archiveChange(b, row, old, kept)
		if err != nil {
			return err
		}
		if kept && old.large && !held {
			b.DeleteLarge(int64(prev.Rev), prev.Sub)
		}
		if kept {
			b.DeleteRecord(user, int64(prev.Rev), prev.Sub)
			c.deleted = append(c.deleted, prev)
			bytes += VersionCost(user, int(old.len))
		}
		if row.Delete && at.Rev < c.target {
			b.DeleteRecord(user, int64(at.Rev), at.Sub)
			c.deleted = append(c.deleted, at)
			bytes += VersionCost(user, 0)
		}
		return nil
	})
	if err != nil {
		return 0, 0, false, err
	}
	// Delete the rows of the revision index in order, because the engine inserts a key faster when it is next
	// to the one before.
	slices.SortFunc(c.deleted, Pos.compare)
	for _, at := range c.deleted {
		b.DeleteRevision(int64(at.Rev), at.Sub)
	}
	return len(c.deleted), bytes, end, nil
}

// archiveChange adds a change that GC passes for the first time to the archive, with the version that it replaced. A
// version that was replaced within its own revision was never visible, and is left out. held reports that the archive
// now owns a large record, so the caller must not delete it.
func (s *Store) archiveChange(b *storage.Batch, row Row, old recordSize, kept bool) (held bool, err error) {
	c, at := &s.gc, archive.Position{Rev: int64(row.Pos.Rev), Sub: row.Pos.Sub}
	if row.Pos.Rev <= c.archived || !c.archive.Keeps(unsafeString(row.Key), at.Rev, row.Time, int64(c.newest-row.Pos.Rev)) {
		return false, nil
	}
	if row.Pos.Rev == c.archived+1 { // GC may have stopped within this revision
		if known, err := c.archive.Has(at); known || err != nil {
			return false, err
		}
	}
	var replaced *archive.Replaced
	if kept && row.Prev.Rev < row.Pos.Rev {
		replaced = &archive.Replaced{Time: old.time, Author: old.author}
		held = old.large
		if held {
			replaced.LargeBytes = int(old.len)
		} else {
			replaced.Record = s.pub.Load().hist.replacedRecord(row.Pos)
		}
		if !held && replaced.Record == nil {
			if replaced.Record, _, err = s.readRecord(unsafeString(row.Key), row.Prev, 0); err != nil {
				return false, err
			}
		}
	}
	c.grown += c.archive.Add(b, at, row.revision(), replaced)
	return held, nil
}

// ExpireHistory removes from the archive what is older than its retention; see archive.Archive. Only the goroutine that calls
// GC may call it.
func (s *Store) ExpireHistory(clock archive.Clock, maxRows int) (done bool, err error) {
	return s.gc.archive.Expire(clock, maxRows)
}

// HistoryFull reports whether the archive is too large, so that ExpireHistory has work.
func (s *Store) HistoryFull() bool { return s.gc.archive.Full() }

// WaitGC waits until physical compaction has reached rev.
func (s *Store) WaitGC(ctx context.Context, rev Rev) error {
	c := &s.gc
	for {
		c.mu.Lock()
		done := c.done
		c.mu.Unlock()
		if Rev(c.finishedRev.Load()) >= rev {
			return nil
		}
		select {
		case <-done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
