package etcdimport

import (
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
)

const (
	// valueReaders is the number of reads in flight. Values are read in key order, so they are scattered across the
	// database. If it does not fit into the page cache, a single reader would pay the disk's full latency for each
	// value.
	valueReaders = 32
	// windowBytes is the total size of the rows whose values are read together. A larger window keeps the readers
	// busier and takes more memory.
	windowBytes = 2 << 20
)

// valueWindow replaces references with their values, in the order in which they were added.
type valueWindow struct {
	from  *etcddir.Database
	yield func(key, value []byte) error
	rows  batch // with room for the values
	refs  []etcddir.Ref
}

// add takes a row whose value is an encoded reference. flush must follow the last one.
func (w *valueWindow) add(key, encoded []byte) error {
	ref, b := etcddir.DecodeRef(encoded), &w.rows
	b.add(key, nil)
	b.rows[len(b.rows)-1].value = uint32(ref.Len)
	b.data = slices.Grow(b.data, ref.Len)[:len(b.data)+ref.Len]
	w.refs = append(w.refs, ref)
	if len(b.data) < windowBytes {
		return nil
	}
	return w.flush()
}

func (w *valueWindow) flush() error {
	var readers errgroup.Group
	for first := range min(valueReaders, len(w.refs)) {
		readers.Go(func() error { return w.read(first) })
	}
	if err := readers.Wait(); err != nil {
		return err
	}
	err := w.rows.each(w.yield)
	w.rows.data, w.rows.rows, w.refs = w.rows.data[:0], w.rows.rows[:0], w.refs[:0]
	return err
}

// read reads one reader's share of the values.
func (w *valueWindow) read(first int) error {
	for i := first; i < len(w.refs); i += valueReaders {
		row := w.rows.rows[i]
		if err := w.from.ReadValue(w.rows.data[row.offset+int64(row.key):], w.refs[i]); err != nil {
			return err
		}
	}
	return nil
}
