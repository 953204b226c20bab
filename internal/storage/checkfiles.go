package storage

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// checkBufferBytes is the size of the reads with which a file is checked.
const checkBufferBytes = 256 << 10

// CheckFiles verifies the checksum of each block in the engine's table files. It does not decompress rows, so it is
// much faster than reading them.
func (e *Engine) CheckFiles() (err error) {
	defer wrapError(&err, "check the files of the storage")
	s, ok := e.store.(*pebbleStore)
	if !ok {
		return errors.ErrUnsupported
	}
	levels, err := s.SSTables()
	if err != nil {
		return err
	}
	buffer := bufio.NewReaderSize(nil, checkBufferBytes)
	for _, t := range slices.Concat(levels...) {
		name := fmt.Sprintf("%s.sst", t.BackingSSTNum)
		f, err := e.fs.Open(e.fs.PathJoin(e.dir, name), vfs.SequentialReadsOption)
		if errors.Is(err, fs.ErrNotExist) {
			continue // a compaction has read it since, and with that checked it
		}
		if err == nil {
			err = s.checkTable(f, buffer)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return e.Err()
}

// checkTable checks one table and closes its file.
func (s *pebbleStore) checkTable(f vfs.File, buffer *bufio.Reader) (err error) {
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	r, err := sstable.NewReader(context.Background(), readable, s.readerOptions)
	if err != nil {
		return errors.Join(err, readable.Close())
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	layout, err := r.Layout() // it reads and checks the indexes
	if err != nil {
		return err
	}
	buffer.Reset(io.NewSectionReader(f, 0, math.MaxInt64))
	var b []byte
	var at uint64
	for _, h := range unreadBlocks(layout) {
		size := int(h.Length) + block.TrailerLen
		b = slices.Grow(b[:0], size)[:size]
		if _, err := buffer.Discard(int(h.Offset - at)); err != nil {
			return err
		}
		if _, err := io.ReadFull(buffer, b); err != nil {
			return err
		}
		if err := block.ValidateChecksum(r.BlockReader().ChecksumType(), b, h); err != nil {
			return err
		}
		at = h.Offset + uint64(size)
	}
	return nil
}

// unreadBlocks returns the blocks that finding a table's layout has not read, in the order of the file.
func unreadBlocks(l *sstable.Layout) []block.Handle {
	blocks := append([]block.Handle{l.RangeDel, l.RangeKey}, l.ValueBlock...)
	for _, data := range l.Data {
		blocks = append(blocks, data.Handle)
	}
	for _, filter := range l.Filter {
		blocks = append(blocks, filter.Handle)
	}
	blocks = slices.DeleteFunc(blocks, func(h block.Handle) bool { return h.Length == 0 })
	slices.SortFunc(blocks, func(a, b block.Handle) int { return cmp.Compare(a.Offset, b.Offset) })
	return blocks
}
