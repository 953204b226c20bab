package mvcc

import (
	"context"
	"sync"
	"sync/atomic"
)

// generation counts the readers that may read what the next pass of GC removes. The count includes one for being
// the current generation, so it cannot reach zero before the next generation begins.
type generation struct {
	readers  atomic.Int64
	once     sync.Once
	drained  chan struct{}              // closed when the count has reached zero
	previous atomic.Pointer[generation] // the previous generation; nil once the older ones have no readers
}

func newGeneration(older *generation) *generation {
	g := &generation{drained: make(chan struct{})}
	g.previous.Store(older)
	g.readers.Store(1)
	return g
}

// release decreases the count. A reader that registers too late and leaves again may bring the count to zero a
// second time.
func (g *generation) release() {
	if g.readers.Add(-1) == 0 {
		g.once.Do(func() { close(g.drained) })
	}
}

// wait waits until the generation has no readers. If it has none, wait succeeds even if ctx has ended.
func (g *generation) wait(ctx context.Context) error {
	select {
	case <-g.drained:
		return nil
	default:
	}
	select {
	case <-g.drained:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// pinGeneration registers a reader in the current generation.
func (s *Store) pinGeneration() *generation {
	for {
		g := s.gen.Load()
		g.readers.Add(1)
		if s.gen.Load() == g {
			return g
		}
		g.release()
	}
}

// OpenReads returns the number of open views and of reads of history in progress.
func (s *Store) OpenReads() (n int64) {
	g := s.gen.Load()
	n = g.readers.Load() - 1
	for g = g.previous.Load(); g != nil; g = g.previous.Load() {
		n += g.readers.Load()
	}
	return max(n, 0)
}

// View is a read view: one published state, pinned until Close, so that nothing it can read is removed. It is
// safe for concurrent use.
type View struct {
	s      *Store
	p      *published
	gen    *generation
	closed atomic.Bool

	allowance  allowance
	allowsRest bool
}

// View opens a read view of the newest published state. The caller must close it: an open view blocks
// physical compaction.
func (s *Store) View() *View {
	g := s.pinGeneration()
	return &View{s: s, p: s.pub.Load(), gen: g}
}

// Close closes the view. Further calls do nothing.
func (v *View) Close() {
	if !v.closed.Swap(true) {
		v.gen.release()
	}
}

// Rev returns the view's revision.
func (v *View) Rev() Rev { return v.p.rev }

// CompactRev returns the oldest readable revision, or NeverCompacted.
func (v *View) CompactRev() Rev { return v.p.compact }

// Keys returns the number of live keys.
func (v *View) Keys() int64 { return int64(v.p.root.size()) }

// Get returns a live key's metadata.
func (v *View) Get(key []byte) (*Item, bool) {
	it := v.p.root.get(unsafeString(key))
	return it, it != nil
}

// Record returns the encoded KeyValue of an item of this view. The caller must not change it.
func (v *View) Record(it *Item) ([]byte, error) { return v.s.itemRecord(it) }

// Items yields the live keys of a range in key order. key and end are as in RangeQuery.
func (v *View) Items(key, end []byte, yield func(*Item) bool) {
	eachItem(v.p.root, spanOf(key, end), yield)
}

// Range executes a query on the view.
func (v *View) Range(ctx context.Context, q RangeQuery) (*RangeResult, error) {
	r := reader{s: v.s, root: v.p.root, hist: &v.p.hist, base: v.p.rev, maxRev: v.p.rev, rev: v.p.rev, compact: v.p.compact,
		changes: v.p.changes, frozen: true, allowsRest: v.allowsRest}
	if v.allowance.memory != nil {
		r.allowance = &v.allowance
	}
	return r.query(ctx, q)
}

// eachItem yields the items of a span in key order.
func eachItem(root *node, sp span, yield func(*Item) bool) {
	if sp.kind == spanOne {
		if it := root.get(sp.lo); it != nil {
			yield(it)
		}
		return
	}
	if sp.kind == spanEmpty {
		return
	}
	var c cursor
	for c.seek(root, sp.lo); ; c.next() {
		it := c.item()
		if it == nil || sp.endsBefore(it.Key()) || !yield(it) {
			return
		}
	}
}
