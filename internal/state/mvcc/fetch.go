package mvcc

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/keelson-db/keelson/internal/storage"
)

// maxSingleReads is the number of records up to which single reads are cheaper than opening an iterator.
const maxSingleReads = 3

// fetcher reads the records of index items: from memory if possible, otherwise with single reads or with one
// iterator.
type fetcher struct {
	s          *Store
	stored     storage.Reader
	single     bool // few records are expected
	sp         span
	it         *storage.Iter
	want       []byte
	positioned bool // the iterator is at or before the expected position of the next key

	large     storage.Resolver
	lastLarge Pos           // of the large record that was read last
	inRun     int           // how many large records were each written right after the one before
	run       *storage.Iter // over the large records; nil until there is such a run
	scratch   []byte        // records of the leaf that is being cached
}

func (s *Store) newFetcher(sp span, expected int) fetcher {
	return fetcher{s: s, stored: s.engine, sp: sp, single: expected <= maxSingleReads}
}

func (r *reader) newFetcher(sp span, expected int) fetcher {
	if r.snapshot != nil {
		return fetcher{s: r.s, stored: r.snapshot, sp: sp}
	}
	return r.s.newFetcher(sp, expected)
}

// stored returns where the reader finds records.
func (r *reader) stored() storage.Reader {
	if r.snapshot != nil {
		return r.snapshot
	}
	return r.s.engine
}

func (f *fetcher) close() (err error) {
	for _, it := range [...]*storage.Iter{f.it, f.run} {
		if it != nil {
			err = errors.Join(err, it.Close())
		}
	}
	return err
}

// add appends an item's record to a result.
func (f *fetcher) add(dst *resultWriter, it *Item) error {
	if e := f.s.slots.get(it); e != nil {
		dst.addFrame(e.rangeFrame())
		return nil
	}
	if f.single {
		frame, err := f.s.readFrame(it)
		if err != nil {
			return err
		}
		dst.addFrame(frame)
		return nil
	}
	kv, err := f.seek(it)
	if err != nil {
		return err
	}
	dst.addRecord(kv)
	return nil
}

// record returns an item's record. The caller must not change it.
func (f *fetcher) record(it *Item) ([]byte, error) {
	if e := f.s.slots.get(it); e != nil {
		return e.KV, nil
	}
	if f.single {
		return f.s.itemRecord(it)
	}
	kv, err := f.seek(it)
	return bytes.Clone(kv), err
}

// readFrame reads an item's record as a field "kvs", with one allocation.
func (s *Store) readFrame(it *Item) ([]byte, error) {
	const pad = 1 + binary.MaxVarintLen32
	buf, ok, err := s.readVersion(it.Key(), it.Pos(), it.large(), pad)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, missingRecordError(it.Key())
	}
	n := uint64(len(buf) - pad)
	from := pad - varintLen(n)
	binary.PutUvarint(buf[from:], n)
	buf[from-1] = tagEventKV
	return buf[from-1:], nil
}

// seek moves the iterator to an item's record and returns it. In a range in key order the record is usually
// in the next row, or a few rows later behind superseded versions and deleted keys, so seek tries some steps
// first.
func (f *fetcher) seek(it *Item) ([]byte, error) {
	if it.large() {
		return f.largeRecord(it)
	}
	if f.it == nil {
		lower, upper := f.sp.bounds()
		iter, err := f.stored.Iter(lower, upper)
		if err != nil {
			return nil, err
		}
		f.it = iter
	}
	f.want = storage.AppendRecordKey(f.want[:0], it.Key(), int64(it.Mod), it.Sub)
	ok := false
	if f.positioned {
		for range maxItersBeforeSeek {
			if !f.it.Next() {
				break
			}
			c := bytes.Compare(f.it.Key(), f.want)
			if ok = c == 0; c >= 0 {
				break
			}
		}
	}
	if !ok {
		ok = f.it.SeekGE(f.want) && bytes.Equal(f.it.Key(), f.want)
	}
	f.positioned = ok
	if !ok {
		if err := f.it.Error(); err != nil {
			return nil, err
		}
		return nil, missingRecordError(it.Key())
	}
	kv := f.it.Value()
	if len(kv) == 0 {
		return nil, missingRecordError(it.Key())
	}
	return f.large.Record(f.stored, kv)
}
