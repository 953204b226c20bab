package storage

import (
	"bytes"
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2"
)

// A large record has its own row in the table 'v', keyed by its position. That table only grows at its end, so Pebble
// never has to merge new rows with old ones. In the place of a small record, in 'k' and later in the archive's 'p',
// there is a reference:
//
//	0x00 · rev(8) · sub(4) · head
//
// No record begins with 0x00, which is not a valid protobuf tag. The head is the record without its value; the archive
// omits it.
const (
	referenceMark = 0x00
	referenceLen  = 1 + positionLen
)

// AppendLargeKey appends the key of the large record at a position to dst.
func AppendLargeKey(dst []byte, rev int64, sub int32) []byte {
	return appendPositionKey(dst, tableLarge, rev, sub)
}

// ParseLargeKey returns the revision and sub-revision in the key of a large record.
func ParseLargeKey(key []byte) (rev int64, sub int32, ok bool) {
	return parsePositionKey(key, tableLarge)
}

// AppendReference appends a reference to the large record at a position, without a head.
func AppendReference(dst []byte, rev int64, sub int32) []byte {
	return appendPositionKey(dst, referenceMark, rev, sub)
}

// IsReference reports whether a stored record is a reference to a large record.
func IsReference(stored []byte) bool {
	return len(stored) >= referenceLen && stored[0] == referenceMark
}

// RecordHead returns a record that has all fields of a stored record, except possibly the value.
func RecordHead(stored []byte) []byte {
	if IsReference(stored) {
		return stored[referenceLen:]
	}
	return stored
}

// AppendReferenced appends the large record that a reference names to dst, whose spare capacity may hold the reference.
func AppendReferenced(dst []byte, r Reader, reference []byte) ([]byte, error) {
	key := bytes.Clone(reference[:referenceLen])
	key[0] = tableLarge
	dst, ok, err := r.Get(key, dst)
	if err == nil && !ok {
		err = &DamagedError{Table: "large records", Key: key, Reason: "a reference names a record that is not there"}
	}
	return dst, err
}

// Resolver follows references to large records. It reuses its buffer.
type Resolver struct{ large []byte }

// Record returns stored, or the large record that it refers to, which is valid until the next call.
func (v *Resolver) Record(r Reader, stored []byte) (record []byte, err error) {
	if !IsReference(stored) {
		return stored, nil
	}
	v.large, err = AppendReferenced(v.large[:0], r, stored)
	return v.large, err
}

// GetRecord appends one version of a user's key to dst, whether it is small or large. ok is false if the version does
// not exist or is removed during the call.
func GetRecord(r Reader, user string, rev int64, sub int32, dst []byte) (val []byte, ok bool, err error) {
	var space [128]byte
	val, ok, err = r.Get(AppendRecordKey(space[:0], user, rev, sub), dst)
	if err != nil || !IsReference(val[len(dst):]) {
		return val, ok, err
	}
	return r.Get(AppendLargeKey(space[:0], rev, sub), val[:len(dst)])
}

// ArchivedLarge reports whether a key is that of a large record that only the archive refers to.
func ArchivedLarge(r Reader, key []byte) (bool, error) {
	rev, sub, ok := ParseLargeKey(key)
	if !ok {
		return false, nil
	}
	_, stored, err := r.Get(AppendRevisionKey(nil, rev, sub), nil)
	return !stored, err
}

// SeekLiveLarge moves an iterator over all tables from an archived large record to the next one that may be live. The
// revision index says where that is, so that gigabytes of history need not be read. Large records are the last table.
func (i *Iter) SeekLiveLarge() bool {
	rev, sub, _ := ParseLargeKey(i.Key())
	if !i.SeekGE(AppendRevisionKey(nil, rev, sub)) {
		return false
	}
	rev, sub, ok := ParseRevisionKey(i.Key())
	return ok && i.SeekGE(AppendLargeKey(nil, rev, sub))
}

// SetLargeRecord writes one version of a user's key as a large record and a reference to it. head is the record without
// its value.
func (b *Batch) SetLargeRecord(user string, rev int64, sub int32, head, record []byte) {
	op := b.b.SetDeferred(recordKeyLen(user), referenceLen+len(head))
	putRecordKey(op.Key, user, rev, sub)
	op.Value[0] = referenceMark
	binary.BigEndian.PutUint64(op.Value[1:], uint64(rev))
	binary.BigEndian.PutUint32(op.Value[9:], uint32(sub))
	copy(op.Value[referenceLen:], head)
	mustAppend(op.Finish())
	var space [revisionKeyLen]byte
	b.Set(AppendLargeKey(space[:0], rev, sub), record)
}

// DeleteLarge removes the large record at a position, but no reference to it.
func (b *Batch) DeleteLarge(rev int64, sub int32) {
	var space [revisionKeyLen]byte
	b.Delete(AppendLargeKey(space[:0], rev, sub))
}

// splitAtLarge keeps large records in files of their own, so that merging the other tables does not rewrite them.
func splitAtLarge(start []byte) (_ pebble.SpanPolicy, end []byte, _ error) {
	if large, _ := LargeRecords.Bounds(); bytes.Compare(start, large) < 0 {
		end = large
	}
	return pebble.SpanPolicy{}, end, nil
}
