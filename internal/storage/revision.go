package storage

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// revisionKeyLen is the length of the key of a row in the revision index (bytes).
const revisionKeyLen = 1 + 8 + 4

// Flags in the first byte of a row in the revision index.
const (
	flagDelete   = 1 << 0
	flagAuthored = 1 << 1 // the row has a time and an author
	flagLarge    = 1 << 2
	flagHolds    = 1 << 3
	flagsKnown   = flagDelete | flagAuthored | flagLarge | flagHolds
)

// Revision is a row of the revision index. It describes the change at one revision and sub-revision.
type Revision struct {
	Delete  bool
	Large   bool  // the record is in the table of large records
	Holds   bool  // only in the archive: the replaced version is a large record, which is removed with this change
	PrevRev int64 // revision of the replaced version; 0 if the key did not exist
	PrevSub int32
	Time    int64  // of the write, in milliseconds since 1970; 0 if it was not recorded
	Author  uint32 // number of the author, see package state; 0 if it was not recorded
	// Value is the checksum of the value that etcd stores for this revision: the encoded KeyValue, which for
	// a tombstone contains only the key. It allows computing hashes and the layout of a backup snapshot
	// without reading the records.
	Value Sum
	User  string // the user's key; ParseRevision copies it
}

// sumLen is the length of a row's checksum (bytes).
const sumLen = 4

func (r Revision) authored() bool { return r.Time != 0 || r.Author != 0 }

func (r Revision) len() int {
	n := 1 + uvarintLen(uint64(r.PrevRev)) + uvarintLen(uint64(r.PrevSub)) + uvarintLen(r.Value.Len) + sumLen + len(r.User)
	if r.authored() {
		n += uvarintLen(uint64(r.Time)) + uvarintLen(uint64(r.Author))
	}
	return n
}

// AppendRevision appends the value of a revision row to dst.
func AppendRevision(dst []byte, r Revision) []byte {
	n := r.len()
	dst = slices.Grow(dst, n)
	r.put(dst[len(dst) : len(dst)+n])
	return dst[:len(dst)+n]
}

func uvarintLen(v uint64) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}

// put fills dst, which must have the exact length.
func (r Revision) put(dst []byte) {
	dst[0] = 0
	if r.Delete {
		dst[0] = flagDelete
	}
	if r.Large {
		dst[0] |= flagLarge
	}
	if r.Holds {
		dst[0] |= flagHolds
	}
	n := 1 + binary.PutUvarint(dst[1:], uint64(r.PrevRev))
	n += binary.PutUvarint(dst[n:], uint64(r.PrevSub))
	n += binary.PutUvarint(dst[n:], r.Value.Len)
	binary.BigEndian.PutUint32(dst[n:], r.Value.CRC)
	n += sumLen
	if r.authored() {
		dst[0] |= flagAuthored
		n += binary.PutUvarint(dst[n:], uint64(r.Time))
		n += binary.PutUvarint(dst[n:], uint64(r.Author))
	}
	copy(dst[n:], r.User)
}

// ParseRevision decodes the value of a row in the revision index.
func ParseRevision(val []byte) (Revision, error) {
	r, user, err := SplitRevision(val)
	r.User = string(user)
	return r, err
}

// SplitRevision decodes the value of a row without copying: the returned user key is a part of val, and
// Revision.User is empty.
func SplitRevision(val []byte) (r Revision, user []byte, err error) {
	if len(val) < 3 || val[0] > flagsKnown {
		return Revision{}, nil, &DamagedError{Table: "revisions", Reason: "a row begins with its flags and the replaced position"}
	}
	rest := val[1:]
	rev, n := binary.Uvarint(rest)
	if n <= 0 || int64(rev) < 0 {
		return Revision{}, nil, &DamagedError{Table: "revisions", Reason: "the replaced revision is not a number"}
	}
	rest = rest[n:]
	sub, n := binary.Uvarint(rest)
	if n <= 0 || sub > 1<<31-1 {
		return Revision{}, nil, &DamagedError{Table: "revisions", Reason: "the replaced sub-revision is not a number"}
	}
	rest = rest[n:]
	size, n := binary.Uvarint(rest)
	if n <= 0 || size > maxValueLen || len(rest) < n+sumLen {
		return Revision{}, nil, &DamagedError{Table: "revisions", Reason: "the record's length and check sum are missing"}
	}
	r = Revision{
		Delete: val[0]&flagDelete != 0, PrevRev: int64(rev), PrevSub: int32(sub),
		Large: val[0]&flagLarge != 0, Holds: val[0]&flagHolds != 0,
		Value: Sum{Len: size, CRC: binary.BigEndian.Uint32(rest[n:])},
	}
	rest = rest[n+sumLen:]
	if val[0]&flagAuthored != 0 {
		rest, err = r.readAuthor(rest)
	}
	return r, rest, err
}

// readAuthor decodes the time and the author at the start of b, and returns what follows.
func (r *Revision) readAuthor(b []byte) (rest []byte, err error) {
	at, n := binary.Uvarint(b)
	if n <= 0 || int64(at) < 0 {
		return nil, &DamagedError{Table: "revisions", Reason: "the time is not a number"}
	}
	author, m := binary.Uvarint(b[n:])
	if m <= 0 || author > math.MaxUint32 {
		return nil, &DamagedError{Table: "revisions", Reason: "the author is not a number"}
	}
	r.Time, r.Author = int64(at), uint32(author)
	return b[n+m:], nil
}

func putRevisionKey(dst []byte, rev int64, sub int32) {
	dst[0] = tableRevision
	binary.BigEndian.PutUint64(dst[1:], uint64(rev))
	binary.BigEndian.PutUint32(dst[9:], uint32(sub))
}

// AppendRevisionKey appends the key of the row for a revision and sub-revision to dst.
func AppendRevisionKey(dst []byte, rev int64, sub int32) []byte {
	return appendPositionKey(dst, tableRevision, rev, sub)
}

// ParseRevisionKey returns the revision and sub-revision in a row's key.
func ParseRevisionKey(key []byte) (rev int64, sub int32, ok bool) {
	return parsePositionKey(key, tableRevision)
}

func appendPositionKey(dst []byte, table byte, rev int64, sub int32) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, table), uint64(rev))
	return binary.BigEndian.AppendUint32(dst, uint32(sub))
}

func parsePositionKey(key []byte, table byte) (rev int64, sub int32, ok bool) {
	if len(key) != revisionKeyLen || key[0] != table {
		return 0, 0, false
	}
	rev = int64(binary.BigEndian.Uint64(key[1:]))
	sub = int32(binary.BigEndian.Uint32(key[9:]))
	return rev, sub, rev >= 0 && sub >= 0
}

// DamagedError reports a row that Keelson cannot have written.
type DamagedError struct {
	Table  string
	Key    []byte
	Reason string
}

// Error describes the damaged row, the cause and what to do.
func (d *DamagedError) Error() string {
	return fmt.Sprintf("damaged row %q in table %s: %s; the data directory was changed by something else or the disk "+
		"returned wrong bytes: restore this member from a backup or from the other members", d.Key, d.Table, d.Reason)
}
