package mvcc

import (
	"bytes"
	"sync/atomic"

	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// recentReadSlots is the maximum number of records in recentReads. It should cover the updates that are in flight
	// at once; together with maxRecentReadBytes it bounds the cache to 16 MiB.
	recentReadSlots = 256
	// maxRecentReadBytes is the size of the largest record that it holds (bytes).
	maxRecentReadBytes = 64 << 10
)

// recentReads caches the records that CurrentValue has read from the engine, until their keys change. An update needs
// the version that it replaces up to three times: when it is proposed, when it is applied, and for watchers. It is safe
// for concurrent use.
type recentReads [recentReadSlots]atomic.Pointer[recentRead]

type recentRead struct {
	at     Pos
	record []byte
}

func (r *recentReads) slot(at Pos) *atomic.Pointer[recentRead] {
	return &r[(uint64(at.Rev)+uint64(at.Sub))%recentReadSlots]
}

// take removes the record at a position and returns it, or nil.
func (r *recentReads) take(at Pos) []byte {
	slot := r.slot(at)
	read := slot.Load()
	if read == nil || read.at != at {
		return nil
	}
	slot.CompareAndSwap(read, nil)
	return read.record
}

// CurrentValue returns the value of a live key and the revision of its last change, including the command's own
// changes. The caller must not change the value. If the key is changed soon, watchers get this value as the previous
// one without another read.
func (t *Tx) CurrentValue(key []byte) (value []byte, mod Rev, ok bool, err error) {
	return t.w.s.currentValue(t.w.tree.root, key)
}

// CurrentValue is like Tx.CurrentValue. It caches the record, so a transaction that soon needs the same version does
// not read it again.
func (v *View) CurrentValue(key []byte) (value []byte, mod Rev, ok bool, err error) {
	return v.s.currentValue(v.p.root, key)
}

func (s *Store) currentValue(root *node, key []byte) (value []byte, mod Rev, ok bool, err error) {
	it := root.get(unsafeString(key))
	if it == nil {
		return nil, 0, false, nil
	}
	kv, err := s.rememberedRecord(it)
	if err != nil {
		return nil, 0, false, err
	}
	r, ok := decodeRecord(kv)
	if !ok {
		return nil, 0, false, &storage.DamagedError{
			Table: "records", Key: bytes.Clone(key), Reason: "the record cannot be read",
		}
	}
	return r.value, it.Mod, true, nil
}

// rememberedRecord is like itemRecord, but uses and fills recentReads.
func (s *Store) rememberedRecord(it *Item) ([]byte, error) {
	slot := s.recentReads.slot(it.Pos())
	if read := slot.Load(); read != nil && read.at == it.Pos() {
		return read.record, nil
	}
	if e := s.slots.get(it); e != nil {
		return e.KV, nil
	}
	kv, err := s.itemRecord(it)
	if err == nil && len(kv) <= maxRecentReadBytes {
		slot.Store(&recentRead{it.Pos(), kv})
	}
	return kv, err
}
