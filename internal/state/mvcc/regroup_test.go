package mvcc

import (
	"fmt"
	"strings"
	"testing"
)

// describeItem returns all that an item says.
func describeItem(it *Item) string {
	return fmt.Sprint(it.Key(), it.Create, it.Pos(), it.Version, it.Lease, it.length(), it.large(), it.slot.Load())
}

func TestRegroupingCopiesItemsWithoutEvents(t *testing.T) {
	const keys = leafMax / 2
	var tr tree
	var written []*Item
	for i := range keys {
		it := newItem(fmt.Sprintf("%02d%s", i, strings.Repeat("x", minRegroupKeyBytes/keys)), Pos{Rev(100 + i), int32(i)})
		it.Create, it.Version, it.Lease = Rev(i), int64(200+i), int64(300+i)
		it.setLength(400 + i)
		if i%2 == 0 {
			it.setLarge()
		}
		if i%3 == 0 {
			it.slot.Store(slotInUse | uint32(i))
		}
		tr.put(it.Key(), func(*Item) *Item { return it })
		written = append(written, it)
	}
	published := tr.root
	for range maxStrays {
		tr.group++
		tr.put(written[0].Key(), func(old *Item) *Item { return old })
	}
	tr.verify()
	for i, it := range written {
		now, hasEvent := tr.root.get(it.Key()), it.slot.Load() != 0
		if describeItem(now) != describeItem(it) {
			t.Errorf("item %d has changed", i)
		}
		if kept := now == it; kept != hasEvent {
			t.Errorf("item %d: kept in place: %v, has an event: %v", i, kept, hasEvent)
		}
		if published.get(it.Key()) != it {
			t.Errorf("item %d was replaced in a tree that readers use", i)
		}
	}
}
