package mvcc

import (
	"errors"

	"github.com/keelson-db/keelson/internal/storage"
)

// ErrInvalidRecord is returned for a record that etcd cannot have written.
var ErrInvalidRecord = errors.New("the record is not one that etcd writes")

// AppendImportedKey converts a row of etcd's database: it appends to dst the key under which this store keeps the
// same version. value is etcd's value: the record, which for a tombstone contains only the key. The value of
// the new row is the same value, or empty for a tombstone.
//
// An empty record names no key. "etcdutl snapshot restore --mark-compacted" writes one: no request can reach
// it, and it counts in hashes.
func AppendImportedKey(dst []byte, at Pos, tombstone bool, value []byte) (key []byte, err error) {
	r, ok := decodeRecord(value)
	switch {
	case !ok, len(r.key) == 0 && (tombstone || len(value) > 0):
		return dst, ErrInvalidRecord
	case tombstone && len(value) != bytesLen(len(r.key)):
		return dst, ErrInvalidRecord
	case !tombstone && len(value) > 0 && r.mod != at.Rev:
		return dst, ErrInvalidRecord
	}
	return storage.AppendRecordKey(dst, unsafeString(r.key), int64(at.Rev), at.Sub), nil
}

// IsLarge reports whether a record is long enough to be stored apart from its key, where the feature level allows that.
func IsLarge(record []byte) bool { return len(record) >= largeRecordBytes }

// AppendImportedReference appends the reference that replaces an imported record in its row when the record is stored
// as a large one. key is the result of AppendImportedKey.
func AppendImportedReference(dst, key, record []byte) ([]byte, error) {
	_, rev, sub, isRecord := storage.SplitRecordKey(key)
	r, ok := decodeRecord(record)
	if !isRecord || !ok {
		return dst, ErrInvalidRecord
	}
	return appendRecord(storage.AppendReference(dst, rev, sub), r.key, nil, r.create, r.mod, r.version, r.lease), nil
}
