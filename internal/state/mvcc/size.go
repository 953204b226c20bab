package mvcc

// versionOverhead is the assumed overhead of a version in addition to its record and its two copies of the key,
// in bytes: positions, kinds, lengths and a share of the tables' structure.
const versionOverhead = 64

// VersionCost returns the number of bytes that a version counts for in the size of the store. record is the
// length of the record, 0 for a tombstone.
func VersionCost(key string, record int) int64 { return int64(2*len(key)+record) + versionOverhead }
