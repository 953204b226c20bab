package mvcc

import (
	"bytes"
	"fmt"
	"runtime"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/storage"
)

// maxItersBeforeSeek is the number of rows that are stepped over before a seek is cheaper.
const maxItersBeforeSeek = 4

// The index is loaded by up to maxLoaders goroutines, each of which reads at least minLoaderBytes of the files.
const (
	maxLoaders     = 8
	minLoaderBytes = 2 << 20
)

// sumCombiner returns the tables that all stores of a process share. They are computed when a store first needs them.
var sumCombiner = sync.OnceValue(storage.NewSumCombiner)

// Open loads the index of live keys with one scan over the records, and the revisions from the engine's meta
// table.
func Open(e *storage.Engine, o Options) (*Store, error) {
	s := &Store{engine: e, opts: o.withDefaults(), evictedFrame: new([]byte), combiner: sumCombiner}
	p := &published{rev: FirstRev, compact: NeverCompacted, changed: make(chan struct{})}
	finished, removed := NeverCompacted, int64(0)
	for _, m := range []struct {
		name string
		rev  *Rev
	}{{storage.MetaRevision, &p.rev}, {storage.MetaCompact, &p.compact}, {storage.MetaCompacted, &finished}} {
		v, ok, err := e.MetaInt(m.name)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", m.name, err)
		}
		if ok {
			*m.rev = Rev(v)
		}
	}
	for name, n := range map[string]*int64{storage.MetaWritten: &p.written, storage.MetaRemoved: &removed} {
		v, _, err := e.MetaInt(name)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		*n = v
	}
	index := o.Index
	if s.opts.Index = nil; index == nil {
		var err error
		if index, err = loadIndex(e); err != nil {
			return nil, fmt.Errorf("load index: %w", err)
		}
	}
	t := index.tree.finish()
	p.root, p.keyBytes = t.root, t.keyBytes
	p.hist.floor = p.rev
	s.pub.Store(p)
	s.gen.Store(newGeneration(nil))
	history, err := archive.Open(e, o.Archive, int64(p.compact))
	if err != nil {
		return nil, err
	}
	s.gc.init(history, finished, removed)
	s.leafCache.max = s.opts.LeafCacheBytes
	return s, nil
}

// loadIndex builds the index with one scan over the records. It copies no values and reads no large ones.
func loadIndex(e *storage.Engine) (*IndexBuilder, error) {
	bounds, err := e.SplitRecords(min(runtime.GOMAXPROCS(0), maxLoaders), minLoaderBytes)
	if err != nil {
		return nil, err
	}
	return loadRanges(e, bounds)
}

// loadRanges scans the ranges between bounds concurrently.
func loadRanges(e *storage.Engine, bounds [][]byte) (*IndexBuilder, error) {
	parts := make([]*IndexBuilder, len(bounds)-1)
	var group errgroup.Group
	for i := range parts {
		group.Go(func() (err error) {
			parts[i], err = loadRange(e, bounds[i], bounds[i+1])
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	for _, next := range parts[1:] {
		parts[0].tree.addAll(&next.tree)
	}
	return parts[0], nil
}

func loadRange(e *storage.Engine, lower, upper []byte) (b *IndexBuilder, err error) {
	it, err := e.Iter(lower, upper)
	if err != nil {
		return nil, err
	}
	defer func() {
		if cerr := it.Close(); err == nil {
			err = cerr
		}
	}()
	b = new(IndexBuilder)
	for it.First(); it.Valid(); {
		if err := b.Add(it.Key(), it.Value()); err != nil {
			return nil, err
		}
		skipVersions(it, b.shared)
		b.shared = b.shared[:0]
	}
	return b, it.Error()
}

// decodeItem returns the item of a record's row, or nil for a tombstone. shared is the part of the row's key
// that all versions of the user's key share.
func decodeItem(key, val []byte) (it *Item, shared []byte, err error) {
	shared, rev, sub, ok := storage.SplitRecordKey(key)
	if !ok {
		return nil, nil, &storage.DamagedError{Table: "records", Key: bytes.Clone(key), Reason: "the key has no position"}
	}
	if len(val) == 0 {
		return nil, shared, nil
	}
	r, ok := decodeRecord(storage.RecordHead(val))
	if !ok || r.mod != Rev(rev) {
		return nil, nil, &storage.DamagedError{Table: "records", Key: bytes.Clone(key), Reason: "the record cannot be read"}
	}
	it = storedItem(r, sub)
	if storage.IsReference(val) {
		it.setLarge()
	} else {
		it.setLength(len(val))
	}
	return it, shared, nil
}

// skipVersions moves the iterator past all versions of the key with the given shared part. It may change the
// last byte of shared.
func skipVersions(it *storage.Iter, shared []byte) {
	for range maxItersBeforeSeek {
		if !it.Next() || !bytes.HasPrefix(it.Key(), shared) {
			return
		}
	}
	it.SeekGE(versionsEnd(shared))
}

// versionsEnd turns a key's shared part into the upper bound of its versions, in place.
func versionsEnd(shared []byte) []byte {
	shared[len(shared)-1]++
	return shared
}
