package mvcc

import (
	"math"
	"reflect"
	"runtime"
	"strings"
	"testing"
)

// The collector does not look into an item, so it would free what a pointer in it points to.
func TestItemHasNoPointers(t *testing.T) {
	var check func(name string, of reflect.Type)
	check = func(name string, of reflect.Type) {
		if of.Kind() == reflect.Struct {
			for field := range of.Fields() {
				check(name+"."+field.Name, field.Type)
			}
		} else if of.Kind() > reflect.Uint64 {
			t.Errorf("%s is a %v", name, of.Kind())
		}
	}
	check("Item", reflect.TypeFor[Item]())
}

func TestKeyOutlivesItsItem(t *testing.T) {
	var keys []string
	for n := range 600 {
		keys = append(keys, newItem(strings.Repeat("k", n), Pos{}).Key())
	}
	runtime.GC()
	for n := range keys {
		newItem(strings.Repeat("x", n), Pos{})
	}
	for n, key := range keys {
		if key != strings.Repeat("k", n) {
			t.Fatalf("the key of %d bytes is %q", n, key)
		}
	}
}

func TestEventSlotsGrowAndWrapAround(t *testing.T) {
	for _, first := range []uint32{0, slotInUse - 100, math.MaxUint32 - 100} {
		slots := eventSlots{oldest: first, end: first}
		var items []*Item
		removed := 0
		for n := range 6 * minEventSlots {
			it := newItem("k", Pos{Rev: Rev(n + 2)})
			slots.add(newPut(it, nil, Pos{}), it)
			if items = append(items, it); n%2 == 1 {
				slots.removeOldest()
				removed++
			}
		}
		for n, it := range items {
			if e := slots.get(it); (e == nil) != (n < removed) || e != nil && e.Pos != it.Pos() {
				t.Fatalf("from slot %d: item %d of which %d are removed has the event %+v", first, n, removed, e)
			}
		}
	}
}

// A reader may load an item's slot, and look into it after it has passed to another event.
func TestReusedSlotYieldsNoEvent(t *testing.T) {
	var slots eventSlots
	old := newItem("old", Pos{Rev: 2})
	slots.add(newPut(old, nil, Pos{}), old)
	seen := old.slot.Load()
	for n := range minEventSlots {
		slots.removeOldest()
		it := newItem("new", Pos{Rev: Rev(n + 3)})
		slots.add(newPut(it, nil, Pos{}), it)
	}
	old.slot.Store(seen)
	if e := slots.get(old); e != nil {
		t.Errorf("the item has the event of %q", e.Key)
	}
}
