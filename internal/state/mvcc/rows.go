package mvcc

import (
	"bytes"
	"context"
	"errors"

	"github.com/keelson-db/keelson/internal/storage"
)

// Row is one change in the revision index.
type Row struct {
	Pos    Pos
	Delete bool
	Prev   Pos         // position of the version it replaced; zero if the key did not exist
	Value  storage.Sum // checksum of the value that etcd stores for the version
	Time   int64       // of the write, in milliseconds since 1970; 0 if it was not recorded
	Author uint32      // number of the author, for state.Authors; 0 if it was not recorded
	Key    []byte      // valid only until the next row
	large  bool        // the record is stored as a large one
}

// Large reports whether the record is stored apart from its key, in the order of history.
func (r Row) Large() bool { return r.large }

// revision returns the row as package storage encodes it.
func (r Row) revision() storage.Revision {
	return storage.Revision{
		Delete: r.Delete, PrevRev: int64(r.Prev.Rev), PrevSub: r.Prev.Sub, Time: r.Time, Author: r.Author,
		Value: r.Value, User: unsafeString(r.Key),
	}
}

// errStop ends an iteration over rows early. The caller of eachRow does not get it.
var errStop = errors.New("stop the iteration")

// eachRow yields the rows with after < revision <= upTo in order, without copying. It stops at the first
// error of yield and returns it, except for errStop.
func eachRow(r storage.Reader, after, upTo Rev, yield func(Row) error) error {
	return eachRowFrom(r, Pos{Rev: max(after, -1) + 1}, upTo, yield)
}

// eachRowFrom is like eachRow, but starts at a position.
func eachRowFrom(r storage.Reader, from Pos, upTo Rev, yield func(Row) error) (err error) {
	if upTo < from.Rev {
		return nil
	}
	it, err := r.Iter(storage.AppendRevisionKey(nil, int64(from.Rev), from.Sub), storage.AppendRevisionKey(nil, int64(upTo)+1, 0))
	if err != nil {
		return err
	}
	defer func() {
		if cerr := it.Close(); err == nil {
			err = cerr
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		rev, sub, good := storage.ParseRevisionKey(it.Key())
		if !good {
			return &storage.DamagedError{Table: "revisions", Key: bytes.Clone(it.Key()), Reason: "the key is not a position"}
		}
		row, err := decodeRow(Pos{Rev(rev), sub}, it.Value())
		if err != nil {
			return err
		}
		err = yield(row)
		if errors.Is(err, errStop) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// newestRow returns the revision of the last row up to a revision; 0 if there is none. A restore can raise the revision of a store by
// any number, so it may be far below.
func newestRow(r storage.Reader, upTo Rev) (newest Rev, err error) {
	it, err := r.Iter(storage.AppendRevisionKey(nil, 0, 0), storage.AppendRevisionKey(nil, int64(upTo)+1, 0))
	if err != nil {
		return 0, err
	}
	if it.Last() {
		rev, _, _ := storage.ParseRevisionKey(it.Key())
		newest = Rev(rev)
	}
	return newest, it.Close()
}

func decodeRow(at Pos, val []byte) (Row, error) {
	r, user, err := storage.SplitRevision(val)
	return Row{at, r.Delete, Pos{Rev(r.PrevRev), r.PrevSub}, r.Value, r.Time, r.Author, user, r.Large}, err
}

// Row returns the row of a version, with its time and author. ok is false if there is none or GC has removed it, which keeps
// the rows of the versions that the current keys have.
func (s *Store) Row(at Pos) (r Row, ok bool, err error) {
	var space [16]byte
	val, ok, err := s.engine.Get(storage.AppendRevisionKey(space[:0], int64(at.Rev), at.Sub), nil)
	if err != nil || !ok {
		return Row{}, false, err
	}
	r, err = decodeRow(at, val)
	return r, err == nil, err
}

// cancellable makes an iteration over rows return an error when its context has ended.
func cancellable(ctx context.Context, yield func(Row) error) func(Row) error {
	n := 0
	return func(r Row) error {
		if n++; n%checkEvery == 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return yield(r)
	}
}

// etcdKeyLen is the length of the key that etcd uses for a version, in bytes; the key of a tombstone has one
// more.
const etcdKeyLen = 8 + 1 + 8

// AppendEtcdKey appends the key that etcd uses for the row's version.
func (r *Row) AppendEtcdKey(dst []byte) []byte {
	dst = appendEtcdKey(dst, r.Pos)
	if r.Delete {
		dst = append(dst, 't')
	}
	return dst
}

// EtcdKeyLen returns the length of that key in bytes.
func (r *Row) EtcdKeyLen() int {
	if r.Delete {
		return etcdKeyLen + 1
	}
	return etcdKeyLen
}
