package state

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// reader is the state that a transaction reads: a mvcc.Tx or a mvcc.View.
type reader interface {
	Get(key []byte) (*mvcc.Item, bool)
	Record(it *mvcc.Item) ([]byte, error)
	Items(key, end []byte, yield func(*mvcc.Item) bool)
}

// put executes a put that was checked: it writes the record and attaches the key to its lease. If the value
// or the lease is to be kept, but an earlier operation of the same transaction deleted the key, they are
// empty.
func (m *Machine) put(tx *mvcc.Tx, r *pb.PutRequest) (*pb.PutResponse, error) {
	response := new(pb.PutResponse)
	value, leaseID := r.Value, r.Lease
	if r.PrevKv && !m.unanswered || r.IgnoreValue || r.IgnoreLease {
		if old, ok := tx.Get(r.Key); ok {
			kv, err := keyValue(tx, old)
			if err != nil {
				return nil, err
			}
			if r.PrevKv {
				response.PrevKv = kv
			}
			if r.IgnoreValue {
				value = kv.Value
			}
			if r.IgnoreLease {
				leaseID = kv.Lease
			}
		}
	}
	m.moveLease(r.Key, tx.Put(r.Key, value, leaseID), leaseID)
	m.counts.Puts++
	m.counts.PutBytes += uint64(len(r.Key) + len(value))
	return response, nil
}

// checkPut returns the error of a put that cannot be executed. It writes nothing.
func (m *Machine) checkPut(look reader, r *pb.PutRequest) error {
	if r.Lease != 0 {
		if _, ok := m.leases.Get(lease.ID(r.Lease)); !ok {
			return lease.ErrNotFound
		}
	}
	if r.IgnoreValue || r.IgnoreLease {
		if _, ok := look.Get(r.Key); !ok {
			return ErrKeyNotFound
		}
	}
	return nil
}

// moveLease attaches a key that was just written to its lease and detaches it from its previous one.
func (m *Machine) moveLease(key []byte, old *mvcc.Item, leaseID int64) {
	if old != nil && old.Lease == leaseID {
		return
	}
	if old != nil && old.Lease != 0 {
		m.leases.Detach(lease.ID(old.Lease), old.Key())
	}
	if leaseID != 0 {
		m.leases.Attach(lease.ID(leaseID), string(key))
	}
}

func (m *Machine) deleteRange(tx *mvcc.Tx, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	response := new(pb.DeleteRangeResponse)
	if r.PrevKv && !m.unanswered {
		var err error
		tx.Items(r.Key, r.RangeEnd, func(it *mvcc.Item) bool {
			var kv *mvccpb.KeyValue
			if kv, err = keyValue(tx, it); err != nil {
				return false
			}
			response.PrevKvs = append(response.PrevKvs, kv)
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	deleted := tx.Delete(r.Key, r.RangeEnd)
	for _, it := range deleted {
		if it.Lease != 0 {
			m.leases.Detach(lease.ID(it.Lease), it.Key())
		}
	}
	response.Deleted = int64(len(deleted))
	m.counts.Deletes++
	return response, nil
}

// keyValue reads a live key's record.
func keyValue(look reader, it *mvcc.Item) (*mvccpb.KeyValue, error) {
	record, err := look.Record(it)
	if err != nil {
		return nil, err
	}
	kv := new(mvccpb.KeyValue)
	if err := proto.Unmarshal(record, kv); err != nil {
		return nil, fmt.Errorf("read the record of %q: %w", it.Key(), err)
	}
	return kv, nil
}

// Query converts a range request from etcd's type.
func Query(r *pb.RangeRequest) mvcc.RangeQuery {
	return mvcc.RangeQuery{
		Key: r.Key, End: r.RangeEnd, Rev: mvcc.Rev(r.Revision), Limit: r.Limit,
		Sort: mvcc.Sort(r.SortOrder), Target: mvcc.Target(r.SortTarget),
		KeysOnly: r.KeysOnly, CountOnly: r.CountOnly,
		MinMod: mvcc.Rev(r.MinModRevision), MaxMod: mvcc.Rev(r.MaxModRevision),
		MinCreate: mvcc.Rev(r.MinCreateRevision), MaxCreate: mvcc.Rev(r.MaxCreateRevision),
	}
}

// rangeResponse converts the result of a range to etcd's type and releases its memory.
func rangeResponse(result *mvcc.RangeResult) (*pb.RangeResponse, error) {
	response := new(pb.RangeResponse)
	for _, frame := range result.Frames {
		if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(frame, response); err != nil {
			return nil, fmt.Errorf("read the records of a range: %w", err)
		}
	}
	response.Header = &pb.ResponseHeader{Revision: int64(result.Rev)}
	response.More, response.Count = result.More, result.Count
	result.Release()
	return response, nil
}
