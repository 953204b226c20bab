package mvcc

import (
	"encoding/binary"
	"sort"
	"sync"
	"sync/atomic"
)

// The store caches the encoded records of leaves that ranges or gets read repeatedly: one buffer per leaf, referenced
// by the leaf. A published leaf never changes, so the buffer is valid as long as the leaf is reachable and
// needs no invalidation. A range over cached leaves returns parts of these buffers and copies nothing. A get from a
// cached leaf costs a third of one from the engine. A larger block cache in the engine was rejected: finding, checking
// and copying a record of a cached block costs many times as much as sending it.

const (
	// DefaultLeafCacheBytes bounds the cache, in bytes.
	DefaultLeafCacheBytes = 64 << 20
	// maxCachedLeafBytes is the size up to which a leaf's records are cached, in bytes. The values of larger
	// leaves are so long that finding them costs little compared with sending them.
	maxCachedLeafBytes = 256 << 10
	// cachedLeafOverhead is the assumed overhead of a cached leaf, in bytes.
	cachedLeafOverhead = 1 << 10
	// admitOneIn controls admission to a full cache: it accepts one leaf out of admitOneIn. Ranges over more
	// data than fits then find a part of it each time, instead of evicting everything before it is read
	// again.
	admitOneIn = 8
	// getsPerFill is the number of single records that are read from the engine before their leaf is cached. With
	// half of it, a load of four gets per put costs up to half as much again, because the next put often replaces the leaf.
	getsPerFill = 16
	// maxFillByGet is the size up to which reading a single record caches its leaf, in bytes. It must not take long,
	// because other calls may wait for it.
	maxFillByGet = 64 << 10
)

// Values of node.cacheState.
const (
	leafUnread   = iota // no range has read the leaf
	leafReadOnce        // one range has read it: the next one caches it
	leafTooLarge        // too large to be cached
)

// leafRecords holds the encoded records of a leaf.
type leafRecords struct {
	frames []byte   // the records as fields "kvs" of a RangeResponse
	ends   []uint32 // end of each item's record in frames
	used   atomic.Bool
}

// offset returns the offset of the record of item i.
func (r *leafRecords) offset(i int) int {
	if i == 0 {
		return 0
	}
	return int(r.ends[i-1])
}

func (r *leafRecords) size() int64 { return int64(len(r.frames)) + cachedLeafOverhead }

// part returns the records of the items [from, to) and their number, or fewer if they reach the given number
// of bytes before.
func (r *leafRecords) part(from, to int, bytes int64) (frames []byte, n int) {
	start := r.offset(from)
	n = to - from
	if bytes < int64(int(r.ends[to-1])-start) {
		n = 1 + sort.Search(n-1, func(i int) bool { return int64(int(r.ends[from+i])-start) >= bytes })
	}
	end := int(r.ends[from+n-1])
	return r.frames[start:end:end], n
}

// leafCache is the cache of leaves. When it is full, it evicts leaves that the writer has replaced, then uses
// the CLOCK algorithm: it evicts leaves that were not read since the hand last passed them.
type leafCache struct {
	max        int64
	staleBytes atomic.Int64 // bytes of replaced leaves that are still in the list

	mu      sync.Mutex // guards the rest
	leaves  []cachedLeaf
	hand    int
	bytes   int64
	refused int // leaves refused since the cache became full
}

// cachedLeaf is a cached leaf and its records.
type cachedLeaf struct {
	n *node
	w *leafRecords
}

// admits reports whether the cache admits another leaf. Callers ask before they read the leaf, because reading
// a whole leaf in vain costs more than caching saves.
func (c *leafCache) admits() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes-c.staleBytes.Load() < c.max*(admitOneIn-1)/admitOneIn {
		return true
	}
	c.refused++
	return c.refused%admitOneIn == 0
}

// admitsForGet counts a read of a single record, with a frame of the given length, and reports whether to cache its leaf.
func (c *leafCache) admitsForGet(leaf *node, frame int) bool {
	return frame*len(leaf.items) <= maxFillByGet && leaf.cacheState.Load() != leafTooLarge &&
		leaf.gets.Add(1)%getsPerFill == 0 && c.admits()
}

// add caches w for a leaf, unless another reader has done so or w is larger than the cache.
func (c *leafCache) add(n *node, w *leafRecords) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.size() > c.max || !n.cached.CompareAndSwap(nil, w) {
		return
	}
	// Add the leaf before evicting others: the writer may have replaced it already, and evict searches the
	// list until it has found all replaced leaves.
	c.leaves = append(c.leaves, cachedLeaf{n, w})
	c.bytes += w.size()
	for c.bytes > c.max {
		c.evict()
	}
}

// evict removes one leaf from the cache.
func (c *leafCache) evict() {
	for {
		c.hand %= len(c.leaves)
		at := c.leaves[c.hand]
		gone := at.n.cached.Load() != at.w
		if !gone && (c.staleBytes.Load() > 0 || at.w.used.Swap(false)) {
			c.hand++
			continue
		}
		if gone || !at.n.cached.CompareAndSwap(at.w, nil) {
			c.staleBytes.Add(-at.w.size()) // replaced by the writer, possibly just now
		}
		c.bytes -= at.w.size()
		last := len(c.leaves) - 1
		c.leaves[c.hand] = c.leaves[last]
		c.leaves[last] = cachedLeaf{}
		c.leaves = c.leaves[:last]
		return
	}
}

// invalidate removes the records of a leaf that the writer replaces. Readers that still use the old leaf read from
// the engine.
func (c *leafCache) invalidate(n *node) {
	if n.cached.Load() == nil {
		return
	}
	if w := n.cached.Swap(nil); w != nil {
		c.staleBytes.Add(w.size())
	}
}

func (c *leafCache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// cachedRecords returns the cached records of a leaf, or nil. If fill is set and a range has read the leaf before,
// it reads the records and caches them.
func (f *fetcher) cachedRecords(n *node, fill bool) (*leafRecords, error) {
	if w := n.cached.Load(); w != nil {
		if !w.used.Load() {
			w.used.Store(true)
		}
		return w, nil
	}
	if !fill {
		return nil, nil
	}
	if heat := n.cacheState.Load(); heat != leafReadOnce {
		if heat == leafUnread {
			n.cacheState.Store(leafReadOnce)
		}
		return nil, nil
	}
	if !f.s.leafCache.admits() {
		return nil, nil
	}
	return f.cacheLeaf(n)
}

// itemFrame returns the record of item i of a leaf as a field "kvs": from memory if possible, otherwise from the engine.
// If fill is set, it caches a leaf whose records are read often. The caller must not change the result.
func (s *Store) itemFrame(leaf *node, i int, fill bool) ([]byte, error) {
	it := leaf.items[i]
	if e := s.slots.get(it); e != nil {
		return e.rangeFrame(), nil
	}
	f := s.newFetcher(span{lo: leaf.items[0].Key(), kind: spanFrom}, len(leaf.items))
	if w, _ := f.cachedRecords(leaf, false); w != nil {
		return w.frames[w.offset(i):w.ends[i]:w.ends[i]], nil
	}
	frame, err := s.readFrame(it)
	if err == nil && fill && s.leafCache.admitsForGet(leaf, len(frame)) {
		f.scratch = make([]byte, 0, len(frame)*(len(leaf.items)+1))
		// An error concerns another record, whose own reads report it.
		_, _ = f.cacheLeaf(leaf)
		_ = f.close()
	}
	return frame, err
}

// cacheLeaf reads the records of a leaf and caches them, unless they are too large.
func (f *fetcher) cacheLeaf(n *node) (*leafRecords, error) {
	w := &leafRecords{ends: make([]uint32, 0, len(n.items))}
	w.used.Store(true)
	f.scratch = f.scratch[:0]
	for _, it := range n.items {
		if e := f.s.slots.get(it); e != nil {
			f.scratch = append(f.scratch, e.rangeFrame()...)
		} else {
			kv, err := f.seek(it)
			if err != nil {
				return nil, err
			}
			f.scratch = binary.AppendUvarint(append(f.scratch, tagEventKV), uint64(len(kv)))
			f.scratch = append(f.scratch, kv...)
		}
		if len(f.scratch) > maxCachedLeafBytes {
			n.cacheState.Store(leafTooLarge)
			f.positioned = false
			return nil, nil
		}
		w.ends = append(w.ends, uint32(len(f.scratch)))
	}
	w.frames = append(make([]byte, 0, len(f.scratch)), f.scratch...)
	f.s.leafCache.add(n, w)
	return w, nil
}
