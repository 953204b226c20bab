package check

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/delta"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// Version is the state of a key after a change.
type Version struct {
	Rev, Create, Count int64 // revisions of the change and of the key's creation, and the key's version
	Value              string
	Lease              int64
	Deleted            bool
}

// key is a key with its changes, oldest first.
type key struct {
	name     string
	versions []Version
}

// at returns the key's state at a revision.
func (k *key) at(rev int64) (Version, bool) {
	i := len(k.versions)
	if i > 0 && k.versions[i-1].Rev > rev {
		i = sort.Search(i, func(i int) bool { return k.versions[i].Rev > rev })
	}
	if i == 0 || k.versions[i-1].Deleted {
		return Version{}, false
	}
	return k.versions[i-1], true
}

// model is a sequential specification of the store.
type model struct {
	rev, compacted int64
	keys           []*key // by name
	leases         map[int64]bool
	quotas         map[string]quota.Amount // the limits, by prefix
	changes        []change                // all changes, in order
	before         int                     // number of changes before the current command
	expired        []int64                 // leases that the current command has ended because they had expired
}

func newModel() model {
	return model{rev: int64(mvcc.FirstRev), leases: map[int64]bool{}, quotas: map[string]quota.Amount{}}
}

// key returns a key, which it adds if it is new.
func (m *model) key(name string) *key {
	i, ok := slices.BinarySearchFunc(m.keys, name, func(k *key, name string) int { return cmp.Compare(k.name, name) })
	if !ok {
		m.keys = slices.Insert(m.keys, i, &key{name: name})
	}
	return m.keys[i]
}

// span returns the keys of a range as in the API.
func (m *model) span(from, end []byte) []*key {
	if len(end) == 0 {
		return []*key{m.key(string(from))}
	}
	list := m.keys
	for len(list) > 0 && list[0].name < string(from) {
		list = list[1:]
	}
	if !bytes.Equal(end, []byte{0}) {
		for len(list) > 0 && list[len(list)-1].name >= string(end) {
			list = list[:len(list)-1]
		}
	}
	return list
}

func (m *model) set(k *key, rev int64, value string, leaseID int64) {
	old, ok := k.at(rev)
	next := Version{Rev: rev, Create: rev, Count: 1, Value: value, Lease: leaseID}
	if ok {
		next.Create, next.Count = old.Create, old.Count+1
	}
	k.versions = append(k.versions, next)
	m.changes = append(m.changes, change{rev, k, false})
}

func (m *model) delete(keys []*key, rev int64) (n int64) {
	for _, k := range keys {
		if _, ok := k.at(rev); ok {
			k.versions = append(k.versions, Version{Rev: rev, Deleted: true})
			m.changes = append(m.changes, change{rev, k, true})
			n++
		}
	}
	return n
}

// apply executes a command and returns its response as summary describes it.
func (m *model) apply(op command.Op) (string, error) {
	m.before, m.expired = len(m.changes), m.expired[:0]
	next := m.rev + 1
	switch op := op.(type) {
	case *pb.PutRequest:
		if op.Lease != 0 && !m.leases[op.Lease] {
			return "", lease.ErrNotFound
		}
		m.set(m.key(string(op.Key)), next, string(op.Value), op.Lease)
		m.rev = next
		return "put", nil
	case *pb.DeleteRangeRequest:
		n := m.delete(m.span(op.Key, op.RangeEnd), next)
		if n > 0 {
			m.rev = next
		}
		return fmt.Sprint("deleted ", n), nil
	case *pb.TxnRequest:
		return m.txn(op)
	case *command.Update:
		base, _ := m.key(string(op.Key)).at(op.Mod)
		value, err := delta.Apply(nil, []byte(base.Value), op.Delta, int(op.Length))
		if err != nil {
			return "", err
		}
		return m.txn(op.Txn(value))
	case *pb.CompactionRequest:
		if op.Revision > m.rev {
			return "", mvcc.ErrFutureRev
		}
		if op.Revision <= m.compacted {
			return "", mvcc.ErrCompacted
		}
		m.compacted = op.Revision
		return "compacted", nil
	case *pb.LeaseGrantRequest:
		if m.leases[op.ID] {
			return "", lease.ErrExists
		}
		m.leases[op.ID] = true
		return fmt.Sprint("granted ", op.ID), nil
	case *command.LeaseRevoke:
		return m.revoke(op)
	}
	return "", nil
}

func (m *model) revoke(op *command.LeaseRevoke) (string, error) {
	for _, id := range op.IDs {
		if !op.Expired && !m.leases[id] {
			return "", lease.ErrNotFound
		}
	}
	for _, id := range op.IDs {
		if !m.leases[id] {
			continue
		}
		delete(m.leases, id)
		if op.Expired {
			m.expired = append(m.expired, id)
		}
		var attached []*key
		for _, k := range m.keys {
			if v, ok := k.at(m.rev); ok && v.Lease == id {
				attached = append(attached, k)
			}
		}
		if m.delete(attached, m.rev+1) > 0 {
			m.rev++
		}
	}
	return "revoked", nil
}

func (m *model) txn(op *pb.TxnRequest) (string, error) {
	succeeded := !slices.ContainsFunc(op.Compare, func(c *pb.Compare) bool { return !m.compare(c) })
	ops := op.Failure
	if succeeded {
		ops = op.Success
	}
	for _, o := range ops {
		if put := o.GetRequestPut(); put != nil && put.Lease != 0 && !m.leases[put.Lease] {
			return "", lease.ErrNotFound
		}
	}
	text, next := fmt.Sprint("txn ", succeeded), m.rev+1
	for _, o := range ops {
		switch {
		case o.GetRequestPut() != nil:
			put := o.GetRequestPut()
			m.set(m.key(string(put.Key)), next, string(put.Value), put.Lease)
			text += "; put"
		case o.GetRequestDeleteRange() != nil:
			r := o.GetRequestDeleteRange()
			text += fmt.Sprint("; deleted ", m.delete(m.span(r.Key, r.RangeEnd), next))
		case o.GetRequestRange() != nil:
			r := o.GetRequestRange()
			text += "; " + m.rangeText(r.Key, r.RangeEnd, next)
		}
	}
	if len(m.changes) > m.before {
		m.rev = next
	}
	return text, nil
}

// compare evaluates a compare of one key.
func (m *model) compare(c *pb.Compare) bool {
	v, ok := m.key(string(c.Key)).at(m.rev)
	sign := 0
	switch c.Target {
	case pb.Compare_VALUE:
		if !ok {
			return false
		}
		sign = cmp.Compare(v.Value, string(c.GetValue()))
	case pb.Compare_VERSION:
		sign = cmp.Compare(v.Count, c.GetVersion())
	case pb.Compare_CREATE:
		sign = cmp.Compare(v.Create, c.GetCreateRevision())
	case pb.Compare_MOD:
		sign = cmp.Compare(v.Rev, c.GetModRevision())
	case pb.Compare_LEASE:
		sign = cmp.Compare(v.Lease, c.GetLease())
	}
	return [...]bool{pb.Compare_EQUAL: sign == 0, pb.Compare_GREATER: sign > 0, pb.Compare_LESS: sign < 0, pb.Compare_NOT_EQUAL: sign != 0}[c.Result]
}

// rangeText describes the keys of a range at a revision, as recordsText does.
func (m *model) rangeText(from, end []byte, rev int64) string {
	var b []byte
	for _, k := range m.span(from, end) {
		if v, ok := k.at(rev); ok {
			b = appendRecord(b, k.name, v)
		}
	}
	return string(b)
}

func appendRecord(b []byte, name string, v Version) []byte {
	return fmt.Appendf(b, "%s=%s@%d,%d,%d,%d ", name, v.Value, v.Rev, v.Create, v.Count, v.Lease)
}
