package mvcc

import "fmt"

// sortedItemBytes is the memory that sorting needs for each key besides its record (bytes).
const sortedItemBytes = 48

// Memory limits what the queries of a View allocate.
type Memory interface {
	// Cover reports whether the queries may hold this many bytes together. It is called after each record, and does not
	// block.
	Cover(bytes int64) bool
}

// OutgrownError ends a query that Memory does not cover.
type OutgrownError struct {
	Bytes    int64 // that the view's queries held
	Estimate int64 // bytes that they would have held in the end
}

// Error implements error.
func (e *OutgrownError) Error() string {
	return fmt.Sprintf("the result needs about %d bytes of memory, which are not reserved", e.Estimate)
}

// allowance counts the memory of the queries of one view.
type allowance struct {
	memory   Memory
	earlier  int64 // bytes of earlier results
	scratch  int64 // bytes that the current query holds for sorting
	sorted   int64 // records in scratch
	outgrown bool
}

// LimitMemory makes the view's queries fail with an OutgrownError when m does not cover them. The view may then be used by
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

// coverScratch counts memory for sorting, which holds a number of records, and reports whether the query may go on.
func (r *RangeResult) coverScratch(bytes, records int) bool {
	if a := r.allowance; a != nil {
		a.scratch += int64(bytes)
		a.sorted += int64(records)
	}
	return r.covered()
}

// settle ends the counting of a query's memory. It returns an OutgrownError if the result is incomplete for lack of it.
func (r *reader) settle(p plan, sp span, res *RangeResult) error {
	a := res.allowance
	if a == nil {
		return nil
	}
	covered := res.covered()
	scratch, sorted := a.scratch, a.sorted
	res.allowance, a.scratch, a.sorted = nil, 0, 0
	if covered {
		a.earlier += res.Bytes
		return nil
	}
	keys := max(int64(r.root.count(sp)), res.Count, sorted, 1)
	wanted := keys
	if p.Limit > 0 {
		wanted = min(keys, p.Limit)
	}
	e := &OutgrownError{Bytes: a.earlier + scratch + res.Bytes}
	if res.N == 0 && sorted > 0 {
		e.Estimate = a.earlier + scratch/sorted*(keys+wanted)
		return e
	}
	result := res.Bytes / int64(max(res.N, 1)) * wanted
	if p.stream && p.MaxBytes > 0 {
		result = min(result, p.MaxBytes)
	}
	e.Estimate = a.earlier + scratch + result
	return e
}
