package mvcc

import "sync/atomic"

const (
	// minEventSlots is the first size of the table. All sizes are powers of two.
	minEventSlots = 1 << 10
	// slotInUse is set in Item.slot beside the number of the slot.
	slotInUse = 1 << 31
)

// eventSlots maps an item to its event, so that the item needs no pointer. Events occupy the slots of a circular table
// in the order of the ring, and free them in the same order. Only one goroutine at a time may add and remove; any may
// call get.
type eventSlots struct {
	table       atomic.Pointer[[]atomic.Pointer[Event]]
	oldest, end uint32 // the numbers of the slots in use, which wrap around
}

func slotAt(table []atomic.Pointer[Event], number uint32) *atomic.Pointer[Event] {
	return &table[number&uint32(len(table)-1)]
}

// get returns the event with an item's record, or nil if it is no longer in memory.
func (s *eventSlots) get(it *Item) *Event {
	slot := it.slot.Load()
	if slot == 0 {
		return nil
	}
	// A later event may have reused the slot meanwhile.
	if e := slotAt(*s.table.Load(), slot).Load(); e != nil && e.Pos == it.Pos() {
		return e
	}
	return nil
}

// add links the event of a put to its item. It must be called before the item becomes visible to readers.
func (s *eventSlots) add(e *Event, it *Item) {
	table := s.table.Load()
	if table == nil || int(s.end-s.oldest) == len(*table) {
		table = s.grow(table)
	}
	slotAt(*table, s.end).Store(e)
	it.slot.Store(s.end | slotInUse)
	e.item = it
	s.end++
}

// grow replaces a full table with one of twice its size.
func (s *eventSlots) grow(full *[]atomic.Pointer[Event]) *[]atomic.Pointer[Event] {
	table := make([]atomic.Pointer[Event], max(minEventSlots, 2*(s.end-s.oldest)))
	for n := s.oldest; n != s.end; n++ {
		slotAt(table, n).Store(slotAt(*full, n).Load())
	}
	s.table.Store(&table)
	return &table
}

// removeOldest unlinks the event that was added first.
func (s *eventSlots) removeOldest() *Event {
	e := slotAt(*s.table.Load(), s.oldest).Swap(nil)
	e.item.slot.Store(0)
	e.item = nil
	s.oldest++
	return e
}
