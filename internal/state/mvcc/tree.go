package mvcc

import (
	"sort"
	"sync/atomic"

	"github.com/keelson-db/keelson/internal/base/invariant"
)

const (
	// leafMax is the number of items in a full leaf. A leaf is copied when a group first changes it, so a
	// larger value means larger copies and a smaller one a deeper tree.
	leafMax = 64
	// kidsMax is the number of children of a full inner node.
	kidsMax = 64
	// maxHeight bounds the height of the tree, in nodes from root to leaf. The tree grows only when a full
	// root is split.
	maxHeight = 16
)

// node is a leaf (items) or an inner node (kids). A node whose owner is not the tree's current group is
// immutable, because readers may use it.
type node struct {
	owner  uint64
	items  []*Item  // leaf: in key order
	kids   []*node  // inner: at least one
	counts []int32  // inner: number of items under each kid
	seps   []string // inner: seps[i] <= every key under kids[i+1], > every key before; replaced, never changed in place
	heads  heads    // of items or seps; replaced together with seps

	cached     atomic.Pointer[leafRecords] // leaf: its cached records, or nil; only for published nodes
	cacheState atomic.Uint32               // leaf: whether ranges have read it; see leafUnread
	gets       atomic.Uint32               // leaf: records that were read from the engine one by one; see getsPerFill
}

// setSeps replaces the separators of an owned inner node.
func (n *node) setSeps(seps []string) { n.seps, n.heads = seps, separatorHeads(seps) }

func (n *node) leaf() bool { return n.kids == nil }

// width returns the number of direct entries.
func (n *node) width() int {
	if n.leaf() {
		return len(n.items)
	}
	return len(n.kids)
}

// size returns the number of items under the node; nil is an empty tree.
func (n *node) size() int {
	if n == nil {
		return 0
	}
	if n.leaf() {
		return len(n.items)
	}
	sum := 0
	for _, c := range n.counts {
		sum += int(c)
	}
	return sum
}

// find returns the index of the first item of a leaf whose key is at or after key.
func (n *node) find(key string) (i int, found bool) {
	lo, hi := n.heads.narrow(key)
	end := hi
	for lo < hi {
		m := int(uint(lo+hi) >> 1)
		if n.items[m].Key() < key {
			lo = m + 1
		} else {
			hi = m
		}
	}
	return lo, lo < end && n.items[lo].Key() == key
}

// kid returns the index of the child that holds key.
func (n *node) kid(key string) int {
	lo, hi := n.heads.narrow(key)
	for lo < hi {
		m := int(uint(lo+hi) >> 1)
		if n.seps[m] <= key {
			lo = m + 1
		} else {
			hi = m
		}
	}
	return lo
}

// get returns the item of a key, or nil.
func (n *node) get(key string) *Item {
	if leaf, i := n.locate(key); leaf != nil {
		return leaf.items[i]
	}
	return nil
}

// locate returns the leaf that has a key, and the index of its item. Without the key, the leaf is nil.
func (n *node) locate(key string) (leaf *node, i int) {
	if n == nil {
		return nil, 0
	}
	for !n.leaf() {
		n = n.kids[n.kid(key)]
	}
	i, ok := n.find(key)
	if !ok {
		return nil, 0
	}
	return n, i
}

// rank returns the number of items below key.
func (n *node) rank(key string) int {
	if n == nil {
		return 0
	}
	sum := 0
	for !n.leaf() {
		i := n.kid(key)
		for _, c := range n.counts[:i] {
			sum += int(c)
		}
		n = n.kids[i]
	}
	i, _ := n.find(key)
	return sum + i
}

// count returns the number of items in a span.
func (n *node) count(s span) int {
	switch s.kind {
	case spanOne:
		if n.get(s.lo) != nil {
			return 1
		}
	case spanRange:
		return n.rank(s.hi) - n.rank(s.lo)
	case spanFrom:
		return n.size() - n.rank(s.lo)
	}
	return 0
}

// tree is the writer's version of the index. Nodes that the current group created or copied carry its number
// in owner and are changed in place. All others are copied first, so published roots never change.
type tree struct {
	root     *node
	group    uint64
	keyBytes int64 // sum of the keys' lengths
	// leafCache is the cache to update when a leaf is replaced; nil if the old leaf stays in use.
	leafCache *leafCache
}

// mutable returns n if this group may change it, otherwise a copy that it may change.
func (t *tree) mutable(n *node) *node {
	if n.owner == t.group {
		return n
	}
	if n.leaf() {
		items := make([]*Item, len(n.items), leafCapacity(len(n.items)))
		copy(items, n.items)
		c := &node{owner: t.group, items: items, heads: n.heads.share()}
		c.cacheState.Store(n.cacheState.Load())
		if t.leafCache != nil {
			t.leafCache.invalidate(n)
		}
		return c
	}
	return &node{
		owner:  t.group,
		kids:   append(make([]*node, 0, len(n.kids)), n.kids...),
		counts: append(make([]int32, 0, len(n.counts)), n.counts...),
		seps:   n.seps,
		heads:  n.heads,
	}
}

// leafCapacity returns the capacity for a leaf of n items: some room for inserts, without allocating a full leaf.
func leafCapacity(n int) int { return min(leafMax+1, (n+9)&^7) }

// put inserts or replaces the item of a key. fill gets the old item, or nil, and returns the new one, whose
// key must equal key.
func (t *tree) put(key string, fill func(old *Item) *Item) {
	if t.root == nil {
		t.root = &node{owner: t.group}
	}
	t.root = t.mutable(t.root)
	_, right, sep := t.insert(t.root, key, fill, true)
	if right != nil {
		left := t.root
		t.root = &node{owner: t.group, kids: []*node{left, right}, counts: []int32{int32(left.size()), int32(right.size())}}
		t.root.setSeps([]string{sep})
	}
}

// insert inserts into an owned node. If the node had to be split, it returns the new right half and the
// separator between the halves. last means that the node is on the right edge of the tree.
func (t *tree) insert(n *node, key string, fill func(*Item) *Item, last bool) (added bool, right *node, sep string) {
	if n.leaf() {
		i, found := n.find(key)
		if found {
			n.items[i] = fill(n.items[i])
			return false, nil, ""
		}
		it := fill(nil)
		t.keyBytes += int64(len(it.Key()))
		n.items = insertAt(n.items, i, it)
		if len(n.items) > 1 && n.heads.hasPrefix(it.Key()) {
			n.heads.unshare(cap(n.items))
			n.heads.list = insertAt(n.heads.list, i, headOf(it.Key()[len(n.heads.prefix):]))
		} else {
			n.rebuildHeads()
		}
		if len(n.items) <= leafMax {
			return true, nil, ""
		}
		right = t.splitLeaf(n, last && i == len(n.items)-1)
		return true, right, right.items[0].Key()
	}
	i := n.kid(key)
	kid := t.mutable(n.kids[i])
	n.kids[i] = kid
	added, half, bound := t.insert(kid, key, fill, last && i == len(n.kids)-1)
	if added {
		n.counts[i]++
	}
	if half == nil {
		return added, nil, ""
	}
	moved := int32(half.size())
	n.counts[i] -= moved
	n.kids = insertAt(n.kids, i+1, half)
	n.counts = insertAt(n.counts, i+1, moved)
	n.setSeps(insertAt(append(make([]string, 0, len(n.seps)+1), n.seps...), i, bound))
	if len(n.kids) <= kidsMax {
		return added, nil, ""
	}
	right, sep = t.splitInner(n)
	return added, right, sep
}

// splitLeaf splits a leaf in half. If keys arrive in ascending order, it moves only the last item, so that
// leaves stay full.
func (t *tree) splitLeaf(n *node, rising bool) *node {
	at := len(n.items) / 2
	if rising {
		at = len(n.items) - 1
	}
	right := &node{owner: t.group, items: append(make([]*Item, 0, leafCapacity(len(n.items)-at)), n.items[at:]...)}
	clear(n.items[at:])
	n.items = n.items[:at]
	n.rebuildHeads()
	right.rebuildHeads()
	return right
}

func (t *tree) splitInner(n *node) (right *node, sep string) {
	at := len(n.kids) / 2
	right = &node{
		owner:  t.group,
		kids:   append([]*node(nil), n.kids[at:]...),
		counts: append([]int32(nil), n.counts[at:]...),
	}
	right.setSeps(append([]string(nil), n.seps[at:]...))
	sep = n.seps[at-1]
	clear(n.kids[at:])
	n.kids, n.counts = n.kids[:at], n.counts[:at]
	n.setSeps(append([]string(nil), n.seps[:at-1]...))
	return right, sep
}

func insertAt[T any](s []T, i int, v T) []T {
	var zero T
	s = append(s, zero)
	copy(s[i+1:], s[i:])
	s[i] = v
	return s
}

// treeBuilder builds a tree from sorted, distinct items.
type treeBuilder struct {
	leaf     *node
	level    []*node // all leaves
	firsts   []string
	keyBytes int64
}

func (b *treeBuilder) add(it *Item) {
	const fill = leafMax * 7 / 8 // room for some inserts before the first split
	if b.leaf == nil || len(b.leaf.items) == fill {
		b.endLeaf()
		b.leaf = &node{items: make([]*Item, 0, leafMax)}
		b.level = append(b.level, b.leaf)
		b.firsts = append(b.firsts, it.Key())
	}
	b.leaf.items = append(b.leaf.items, it)
	b.keyBytes += int64(len(it.Key()))
}

// addAll takes over the leaves of a builder with greater keys.
func (b *treeBuilder) addAll(next *treeBuilder) {
	if next.leaf == nil {
		return
	}
	b.endLeaf()
	b.leaf, b.keyBytes = next.leaf, b.keyBytes+next.keyBytes
	b.level, b.firsts = append(b.level, next.level...), append(b.firsts, next.firsts...)
}

func (b *treeBuilder) endLeaf() {
	if b.leaf != nil {
		b.leaf.rebuildHeads()
	}
}

// finish returns the tree. The builder must not be used again.
func (b *treeBuilder) finish() tree {
	b.endLeaf()
	level, firsts := b.level, b.firsts
	for len(level) > 1 {
		level, firsts = buildLevel(level, firsts)
	}
	t := tree{keyBytes: b.keyBytes}
	if len(level) == 1 {
		t.root = level[0]
	}
	return t
}

// buildLevel builds the next higher level of nodes.
func buildLevel(level []*node, firsts []string) (above []*node, aboveFirsts []string) {
	const fill = kidsMax * 7 / 8
	for len(level) > 0 {
		k := min(fill, len(level))
		n := &node{
			kids:   append([]*node(nil), level[:k]...),
			counts: make([]int32, k),
		}
		n.setSeps(append([]string(nil), firsts[1:k]...))
		for i, kid := range n.kids {
			n.counts[i] = int32(kid.size())
		}
		above = append(above, n)
		aboveFirsts = append(aboveFirsts, firsts[0])
		level, firsts = level[k:], firsts[k:]
	}
	return above, aboveFirsts
}

// verify checks the structure of the whole tree. Only tests call it.
func (t *tree) verify() {
	var keys []string
	var walk func(n *node, depth int) int
	walk = func(n *node, depth int) int {
		invariant.Check(depth < maxHeight, "the tree is not higher than its bound")
		invariant.Check(n.width() > 0, "no node is empty")
		if n.leaf() {
			invariant.Check(len(n.items) <= leafMax, "a leaf holds at most its maximum")
			invariant.Check(len(n.heads.list) == len(n.items), "a leaf has a head for each item")
			for i, it := range n.items {
				key := it.Key()
				invariant.Check(n.heads.hasPrefix(key) && n.heads.list[i] == headOf(key[len(n.heads.prefix):]),
					"a head is the start of its key")
				keys = append(keys, it.Key())
			}
			return len(n.items)
		}
		invariant.Check(len(n.kids) <= kidsMax && len(n.counts) == len(n.kids) && len(n.seps) == len(n.kids)-1 &&
			len(n.heads.list) == len(n.seps),
			"an inner node's parts agree")
		sum := 0
		for i, kid := range n.kids {
			from := len(keys)
			got := walk(kid, depth+1)
			invariant.Check(got == int(n.counts[i]), "a count is the number of items below")
			invariant.Check(i == 0 || keys[from] >= n.seps[i-1], "a bound is not above the keys it bounds")
			invariant.Check(i == len(n.seps) || keys[len(keys)-1] < n.seps[i], "a bound is above the keys before it")
			sum += got
		}
		return sum
	}
	if t.root != nil {
		walk(t.root, 0)
	}
	invariant.Check(sort.StringsAreSorted(keys), "keys are in order")
}
