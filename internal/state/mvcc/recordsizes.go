package mvcc

import "math"

// maxRecordSizes bounds the number of versions whose description a pass of GC caches. An entry has 32 bytes, so the cache
// has at most 4 MiB. It must be a power of two.
const maxRecordSizes = 1 << 17

// recordSizes caches the sizes, times and authors of the records that a pass of GC has read most recently. The version that a
// change replaced is usually among them, and reading its row again would be the most expensive part of the
// pass. Cached versions still exist, because within a pass only the change that replaced a version removes
// it, and the pass reads that change once.
type recordSizes []recordSize

type recordSize struct {
	rev    Rev
	time   int64
	sub    int32
	len    uint32
	author uint32
	large  bool
	stored bool // false if the version is already removed; only its position is then set
}

// sizeOf returns the description of a row's version. The length of a tombstone is 0.
func sizeOf(row Row) recordSize {
	v := recordSize{
		rev: row.Pos.Rev, sub: row.Pos.Sub, time: row.Time, author: row.Author, large: row.large, stored: true,
	}
	if !row.Delete {
		v.len = uint32(row.Value.Len)
	}
	return v
}

func (v recordSize) pos() Pos { return Pos{v.rev, v.sub} }

// newRecordSizes returns a cache for a pass over the given number of revisions.
func newRecordSizes(revs Rev) recordSizes {
	n := 1
	for n < maxRecordSizes && Rev(n) <= revs {
		n <<= 1
	}
	return make(recordSizes, n)
}

// slot returns the entry of a position. Consecutive revisions have consecutive entries, so commands with one
// change each evict the oldest sizes first; the changes of one command are spread over the cache.
func (r recordSizes) slot(p Pos) *recordSize {
	const spread = 40_503
	return &r[(int(p.Rev)+int(p.Sub)*spread)&(len(r)-1)]
}

func (r recordSizes) put(row Row) {
	if len(r) > 0 && row.Value.Len <= math.MaxUint32 {
		*r.slot(row.Pos) = sizeOf(row)
	}
}

func (r recordSizes) get(p Pos) (size recordSize, ok bool) {
	if len(r) == 0 {
		return recordSize{}, false
	}
	e := r.slot(p)
	return *e, e.rev == p.Rev && e.sub == p.Sub
}
