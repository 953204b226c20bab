package mvcc

import (
	"sync/atomic"
	"unsafe"
)

// Item is the metadata of a live key in the index. It is immutable except for slot and record.
//
// The key follows the struct in the same allocation, so an Item must never be copied. It must not contain pointers
// either: Go's garbage collector then marks the items in each cycle without having to scan them.
type Item struct {
	Create, Mod Rev
	Version     int64
	Lease       int64
	Sub         int32
	keyLen      uint32
	// slot locates the item's event while that is in the ring, and is 0 afterwards; see eventSlots.
	slot atomic.Uint32
	// record holds the length of the record, or 0 while that is unknown. largeBit is set if the record is known to be
	// large.
	record atomic.Uint32
}

// newItem returns an item with a copy of a key, for the version at a position.
func newItem(key string, at Pos) *Item {
	const word = 8
	words := make([]uint64, (int(unsafe.Sizeof(Item{}))+len(key)+word-1)/word)
	it := (*Item)(unsafe.Pointer(unsafe.SliceData(words)))
	it.Mod, it.Sub, it.keyLen = at.Rev, at.Sub, uint32(len(key))
	copy(it.keyBytes(), key)
	return it
}

// storedItem returns the item of a record that was read from the engine.
func storedItem(r record, sub int32) *Item {
	it := newItem(unsafeString(r.key), Pos{r.mod, sub})
	it.Create, it.Version, it.Lease = r.create, r.version, r.lease
	return it
}

func (it *Item) keyBytes() []byte {
	if it.keyLen == 0 {
		return nil // a pointer must not point past its allocation
	}
	return unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(it), unsafe.Sizeof(*it))), it.keyLen)
}

// Key returns the key. The string shares the item's memory and keeps it alive.
func (it *Item) Key() string { return unsafeString(it.keyBytes()) }

const largeBit = 1 << 31

func (it *Item) large() bool     { return it.record.Load()&largeBit != 0 }
func (it *Item) setLarge()       { it.record.Or(largeBit) }
func (it *Item) length() int     { return int(it.record.Load() &^ largeBit) }
func (it *Item) setLength(n int) { it.record.Or(uint32(n)) }

// Pos is the position of the item's newest version.
func (it *Item) Pos() Pos { return Pos{it.Mod, it.Sub} }

// itemBytes estimates the memory of an item and its slot in the tree, without the key, in bytes.
const itemBytes = int64(unsafe.Sizeof(Item{})) + 12

// unsafeString returns a string that shares the memory of b. It avoids a copy for lookups: the index compares keys
// as strings and does not keep the argument of a lookup. b must not change while the string is in use.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
