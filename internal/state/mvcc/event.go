package mvcc

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/storage"
)

// Protobuf tags of the fields around a record.
const (
	tagEvents    = 11<<3 | 2 // WatchResponse.events
	tagEventType = 1<<3 | 0  // Event.type
	tagEventKV   = 2<<3 | 2  // Event.kv; RangeResponse.kvs has the same tag
	tagEventPrev = 3<<3 | 2  // Event.prev_kv
	typeDelete   = 1
)

// eventOverhead is the memory that an event needs in addition to its frame and key, in bytes: the struct, its item, its
// slot in the ring and allocation overhead.
const eventOverhead = 256

// Event is one change of a key. History, watchers and the index share it; the index uses it as a cache of the
// newest record. Its exported fields never change.
type Event struct {
	Pos    Pos
	Delete bool
	Key    string
	KV     []byte // encoded mvccpb.KeyValue, the end of frame; for a delete, only key and mod_revision are set
	Prev   Pos    // position of the version it replaced; zero if the key did not exist
	Time   int64  // of the write, as in a Row

	frame  []byte // the encoded field "events" without the previous record
	prevKV []byte // record before this revision, if it was in memory when the event was created

	// frameWithPrev is the encoded field "events" with the previous record, created at first use.
	frameWithPrev atomic.Pointer[[]byte]
	// item is the index entry that leads to this event. Eviction clears that link. Only the writer reads
	// item.
	item *Item
	// addedToRing is set if the event was added to the ring, which counts its bytes.
	addedToRing bool
	// prevLarge is set if the record at Prev is known to be a large one.
	prevLarge bool
}

// Create reports whether the event is a put that created its key.
func (e *Event) Create() bool { return !e.Delete && e.Prev == Pos{} }

// delta returns by how much the event changes the number of live keys.
func (e *Event) delta() int64 {
	switch {
	case e.Delete:
		return -1
	case e.Create():
		return 1
	}
	return 0
}

// sum returns the checksum of the record as etcd stores it. etcd's tombstone holds only the key, and the
// record of a delete begins with the same bytes.
func (e *Event) sum() (s storage.Sum) {
	kv := e.KV
	if e.Delete {
		kv = kv[:bytesLen(len(e.Key))]
	}
	s.Write(kv)
	return s
}

// size returns the number of bytes that the event counts for in the ring.
func (e *Event) size() int64 { return int64(len(e.frame)+len(e.Key)) + eventOverhead }

// rangeFrame returns the record as a field "kvs" of a RangeResponse, which is the end of the event's own
// encoding.
func (e *Event) rangeFrame() []byte {
	return e.frame[len(e.frame)-len(e.KV)-varintLen(uint64(len(e.KV)))-1:]
}

// newFrame allocates a field "events" and encodes it up to the start of the record.
func newFrame(kvLen int, del bool) []byte {
	body := 1 + varintLen(uint64(kvLen)) + kvLen
	if del {
		body += 2
	}
	f := make([]byte, 0, 1+varintLen(uint64(body))+body)
	f = binary.AppendUvarint(append(f, tagEvents), uint64(body))
	if del {
		f = append(f, tagEventType, typeDelete)
	}
	return binary.AppendUvarint(append(f, tagEventKV), uint64(kvLen))
}

// newPut creates the event of a put.
func newPut(it *Item, value []byte, prev Pos) *Event {
	n := recordLen(len(it.Key()), len(value), it.Create, it.Mod, it.Version, it.Lease)
	f := newFrame(n, false)
	f = appendRecord(f, it.Key(), value, it.Create, it.Mod, it.Version, it.Lease)
	return &Event{Pos: it.Pos(), Key: it.Key(), KV: f[len(f)-n:], Prev: prev, frame: f}
}

// newDelete creates the event of a delete.
func newDelete(key string, at, prev Pos) *Event {
	n := recordLen(len(key), 0, 0, at.Rev, 0, 0)
	f := newFrame(n, true)
	f = appendRecord(f, key, nil, 0, at.Rev, 0, 0)
	return &Event{Pos: at, Delete: true, Key: key, KV: f[len(f)-n:], Prev: prev, frame: f}
}

// newStoredPut creates the event of a put from its stored record.
func newStoredPut(key string, kv []byte, at, prev Pos) *Event {
	f := append(newFrame(len(kv), false), kv...)
	return &Event{Pos: at, Key: key, KV: f[len(f)-len(kv):], Prev: prev, frame: f}
}

// encodeWithPrev encodes the event with its previous record.
func (e *Event) encodeWithPrev(prev []byte) []byte {
	body := 1 + varintLen(uint64(len(e.KV))) + len(e.KV) + 1 + varintLen(uint64(len(prev))) + len(prev)
	if e.Delete {
		body += 2
	}
	f := make([]byte, 0, 1+varintLen(uint64(body))+body)
	f = binary.AppendUvarint(append(f, tagEvents), uint64(body))
	if e.Delete {
		f = append(f, tagEventType, typeDelete)
	}
	f = append(f, e.rangeFrame()...)
	f = binary.AppendUvarint(append(f, tagEventPrev), uint64(len(prev)))
	f = append(f, prev...)
	invariant.Check(len(f) == cap(f), "an event's frame has the computed length")
	return f
}
