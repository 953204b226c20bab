package storage

import "encoding/binary"

// The tables of the archive, which keeps what compactions remove; see package archive. Positions are a revision and a
// sub-revision, as in the revision index.

// AppendChangeKey appends the key of an archived change to dst.
func AppendChangeKey(dst []byte, rev int64, sub int32) []byte {
	return appendPositionKey(dst, tableChange, rev, sub)
}

// ParseChangeKey returns the revision and sub-revision in the key of an archived change.
func ParseChangeKey(key []byte) (rev int64, sub int32, ok bool) {
	return parsePositionKey(key, tableChange)
}

// AppendReplacedKey appends the key of an archived record to dst.
func AppendReplacedKey(dst []byte, rev int64, sub int32) []byte {
	return appendPositionKey(dst, tableReplaced, rev, sub)
}

// AppendDeletionKey appends the key under which an archived deletion of a user's key is found. The deletions of one key
// are next to each other, the newest one first.
func AppendDeletionKey(dst []byte, user string, rev int64, sub int32) []byte {
	n := len(dst)
	dst = AppendRecordKey(dst, user, rev, sub)
	dst[n] = tableDeletion
	return dst
}

// AppendDeletionUpper appends the exclusive upper bound of the archived deletions of a user's key.
func AppendDeletionUpper(dst []byte, user string) []byte {
	n := len(dst)
	dst = AppendRecordUpper(dst, user)
	dst[n] = tableDeletion
	return dst
}

// ParseDeletionKey returns the revision and sub-revision in the key of an archived deletion.
func ParseDeletionKey(key []byte) (rev int64, sub int32, ok bool) {
	n := len(key) - positionLen
	if n < 1 || key[0] != tableDeletion {
		return 0, 0, false
	}
	return int64(^binary.BigEndian.Uint64(key[n:])), int32(^binary.BigEndian.Uint32(key[n+8:])), true
}

// ArchiveEnd reports whether a row belongs to the archive. If so, a scan that wants to skip the archive's rows can
// continue after end.
func ArchiveEnd(key []byte) (end []byte, archived bool) {
	switch key[0] {
	case tableChange, tableReplaced, tableDeletion:
		return []byte{key[0] + 1}, true // no row has a key of one byte
	case tableMeta:
		if string(key[1:]) == MetaArchive {
			return MetaKey(nil, MetaArchive), true
		}
	}
	return nil, false
}
