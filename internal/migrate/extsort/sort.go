// Package extsort sorts rows by their keys in a fixed amount of memory. Rows that do not fit go to a scratch file in
// sorted runs, which are merged while they are read.
package extsort

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// blockBytes is the size of one write to a run, and the largest of one read, in bytes.
	blockBytes = 256 << 10
	// RowHeader is the size of the header before each row, in bytes: the lengths of key and value,
	// little-endian.
	RowHeader = 4 + 4
	// headBytes is the number of key bytes that sort compares at once.
	headBytes = 7
	// minRowBytes is the size of the smallest usual row, from which the number of rows in a run is estimated.
	minRowBytes = 32
)

// rowSpan is the position of a row in the sorter's memory.
type rowSpan struct {
	offset     int64
	key, value uint32
	head       uint64 // set and compared by sort
}

// Options configure a Sorter.
type Options struct {
	// MaxBytes and MaxRows bound a run in memory. Each row takes 24 bytes beside its key and value.
	MaxBytes, MaxRows int
	// ExpectedBytes is the expected size of all rows, to check the free disk space in advance.
	ExpectedBytes int64
	// Scratch creates the file.
	Scratch func(need int64) (*storage.Scratch, error)
	// Append, if it is not nil, replaces the file's Append.
	Append func(file *storage.Scratch, block []byte) error
}

// Sorter sorts rows by their keys.
type Sorter struct {
	o     Options
	arena []byte
	spans []rowSpan
	file  *storage.Scratch
	ends  []int64 // offsets of the ends of the runs in the file
	block []byte
}

// New returns a Sorter, which the caller must close.
func New(o Options) *Sorter {
	if o.Append == nil {
		o.Append = (*storage.Scratch).Append
	}
	return &Sorter{o: o}
}

// Add adds a row, which it copies.
func (s *Sorter) Add(key, value []byte) error {
	full := len(s.arena)+len(key)+len(value) > s.o.MaxBytes || len(s.spans) == s.o.MaxRows
	if full && len(s.spans) > 0 {
		if err := s.spill(); err != nil {
			return err
		}
	}
	if s.arena == nil {
		s.arena = make([]byte, 0, min(int64(s.o.MaxBytes), s.o.ExpectedBytes+s.o.ExpectedBytes/8+blockBytes))
		s.spans = make([]rowSpan, 0, min(s.o.MaxRows, cap(s.arena)/minRowBytes))
	}
	s.spans = append(s.spans, rowSpan{offset: int64(len(s.arena)), key: uint32(len(key)), value: uint32(len(value))})
	s.arena = append(append(s.arena, key...), value...)
	return nil
}

func (s *Sorter) key(x rowSpan) []byte { return s.arena[x.offset : x.offset+int64(x.key)] }

func (s *Sorter) value(x rowSpan) []byte {
	from := x.offset + int64(x.key)
	return s.arena[from : from+int64(x.value)]
}

// sort sorts spans by their keys, whose first from bytes are equal. It compares heads, which are in the spans, and
// reads the keys again only for spans with equal heads: reading keys at random places in memory would take most of the
// time.
func (s *Sorter) sort(spans []rowSpan, from int) {
	if len(spans) < 2 {
		return
	}
	shared := s.key(spans[0])
	for _, x := range spans[1:] {
		key, n := s.key(x), from
		for n < len(shared) && n < len(key) && shared[n] == key[n] {
			n++
		}
		shared = shared[:n]
	}
	from = len(shared)
	for i, x := range spans {
		spans[i].head = headOf(s.key(x)[from:])
	}
	slices.SortFunc(spans, func(a, b rowSpan) int { return cmp.Compare(a.head, b.head) })
	for len(spans) > 0 {
		same := 1
		for same < len(spans) && spans[same].head == spans[0].head {
			same++
		}
		if spans[0].head&0xff == headBytes {
			s.sort(spans[:same], from+headBytes)
		}
		spans = spans[same:]
	}
}

// headOf returns a number that sorts like the first headBytes bytes of key. Its lowest byte is the number of these
// bytes, so that a shorter key sorts before a longer one that continues with zeros.
func headOf(key []byte) uint64 {
	var head [headBytes + 1]byte
	head[headBytes] = byte(copy(head[:headBytes], key))
	return binary.BigEndian.Uint64(head[:])
}

// spill sorts the rows in memory and appends them to the file as a run.
func (s *Sorter) spill() (err error) {
	if s.file == nil {
		if s.file, err = s.o.Scratch(s.o.ExpectedBytes); err != nil {
			return err
		}
		s.block = make([]byte, 0, blockBytes)
	}
	s.sort(s.spans, 0)
	for _, x := range s.spans {
		s.block = binary.LittleEndian.AppendUint32(s.block, x.key)
		s.block = binary.LittleEndian.AppendUint32(s.block, x.value)
		s.block = append(append(s.block, s.key(x)...), s.value(x)...)
		if len(s.block) >= blockBytes {
			if err := s.flush(); err != nil {
				return err
			}
		}
	}
	if err := s.flush(); err != nil {
		return err
	}
	s.ends = append(s.ends, s.file.Size())
	s.arena, s.spans = s.arena[:0], s.spans[:0]
	return nil
}

func (s *Sorter) flush() error {
	err := s.o.Append(s.file, s.block)
	s.block = s.block[:0]
	return err
}

// Close removes the file.
func (s *Sorter) Close() error {
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}
