package mvcc

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/storage"
)

// Options bounds the ring of recent events and the cache of encoded records; zero means the default.
type Options struct {
	HistoryBytes   int64
	HistoryEvents  int
	LeafCacheBytes int64
	// LargeRecordBytes is the size from which a record is stored apart from its key; see SeparateLargeRecords.
	LargeRecordBytes int
	// HashCompactions makes the store compute the hash of every compaction when it has finished, regardless
	// of the number of keys.
	HashCompactions bool
	// Archive determines what is kept of the changes that compactions remove. By default that is nothing.
	Archive archive.Policy
	// Index is the index of everything in the engine, if it was built while that was loaded; nil makes Open read all records.
	Index *IndexBuilder
}

func (o Options) withDefaults() Options {
	if o.HistoryBytes <= 0 {
		o.HistoryBytes = DefaultHistoryBytes
	}
	if o.HistoryEvents <= 0 {
		o.HistoryEvents = DefaultHistoryEvents
	}
	if o.LeafCacheBytes <= 0 {
		o.LeafCacheBytes = DefaultLeafCacheBytes
	}
	return o
}

// published is a state of the store as readers see it. It is immutable and becomes visible atomically.
type published struct {
	root      *node
	keyBytes  int64
	rev       Rev
	compact   Rev
	written   int64 // bytes of all versions ever written
	hist      history
	changes   int64         // changes published since the store was opened
	changed   chan struct{} // closed by the next Publish
	scheduled []compaction  // requested compactions, possibly already executed; replaced, never changed in place
}

// Store is the multi-version store.
type Store struct {
	engine *storage.Engine
	opts   Options

	pub atomic.Pointer[published]
	gen atomic.Pointer[generation]

	writing   sync.Mutex // held from Begin to Publish, and by TrimHistory
	writer    Writer     // reused for each group
	largeFrom int        // size from which the writer stores a record as a large one (bytes); 0 for never
	gc        collector
	hashes    hashes
	combiner  func() *storage.SumCombiner // created at first use

	chunks     sync.Pool // of *chunk
	leafCache  leafCache
	oldIndexes oldIndexes

	recentReads recentReads
	slots       eventSlots

	// prevBytes is the memory of the ring's frames that include previous records, in bytes.
	prevBytes atomic.Int64
	// evictedFrame is stored in frameWithPrev of evicted events, so that their frames are no longer counted for the ring.
	evictedFrame *[]byte
}

// Changed returns a channel that is closed by the next Publish that changes the revision or the compact
// revision. Callers must take the channel before they read the state.
func (s *Store) Changed() <-chan struct{} { return s.pub.Load().changed }

// Stats are statistics of the store.
type Stats struct {
	Keys, IndexBytes            int64 // live keys, and the estimated memory of the index
	HistoryEvents, HistoryBytes int64 // the ring
	Rev, CompactRev, GCRev      Rev
	// Bytes is the size of all stored versions, as the quota counts it. It depends only on the commands and
	// GC, not on how the engine stores the data.
	Bytes int64
	// ArchiveBytes is the size of the archive, which is no part of Bytes.
	ArchiveBytes int64
}

// Stats returns the statistics of the published state.
func (s *Store) Stats() Stats {
	p := s.pub.Load()
	keys := int64(p.root.size())
	return Stats{
		Keys: keys, IndexBytes: keys*itemBytes + p.keyBytes,
		HistoryEvents: int64(p.hist.events), HistoryBytes: p.hist.bytes + s.prevBytes.Load(),
		Rev: p.rev, CompactRev: p.compact, GCRev: Rev(s.gc.finishedRev.Load()),
		Bytes: s.Bytes(), ArchiveBytes: s.gc.archive.Bytes(),
	}
}

// Bytes returns the size of all stored versions; see Stats. It is cheap enough to be called for every put.
func (s *Store) Bytes() int64 { return max(s.pub.Load().written-s.gc.removedBytes.Load(), 0) }

// SlowReads returns the number of slow reads from the disk; see storage.Engine.
func (s *Store) SlowReads() int64 { return s.engine.SlowReads() }

// Leased yields the published live keys that have a lease, in key order.
func (s *Store) Leased(yield func(key string, lease int64) bool) {
	var c cursor
	for c.seek(s.pub.Load().root, ""); c.item() != nil; c.next() {
		if it := c.item(); it.Lease != 0 && !yield(it.Key(), it.Lease) {
			return
		}
	}
}

// itemRecord returns the newest record of an item, from memory or from the engine. The caller must not change it.
func (s *Store) itemRecord(it *Item) ([]byte, error) {
	if e := s.slots.get(it); e != nil {
		return e.KV, nil
	}
	kv, ok, err := s.readVersion(it.Key(), it.Pos(), it.large(), 0)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, missingRecordError(it.Key())
	}
	return kv, nil
}

// readRecord reads the record at a position from the engine and puts pad free bytes in front of it. ok is false
// for a tombstone, whose record is empty.
func (s *Store) readRecord(key string, at Pos, pad int) (buf []byte, ok bool, err error) {
	var space [128]byte
	k := storage.AppendRecordKey(space[:0], key, int64(at.Rev), at.Sub)
	buf, ok, err = s.engine.GetPadded(k, pad)
	if err != nil {
		return nil, false, fmt.Errorf("read record: %w", err)
	}
	if ok && storage.IsReference(buf[pad:]) {
		return s.readLarge(at, pad)
	}
	return buf, ok && len(buf) > pad, nil
}

// missingRecordError returns the error for an item whose record is not in the engine.
func missingRecordError(key string) error {
	return &storage.DamagedError{Table: "records", Key: []byte(key), Reason: "the index names a record that is not there"}
}
