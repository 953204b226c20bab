package extsort

import (
	"bytes"
	"container/heap"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/keelson-db/keelson/internal/storage"
)

// ErrCorrupt reports that a scratch file does not hold what was written to it.
var ErrCorrupt = errors.New("a scratch file was changed by something else, or the disk returned wrong bytes")

// Rows reads the rows of a Sorter in order.
type Rows struct {
	sorter *Sorter
	runs   runHeap // if there is a file; otherwise the rows are the sorter's spans
}

// Sorted returns the rows, positioned at the first. No rows can be added afterwards.
func (s *Sorter) Sorted() (*Rows, error) {
	rows := &Rows{sorter: s}
	if s.file == nil {
		s.sort(s.spans, 0)
		return rows, nil
	}
	if err := s.spill(); err != nil {
		return nil, err
	}
	// The runs share the memory in which they were sorted.
	memory, start := s.arena[:cap(s.arena)], int64(0)
	share := min(len(memory)/len(s.ends), blockBytes)
	for i, end := range s.ends {
		r := &run{file: s.file, valueEnd: start, end: end, window: memory[i*share : i*share : (i+1)*share]}
		if err := r.next(); err != nil {
			return nil, err
		}
		rows.runs, start = append(rows.runs, r), end
	}
	s.arena, s.spans = nil, nil
	heap.Init(&rows.runs)
	return rows, nil
}

// Each yields all rows in order until yield returns an error, which it returns. A row is valid until the next one is
// yielded. No rows can be added afterwards.
func (s *Sorter) Each(yield func(key, value []byte) error) error {
	rows, err := s.Sorted()
	var value []byte
	for err == nil && rows.Valid() {
		if value, err = rows.AppendValue(value[:0]); err != nil {
			return err
		}
		if err := yield(rows.Key(), value); err != nil {
			return err
		}
		err = rows.Next()
	}
	return err
}

// Valid reports whether there is a current row.
func (r *Rows) Valid() bool { return len(r.runs) > 0 || len(r.sorter.spans) > 0 }

// Key returns the key of the current row, which is valid until Next.
func (r *Rows) Key() []byte {
	if len(r.runs) == 0 {
		return r.sorter.key(r.sorter.spans[0])
	}
	return r.runs[0].key
}

// AppendValue appends the value of the current row.
func (r *Rows) AppendValue(dst []byte) ([]byte, error) {
	if len(r.runs) == 0 {
		return append(dst, r.sorter.value(r.sorter.spans[0])...), nil
	}
	return r.runs[0].appendRange(dst, r.runs[0].valueStart, r.runs[0].valueEnd)
}

// Next moves to the next row. After an error, the rows must not be used.
func (r *Rows) Next() error {
	switch {
	case len(r.runs) == 0:
		r.sorter.spans = r.sorter.spans[1:]
	case r.runs[0].valueEnd == r.runs[0].end:
		heap.Pop(&r.runs)
	default:
		if err := r.runs[0].next(); err != nil {
			return err
		}
		heap.Fix(&r.runs, 0)
	}
	return nil
}

// run is a sorted part of the file that is read through a buffer, its window. All positions are offsets in the file.
type run struct {
	file                 *storage.Scratch
	key                  []byte // of the current row
	valueStart, valueEnd int64
	end                  int64
	window               []byte
	windowStart          int64
}

// next moves to the next row, which must exist.
func (r *run) next() error {
	keyStart := r.valueEnd + RowHeader
	header, err := r.appendRange(r.key[:0], r.valueEnd, keyStart)
	if err != nil {
		return err
	}
	r.valueStart = keyStart + int64(binary.LittleEndian.Uint32(header))
	r.valueEnd = r.valueStart + int64(binary.LittleEndian.Uint32(header[4:]))
	if r.valueEnd > r.end {
		return ErrCorrupt
	}
	r.key, err = r.appendRange(header[:0], keyStart, r.valueStart)
	return err
}

// appendRange appends bytes of the run. Ranges must ascend from call to call.
func (r *run) appendRange(dst []byte, from, to int64) ([]byte, error) {
	switch n := int(to - from); {
	case to > r.end:
		return dst, ErrCorrupt
	case n == 0:
		return dst, nil
	case n > cap(r.window):
		dst = slices.Grow(dst, n)[:len(dst)+n]
		return dst, r.file.ReadAt(dst[len(dst)-n:], from)
	case to > r.windowStart+int64(len(r.window)):
		r.windowStart, r.window = from, r.window[:min(int64(cap(r.window)), r.end-from)]
		if err := r.file.ReadAt(r.window, from); err != nil {
			return dst, err
		}
	}
	return append(dst, r.window[from-r.windowStart:to-r.windowStart]...), nil
}

// runHeap orders runs by the keys of their current rows.
type runHeap []*run

func (h runHeap) Len() int           { return len(h) }
func (h runHeap) Less(i, j int) bool { return bytes.Compare(h[i].key, h[j].key) < 0 }
func (h runHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *runHeap) Push(x any)        { *h = append(*h, x.(*run)) }
func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
