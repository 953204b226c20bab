package mvcc

import (
	"bytes"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/storage"
)

// countScanThreshold decides how keys at an older revision are counted. If more than this number plus twice the
// number of keys in the range lie between the revision and now, a scan of the records is cheaper than reading
// history.
const countScanThreshold = 4096

// scannedRecord is a record as it was at an older revision.
type scannedRecord struct {
	key string
	kv  []byte
	rec record
}

// rangeByScan answers a query for a revision that has no index. It scans the records and takes the newest version of
// each key that is not newer than the revision. The number of keys is the current one minus the changes in
// history since the revision, so that a page does not have to scan the whole range.
func (r *reader) rangeByScan(ctx context.Context, p plan, sp span, res *RangeResult) error {
	if p.CountOnly {
		n, err := r.countAtRev(ctx, sp, p.Rev)
		res.Count = n
		return err
	}
	if p.stream {
		return r.streamByScan(ctx, p, sp, res)
	}
	return r.sortByScan(ctx, p, sp, res)
}

func (r *reader) streamByScan(ctx context.Context, p plan, sp span, res *RangeResult) error {
	expected := math.MaxInt32
	if sp.kind == spanOne {
		expected = 1
	} else if p.Limit > 0 {
		expected = int(min(p.Limit, math.MaxInt32))
	}
	f := r.s.newResultWriter(res, expected)
	var bad error
	var last []byte
	err := r.scan(ctx, sp, p.Rev, func(key string, kv []byte) bool {
		if res.More = p.Limit > 0 && int64(res.N) == p.Limit || f.full(&p.RangeQuery); res.More {
			return false
		}
		if p.KeysOnly {
			rec, ok := decodeRecord(kv)
			if !ok {
				bad = missingRecordError(strings.Clone(key))
				return false
			}
			f.addMetadata(key, rec.create, rec.mod, rec.version, 0)
		} else {
			f.addRecord(kv)
		}
		last = append(last[:0], key...)
		return true
	})
	if err == nil {
		err = bad
	}
	if err != nil {
		return err
	}
	f.endFrame()
	res.LastKey = last
	res.Count = int64(res.N)
	if res.More && res.covered() && r.snapshot == nil { // a Rest knows its count
		res.Count, err = r.countAtRev(ctx, sp, p.Rev)
	}
	return err
}

func (r *reader) sortByScan(ctx context.Context, p plan, sp span, res *RangeResult) error {
	var rows []scannedRecord
	var bad error
	cut := false
	err := r.scan(ctx, sp, p.Rev, func(key string, kv []byte) bool {
		if cut = p.fetch >= 0 && int64(len(rows)) == p.fetch; cut {
			return false
		}
		kv = bytes.Clone(kv)
		rec, ok := decodeRecord(kv)
		if !ok {
			bad = missingRecordError(strings.Clone(key))
			return false
		}
		res.Count++
		if p.matches(rec.create, rec.mod) {
			rows = append(rows, scannedRecord{key: unsafeString(rec.key), kv: kv, rec: rec})
			return res.coverScratch(len(kv) + 2*sortedItemBytes)
		}
		return true
	})
	if err == nil {
		err = bad
	}
	if err == nil && cut {
		res.Count, err = r.countAtRev(ctx, sp, p.Rev)
	}
	if err != nil || !res.covered() {
		return err
	}
	sortScannedRecords(p, rows)
	if p.Limit > 0 && int64(len(rows)) > p.Limit {
		rows = rows[:p.Limit]
		res.More = true
	}
	f := r.s.newResultWriter(res, len(rows))
	for _, w := range rows {
		switch {
		case p.KeysOnly && p.Target == ByValue:
			f.addMetadata(w.key, w.rec.create, w.rec.mod, w.rec.version, w.rec.lease)
		case p.KeysOnly:
			f.addMetadata(w.key, w.rec.create, w.rec.mod, w.rec.version, 0)
		default:
			f.addRecord(w.kv)
		}
		if res.LastKey = []byte(w.key); !res.covered() {
			break
		}
	}
	f.endFrame()
	return nil
}

func sortScannedRecords(p plan, rows []scannedRecord) {
	if p.order == SortNone {
		return
	}
	key := func(w *scannedRecord) sortKey {
		switch p.Target {
		case ByVersion:
			return sortKey{number: w.rec.version}
		case ByCreate:
			return sortKey{number: int64(w.rec.create)}
		case ByMod:
			return sortKey{number: int64(w.rec.mod)}
		case ByValue:
			return sortKey{text: unsafeString(w.rec.value)}
		}
		return sortKey{text: w.key}
	}
	slices.SortStableFunc(rows, func(a, b scannedRecord) int {
		if p.order == SortDescend {
			return key(&b).compare(key(&a))
		}
		return key(&a).compare(key(&b))
	})
}

// countAtRev returns the number of live keys in a span at an older revision.
func (r *reader) countAtRev(ctx context.Context, sp span, rev Rev) (int64, error) {
	now := int64(r.root.count(sp))
	if int64(r.rev-rev) > 2*now+countScanThreshold {
		var n int64
		err := r.scan(ctx, sp, rev, func(string, []byte) bool { n++; return true })
		return n, err
	}
	for _, e := range r.pending {
		if e.Pos.Rev > rev && sp.contains(e.Key) {
			now -= e.delta()
		}
	}
	if rev >= r.base {
		return now, nil
	}
	err := r.eachChange(ctx, rev, func(c *Event) bool {
		if sp.contains(c.Key) {
			now -= c.delta()
		}
		return true
	})
	return now, err
}

// scan yields the live keys of a span at an older revision and their records, in key order. Both are valid
// only during the call.
func (r *reader) scan(ctx context.Context, sp span, rev Rev, yield func(key string, kv []byte) bool) error {
	over := r.overlay(sp, rev)
	// flush yields the group's changes of keys up to key, and reports whether key itself was among them.
	flush := func(key string, all bool) (same, goOn bool) {
		for len(over) > 0 && (all || over[0].Key <= key) {
			e := over[0]
			over = over[1:]
			same = e.Key == key && !all
			if !e.Delete && !yield(e.Key, e.KV) {
				return same, false
			}
		}
		return same, true
	}
	stopped := false
	err := scanStored(ctx, r.stored(), sp, rev, func(key string, kv []byte) bool {
		same, goOn := flush(key, false)
		if goOn && !same {
			goOn = yield(key, kv)
		}
		stopped = !goOn
		return goOn
	})
	if err == nil && !stopped {
		flush("", true)
	}
	return err
}

// overlay returns, for each key of a span, its newest unpublished change up to rev, in key order.
func (r *reader) overlay(sp span, rev Rev) []*Event {
	var over []*Event
	for _, e := range slices.Backward(r.pending) {
		if e.Pos.Rev <= rev && sp.contains(e.Key) {
			over = append(over, e)
		}
	}
	slices.SortStableFunc(over, func(a, b *Event) int { return strings.Compare(a.Key, b.Key) })
	return slices.CompactFunc(over, func(a, b *Event) bool { return a.Key == b.Key })
}

// scanStored is like scan, but reads only the engine.
func scanStored(ctx context.Context, stored storage.Reader, sp span, rev Rev, yield func(string, []byte) bool) (err error) {
	it, err := stored.Iter(sp.bounds())
	if err != nil {
		return err
	}
	defer func() {
		if cerr := it.Close(); err == nil {
			err = cerr
		}
	}()
	var shared, user, want []byte
	var large storage.Resolver
	it.First()
	for rows := 0; it.Valid(); rows++ {
		if rows%checkEvery == checkEvery-1 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		part, at, _, ok := storage.SplitRecordKey(it.Key())
		if !ok {
			return &storage.DamagedError{Table: "records", Key: bytes.Clone(it.Key()), Reason: "the key has no position"}
		}
		if Rev(at) > rev {
			// Too new: the wanted version is in a later row, possibly a distant one.
			shared = append(shared[:0], part...)
			want = skipNewerVersions(it, shared, rev, want)
			continue
		}
		if kv := it.Value(); len(kv) > 0 {
			key, ok := storage.UserKey(part, user[:0])
			if !ok {
				return &storage.DamagedError{Table: "records", Key: bytes.Clone(it.Key()), Reason: "the key is not escaped"}
			}
			if kv, err = large.Record(stored, kv); err != nil || !yield(unsafeString(key), kv) {
				return err
			}
		}
		shared = append(shared[:0], part...)
		skipVersions(it, shared)
	}
	return nil
}

// skipNewerVersions moves from a version that is newer than rev to the first row of the same key that is not, or to the
// next key. It returns its buffer want for reuse.
func skipNewerVersions(it *storage.Iter, shared []byte, rev Rev, want []byte) []byte {
	for range maxItersBeforeSeek {
		if !it.Next() {
			return want
		}
		part, at, _, ok := storage.SplitRecordKey(it.Key())
		if !ok || Rev(at) <= rev || !bytes.Equal(part, shared) {
			return want
		}
	}
	want = storage.AppendPosition(append(want[:0], shared...), int64(rev), math.MaxInt32)
	it.SeekGE(want)
	return want
}
