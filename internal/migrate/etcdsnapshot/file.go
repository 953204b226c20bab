package etcdsnapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/migrate/etcdfile"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// File is an etcd database file of one read view. The caller must close it.
type File struct {
	state       *state.View
	layout      *etcdfile.Layout
	ctx         context.Context // of the current call of Write
	size        recordStats
	sortRecords bool // whether Write sorts the records
	limits      sortLimits
	sortErr     error // why the last Write did not sort
}

// Open pins the current state and computes the layout of its file.
func Open(m *state.Machine, v Versions) (*File, error) {
	s, err := m.View()
	if err != nil {
		return nil, err
	}
	f := &File{state: s, limits: sortLimits{runBytes, runRows}}
	if f.layout, err = f.plan(v); err != nil {
		return nil, errors.Join(fmt.Errorf("lay out a snapshot: %w", err), s.Close())
	}
	f.sortRecords = f.size.worthSorting()
	return f, nil
}

func (f *File) plan(v Versions) (*etcdfile.Layout, error) {
	small, err := tables(f.state, v)
	if err != nil {
		return nil, err
	}
	buckets := []etcdfile.Bucket{{
		Name: etcddir.BucketKey,
		Lengths: func(yield func(key, value int) error) error {
			return f.state.KV.Rows(func(r mvcc.Row) error {
				f.size.add(r)
				return yield(r.EtcdKeyLen(), int(r.Value.Len))
			})
		},
		Rows: f.history,
	}}
	for _, t := range small {
		buckets = append(buckets, etcdfile.NewBucket(t.name, t.rows))
	}
	return etcdfile.Plan(buckets)
}

// history yields the rows of the key bucket. An error while sorting only makes it slower.
func (f *File) history(yield func(key, value []byte) error) (err error) {
	f.sortErr = nil
	if !f.sortRecords {
		return history(f.ctx, f.state.KV, nil, yield)
	}
	s := f.newSorter(f.ctx)
	defer func() { err = errors.Join(err, s.Close()) }()
	from, err := sortByRevision(f.ctx, f.state.KV, s)
	if err != nil {
		if f.ctx.Err() != nil {
			return fmt.Errorf("sort history: %w", err)
		}
		f.sortErr = err
		return history(f.ctx, f.state.KV, nil, yield)
	}
	err = history(f.ctx, f.state.KV, from, yield)
	f.sortErr = from.err
	return err
}

// SortError returns the reason why the last Write had to look up each record, which takes much longer than sorting
// them; nil if it did not have to.
func (f *File) SortError() error { return f.sortErr }

// Size returns the size of the file in bytes.
func (f *File) Size() int64 { return f.layout.Size() }

// Rev returns the revision of the store in the file.
func (f *File) Rev() mvcc.Rev { return f.state.KV.Rev }

// Write writes the file from front to back. It may be called again, but not concurrently.
func (f *File) Write(ctx context.Context, w io.Writer) error {
	f.ctx = ctx
	if err := f.layout.Write(w); err != nil {
		return fmt.Errorf("write a snapshot: %w", err)
	}
	return nil
}

// Close releases the read view.
func (f *File) Close() error { return f.state.Close() }

// Hash returns the CRC-32C of the file's content as etcd computes it: for each bucket its name, then its keys
// and values. The applied index and term and the storage version are left out.
func Hash(m *state.Machine, v Versions) (hash uint32, rev mvcc.Rev, err error) {
	s, err := m.View()
	if err != nil {
		return 0, 0, err
	}
	hash, err = hashOf(s, v)
	return hash, s.KV.Rev, errors.Join(err, s.Close())
}

func hashOf(s *state.View, v Versions) (uint32, error) {
	small, err := tables(s, v)
	if err != nil {
		return 0, err
	}
	small = append(small, table{name: etcddir.BucketKey})
	slices.SortFunc(small, func(a, b table) int { return strings.Compare(a.name, b.name) })
	var sum storage.Sum
	combiner := storage.NewSumCombiner()
	var key []byte
	for _, t := range small {
		sum.Write([]byte(t.name))
		slices.SortFunc(t.rows, func(a, b etcdfile.Row) int { return bytes.Compare(a.Key, b.Key) })
		for _, r := range t.rows {
			if t.name == etcddir.BucketMeta && slices.Contains([]string{etcddir.MetaConsistentIndex, etcddir.MetaTerm, etcddir.MetaStorageVersion}, string(r.Key)) {
				continue
			}
			sum.Write(r.Key)
			sum.Write(r.Value)
		}
		if t.name != etcddir.BucketKey {
			continue
		}
		err := s.KV.Rows(func(r mvcc.Row) error {
			key = r.AppendEtcdKey(key[:0])
			sum.Write(key)
			combiner.Combine(&sum, r.Value)
			return nil
		})
		if err != nil {
			return 0, fmt.Errorf("hash the keys: %w", err)
		}
	}
	return sum.CRC, nil
}
