package mvcc

// heads makes the search in a node cache-friendly. Keys are spread over memory, so a plain binary search
// causes a cache miss at each step. A head is the four bytes of a key after the prefix that all keys of the
// node share. The heads of a node are one short array, and after searching it usually one full key is left to
// compare.
type heads struct {
	prefix string   // shared by all keys; not always the longest common prefix
	list   []uint32 // in the order of the keys
	shared bool     // with a node that readers may use: the list is copied before it is changed
}

// share returns the heads for a copy of a leaf. The list is not copied yet, because most copies only replace
// the item of an existing key.
func (h *heads) share() heads { return heads{prefix: h.prefix, list: h.list, shared: true} }

// unshare makes the list private to this node, with a capacity of room if it has to be copied.
func (h *heads) unshare(room int) {
	if h.shared {
		h.list = append(make([]uint32, 0, room), h.list...)
		h.shared = false
	}
}

// headOf returns the first four bytes of s as a big-endian number, padded with zeroes, so that a smaller
// string never has a larger head.
func headOf(s string) uint32 {
	if len(s) >= 4 {
		return uint32(s[0])<<24 | uint32(s[1])<<16 | uint32(s[2])<<8 | uint32(s[3])
	}
	var h uint32
	for i := range len(s) {
		h |= uint32(s[i]) << (24 - 8*i)
	}
	return h
}

// narrow returns the range of keys that may be equal to key: all keys before lo are smaller, all from hi on
// are larger.
func (h *heads) narrow(key string) (lo, hi int) {
	n := len(h.prefix)
	if len(key) < n || key[:n] != h.prefix {
		if key < h.prefix {
			return 0, 0
		}
		return len(h.list), len(h.list)
	}
	want := headOf(key[n:])
	lo, hi = 0, len(h.list)
	for lo < hi {
		m := int(uint(lo+hi) >> 1)
		if h.list[m] < want {
			lo = m + 1
		} else {
			hi = m
		}
	}
	for hi = lo; hi < len(h.list) && h.list[hi] == want; hi++ {
	}
	return lo, hi
}

// hasPrefix reports whether key shares the prefix.
func (h *heads) hasPrefix(key string) bool {
	return len(key) >= len(h.prefix) && key[:len(h.prefix)] == h.prefix
}

func sharedPrefix(a, b string) string {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return a[:i]
		}
	}
	return a[:n]
}

// rebuildHeads computes a leaf's heads again. The prefix shared by the first and the last key is shared by all.
func (n *node) rebuildHeads() {
	if len(n.items) == 0 {
		n.heads = heads{}
		return
	}
	n.heads.prefix = sharedPrefix(n.items[0].Key(), n.items[len(n.items)-1].Key())
	if n.heads.shared || cap(n.heads.list) < len(n.items) || cap(n.heads.list) > leafMax+1 {
		n.heads.list, n.heads.shared = make([]uint32, 0, cap(n.items)), false
	}
	list := n.heads.list[:0]
	for _, it := range n.items {
		list = append(list, headOf(it.Key()[len(n.heads.prefix):]))
	}
	n.heads.list = list
}

// separatorHeads returns the heads of an inner node's separators.
func separatorHeads(seps []string) heads {
	if len(seps) == 0 {
		return heads{}
	}
	h := heads{prefix: sharedPrefix(seps[0], seps[len(seps)-1]), list: make([]uint32, len(seps))}
	for i, s := range seps {
		h.list[i] = headOf(s[len(h.prefix):])
	}
	return h
}
