package mvcc

const (
	// maxStrays is the number of puts into a leaf after which its items are regrouped (count).
	maxStrays = 16
	// minRegroupKeyBytes is the size of all keys from which leaves are regrouped. A smaller index stays in the processor's caches.
	minRegroupKeyBytes = 4 << 20
)

// countStray counts a put into an owned leaf, and regroups the leaf when it has had enough of them.
//
// Items lie in memory in the order in which they were written. Go's collector visits them in the order of their keys, with a cache
// miss for each. Copies that are allocated one after the other lie together.
func (t *tree) countStray(leaf *node) {
	if t.keyBytes < minRegroupKeyBytes {
		return
	}
	if leaf.strays++; leaf.strays < maxStrays {
		return
	}
	leaf.strays = 0
	for i, it := range leaf.items {
		if it.slot.Load() == 0 { // otherwise its event points to it
			leaf.items[i] = it.clone()
		}
	}
}
