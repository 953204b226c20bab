package mvcc

import (
	"github.com/keelson-db/keelson/internal/storage"
)

// versionOverhead is the assumed overhead of a version in addition to its record and its two copies of the key,
// in bytes: positions, kinds, lengths and a share of the tables' structure.
const versionOverhead = 64

// VersionCost returns the number of bytes that a version counts for in the size of the store. record is the
// length of the record, 0 for a tombstone.
func VersionCost(key string, record int) int64 { return int64(2*len(key)+record) + versionOverhead }

// storedVersion returns what GC needs to know of a version that it is about to remove; ok is false if it is already removed.
// If that is not cached, it comes from the row of the revision index, which is small and close to the rows of
// neighbouring revisions. The length of a tombstone is 0.
func (s *Store) storedVersion(at Pos) (v recordSize, ok bool, err error) {
	if v, ok := s.gc.sizes.get(at); ok {
		return v, true, nil
	}
	var space [16]byte
	k := storage.AppendRevisionKey(space[:0], int64(at.Rev), at.Sub)
	val, ok, err := s.engine.Get(k, nil)
	if err != nil || !ok {
		return recordSize{}, false, err
	}
	row, _, err := storage.SplitRevision(val)
	v = recordSize{rev: at.Rev, sub: at.Sub, time: row.Time, author: row.Author, large: row.Large}
	if !row.Delete {
		v.len = uint32(row.Value.Len)
	}
	return v, true, err
}
