package mvcc

import (
	"cmp"
	"sync"
)

// Sort is the order of a range's result, with the values of the API.
type Sort int32

// Sort orders.
const (
	SortNone Sort = iota
	SortAscend
	SortDescend
)

// Target is the field that a range is sorted by, with the values of the API.
type Target int32

// Sort targets.
const (
	ByKey Target = iota
	ByVersion
	ByCreate
	ByMod
	ByValue
)

// RangeQuery is a query for the records of a range of keys.
type RangeQuery struct {
	Key, End            []byte // as in the API: an empty End means one key, "\0" everything from Key on
	Rev                 Rev    // 0 or less is the newest revision
	Limit               int64  // maximum number of records; 0 or less means no limit
	Sort                Sort
	Target              Target
	KeysOnly, CountOnly bool
	// Filters on revisions, inclusive; 0 means no filter.
	MinMod, MaxMod, MinCreate, MaxCreate Rev
	// MaxBytes ends the result after the record that reaches it, and sets More; 0 means no limit. It applies
	// only to results in key order.
	MaxBytes int64
}

// filtered reports whether the query drops records by their revisions.
func (q *RangeQuery) filtered() bool {
	return q.MinMod != 0 || q.MaxMod != 0 || q.MinCreate != 0 || q.MaxCreate != 0
}

func (q *RangeQuery) matches(create, mod Rev) bool {
	return (q.MinMod == 0 || mod >= q.MinMod) && (q.MaxMod == 0 || mod <= q.MaxMod) &&
		(q.MinCreate == 0 || create >= q.MinCreate) && (q.MaxCreate == 0 || create <= q.MaxCreate)
}

// plan is a query with the steps to execute it.
type plan struct {
	RangeQuery
	// stream: records are sent in key order as they are found.
	stream bool
	// fetch bounds the number of records that are read before sorting; -1 means no limit. A query without a
	// sort order but with another target than the key first takes the first limit+1 records in key order and
	// then sorts them. This is etcd's behaviour, and clients can observe it.
	fetch int64
	// order is the order to sort in; SortNone keeps the key order.
	order Sort
}

func (q RangeQuery) plan() plan {
	p := plan{RangeQuery: q, fetch: -1, order: q.Sort}
	if q.Limit < 0 {
		p.Limit = 0
	}
	if p.Sort == SortNone && !p.filtered() && p.Limit > 0 {
		p.fetch = p.Limit + 1
	}
	switch {
	case q.Target == ByKey && q.Sort == SortAscend:
		p.order = SortNone
	case q.Target != ByKey && q.Sort == SortNone:
		p.order = SortAscend
	}
	p.stream = p.order == SortNone && !p.filtered()
	return p
}

// RangeResult is the result of a RangeQuery.
type RangeResult struct {
	// Frames are encoded fields "kvs" of a RangeResponse, to be sent one after the other. Each frame holds
	// whole records. They must not be changed.
	Frames  [][]byte
	N       int    // records in Frames
	Bytes   int64  // total length of Frames
	LastKey []byte // key of the last record in key order; nil if there is none
	More    bool   // the result was cut by Limit or MaxBytes
	Count   int64  // keys in the range at that revision, ignoring limit and filters
	Rev     Rev    // current revision of the store when it was read
	Rest    *Rest  // the records after Frames; nil unless View.AllowRest was called and the result is large

	one    [1][]byte // backing array for the frame of a single record
	chunks []*chunk
	pool   *sync.Pool

	allowance *allowance // while the query runs; nil without a limit
}

// Release returns pooled memory. Calling it is optional; Frames must not be used afterwards.
func (r *RangeResult) Release() {
	for _, c := range r.chunks {
		r.pool.Put(c)
	}
	r.chunks, r.Frames = nil, nil
}

// sortKey is the value that a record is sorted by.
type sortKey struct {
	number int64
	text   string
}

func (a sortKey) compare(b sortKey) int {
	return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.text, b.text))
}
