package mvcc

import (
	"fmt"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/storage"
)

// HistoryView reads history from one consistent version of the engine, including everything that GC had not
// removed by then. Unlike a View it does not block GC, and it needs no index.
type HistoryView struct {
	r        storage.Reader
	snapshot *storage.View // nil unless Store.History opened the view, as archive
	archive  *archive.View

	Rev        Rev
	CompactRev Rev // NeverCompacted if so
	GCRev      Rev // physical compaction is complete up to this revision; NeverCompacted if there was none
}

// NewHistoryView returns the history in r. It is valid as long as r is.
func NewHistoryView(r storage.Reader) (*HistoryView, error) {
	m := &HistoryView{r: r, Rev: FirstRev, CompactRev: NeverCompacted, GCRev: NeverCompacted}
	for _, x := range []struct {
		name string
		rev  *Rev
	}{{storage.MetaRevision, &m.Rev}, {storage.MetaCompact, &m.CompactRev}, {storage.MetaCompacted, &m.GCRev}} {
		v, ok, err := storage.MetaInt(r, x.name)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", x.name, err)
		}
		if ok {
			*x.rev = Rev(v)
		}
	}
	return m, nil
}

// Rows yields all rows in the order of history. It stops at the first error of yield and returns it.
func (v *HistoryView) Rows(yield func(Row) error) error { return eachRow(v.r, -1, v.Rev, yield) }

// Records yields records in the order in which the engine's tables store them, without tombstones and large records. It
// is much faster than Value, with fewer guarantees: records may be missing, may come twice, or may have been deleted
// already, and none is compared with its checksum. It stops at the first error of yield and returns it.
func (v *HistoryView) Records(yield func(at Pos, record []byte) error) error {
	lower, upper := span{kind: spanFrom}.bounds()
	return v.r.ScanTables(lower, upper, func(key, record []byte) error {
		_, rev, sub, good := storage.SplitRecordKey(key)
		if !good || Rev(rev) > v.Rev || len(record) == 0 || storage.IsReference(record) {
			return nil
		}
		return yield(Pos{Rev(rev), sub}, record)
	})
}

// Value appends the value that etcd stores for a version: the record, which for a tombstone contains only the
// key. It returns a storage.DamagedError if the value does not match sum. It is safe for concurrent use.
func (v *HistoryView) Value(dst []byte, at Pos, del bool, key []byte, sum storage.Sum) ([]byte, error) {
	start, ok := len(dst), true
	if del {
		dst = appendBytes(dst, tagKey, key)
	} else {
		var err error
		dst, ok, err = v.appendStored(dst, at, key, sum.Len)
		if err != nil {
			return dst, fmt.Errorf("read record: %w", err)
		}
	}
	var found storage.Sum
	found.Write(dst[start:])
	if !ok || found != sum {
		return dst, &storage.DamagedError{Table: "records", Key: []byte(string(key)), Reason: "a version of this key is not what was written"}
	}
	return dst, nil
}

// appendStored appends a record of a known length. It looks first where such a record is most likely.
func (v *HistoryView) appendStored(dst []byte, at Pos, key []byte, length uint64) (_ []byte, ok bool, err error) {
	if length >= largeRecordBytes {
		var space [16]byte
		large, ok, err := v.r.Get(storage.AppendLargeKey(space[:0], int64(at.Rev), at.Sub), dst)
		if ok || err != nil {
			return large, ok, err
		}
	}
	return storage.GetRecord(v.r, unsafeString(key), int64(at.Rev), at.Sub, dst)
}
