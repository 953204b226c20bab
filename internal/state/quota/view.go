package quota

import (
	"iter"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
)

// entry is one quota of a Table.
type entry struct {
	subject   Subject
	working   Quota // only for the apply goroutine, like dirty
	dirty     bool
	published atomic.Pointer[Quota]
}

// View is a set of quotas. The set never changes; the limits and the use of each quota are the latest published ones.
type View struct {
	entries  []*entry // sorted by subject
	prefixes []*entry // the beginning of entries
	parents  []int    // for each of prefixes, the longest other one that it begins with, or -1
}

func newView(entries []*entry) *View {
	v := &View{entries: entries}
	v.prefixes = entries[:sort.Search(len(entries), func(i int) bool { return entries[i].subject.User != "" })]
	for i, e := range v.prefixes {
		v.parents = append(v.parents, v.ancestor(i-1, e.subject.Prefix))
	}
	return v
}

// ancestor walks from prefix i up through its ancestors, and returns the index of the first one that key begins with,
// or -1.
func (v *View) ancestor(i int, key string) int {
	for i >= 0 && !strings.HasPrefix(key, v.prefixes[i].subject.Prefix) {
		i = v.parents[i]
	}
	return i
}

// longest returns the index of the longest prefix of key, or -1. Every string that sorts between a prefix and the key
// also begins with that prefix, so it is enough to search the ancestors of the key's predecessor.
func (v *View) longest(key string) int {
	after := sort.Search(len(v.prefixes), func(i int) bool { return v.prefixes[i].subject.Prefix > key })
	return v.ancestor(after-1, key)
}

func (v *View) find(s Subject) (i int, found bool) {
	return slices.BinarySearchFunc(v.entries, s, func(e *entry, s Subject) int { return e.subject.compare(s) })
}

// Len returns the number of quotas.
func (v *View) Len() int { return len(v.entries) }

// Get returns the quota of a subject, or nil. The caller must not change it.
func (v *View) Get(s Subject) *Quota {
	if i, found := v.find(s); found {
		return v.entries[i].published.Load()
	}
	return nil
}

// Covering yields the quotas of a key's prefixes, the longest first. The caller must not change them.
func (v *View) Covering(key []byte) iter.Seq[*Quota] {
	return func(yield func(*Quota) bool) {
		for i := v.longest(string(key)); i >= 0; i = v.parents[i] {
			if !yield(v.prefixes[i].published.Load()) {
				return
			}
		}
	}
}

// List returns the quotas of prefixes in their order, and then those of users.
func (v *View) List() []Quota {
	list := make([]Quota, len(v.entries))
	for i, e := range v.entries {
		list[i] = *e.published.Load()
	}
	return list
}

// Counting reports whether any prefix is not counted yet.
func (v *View) Counting() bool {
	return slices.ContainsFunc(v.prefixes, func(e *entry) bool { return e.published.Load().Counting() })
}
