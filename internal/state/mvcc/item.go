package mvcc

import (
	"sync/atomic"
	"unsafe"
)

// Item is the metadata of a live key in the index. It is immutable except for the pointer to its event, and a length that is learned later.
type Item struct {
	Key         string
	Create, Mod Rev
	Version     int64
	Lease       int64
	// event points to the event that holds the newest record while it is in the ring, and is nil afterwards.
	// The writer sets it before the item becomes visible and clears it on eviction; readers load it once and
	// use the event that they got.
	event atomic.Pointer[Event]
	Sub   int32
	// record has the length of the record, or 0 while that is not known, and largeBit if the record is known to be a large one.
	record atomic.Uint32
}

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
