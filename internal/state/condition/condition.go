// Package condition evaluates the compares of transactions.
package condition

import (
	"bytes"
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// Reader is the state that a transaction reads: a mvcc.Tx or a mvcc.View.
type Reader interface {
	CurrentValue(key []byte) (value []byte, mod mvcc.Rev, ok bool, err error)
	Items(key, end []byte, yield func(*mvcc.Item) bool)
}

// All reports whether all compares of a transaction are true. It returns true if there are none.
func All(look Reader, compares []*pb.Compare) (bool, error) {
	for _, c := range compares {
		ok, err := compareRange(look, c)
		if !ok || err != nil {
			return false, err
		}
	}
	return true, nil
}

// compareRange reports whether a compare is true for every key in its range. If the range contains no key,
// the compare is evaluated for a key that was never written.
func compareRange(look Reader, c *pb.Compare) (ok bool, err error) {
	found, ok := false, true
	look.Items(c.Key, c.RangeEnd, func(it *mvcc.Item) bool {
		found = true
		ok, err = compareItem(look, c, it)
		return ok && err == nil
	})
	if found || err != nil {
		return ok, err
	}
	if c.Target == pb.Compare_VALUE {
		// A missing key has no value, so every compare of values is false, even NOT_EQUAL.
		return false, nil
	}
	return evalRelation(c, compareField(c, &mvcc.Item{})), nil
}

func compareItem(look Reader, c *pb.Compare, it *mvcc.Item) (bool, error) {
	if c.Target != pb.Compare_VALUE {
		return evalRelation(c, compareField(c, it)), nil
	}
	value, _, _, err := look.CurrentValue([]byte(it.Key()))
	if err != nil {
		return false, err
	}
	return evalRelation(c, bytes.Compare(value, c.GetValue())), nil
}

// compareField compares the stored field with the given one. If the request sets the field of another target, the
// given value is zero; an unknown target compares as equal. Both are etcd's behaviour.
func compareField(c *pb.Compare, it *mvcc.Item) int {
	switch c.Target {
	case pb.Compare_VERSION:
		return cmp.Compare(it.Version, c.GetVersion())
	case pb.Compare_CREATE:
		return cmp.Compare(int64(it.Create), c.GetCreateRevision())
	case pb.Compare_MOD:
		return cmp.Compare(int64(it.Mod), c.GetModRevision())
	case pb.Compare_LEASE:
		return cmp.Compare(it.Lease, c.GetLease())
	}
	return 0
}

// evalRelation evaluates the relation of a compare. An unknown relation is true, as in etcd.
func evalRelation(c *pb.Compare, sign int) bool {
	switch c.Result {
	case pb.Compare_EQUAL:
		return sign == 0
	case pb.Compare_NOT_EQUAL:
		return sign != 0
	case pb.Compare_GREATER:
		return sign > 0
	case pb.Compare_LESS:
		return sign < 0
	}
	return true
}
