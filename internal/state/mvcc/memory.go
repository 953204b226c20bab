package mvcc

import "errors"

// sortedItemBytes is the memory that sorting needs for each key besides its record (bytes).
const sortedItemBytes = 48

// ErrOutgrown ends a query that Memory does not cover.
var ErrOutgrown = errors.New("the result needs more memory than is reserved")

// Memory limits what the queries of a View allocate.
type Memory interface {
	// Cover reports whether the queries may hold this many bytes together. It is called after each record, and after
	// each query with what the results keep. It does not block.
	Cover(bytes int64) bool
}

// allowance counts the memory of the queries of one view.
type allowance struct {
	memory   Memory
	earlier  int64 // bytes of earlier results
	scratch  int64 // bytes that the current query holds for sorting
	outgrown bool
}

// LimitMemory makes the view's queries fail with ErrOutgrown when m does not cover them. The view may then be used by
// only one goroutine.
func (v *View) LimitMemory(m Memory) { v.allowance.memory = m }

// covered reports whether the result may go on growing.
func (r *RangeResult) covered() bool {
	a := r.allowance
	if a == nil {
		return true
	}
	a.outgrown = a.outgrown || !a.memory.Cover(a.earlier+a.scratch+r.Bytes)
	return !a.outgrown
}

// coverScratch counts memory for sorting, and reports whether the query may go on.
func (r *RangeResult) coverScratch(bytes int) bool {
	if r.allowance != nil {
		r.allowance.scratch += int64(bytes)
	}
	return r.covered()
}

// settle ends the counting of a query's memory. It returns ErrOutgrown if the result is incomplete for lack of it.
func (r *RangeResult) settle() error {
	a := r.allowance
	if a == nil {
		return nil
	}
	a.scratch = 0
	if r.Rest != nil {
		a.earlier += int64(len(r.Rest.items)) * sortedItemBytes
	}
	if !r.covered() {
		return ErrOutgrown
	}
	r.allowance, a.earlier = nil, a.earlier+r.Bytes
	return nil
}
