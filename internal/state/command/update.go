package command

import (
	"bytes"
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Deltas is the first level at which a guarded update can be encoded as an Update.
const Deltas = 6

// MaxExpansion bounds how many times larger a value may be than its Delta, which is padded if necessary. Any limit on
// the size of entries therefore also limits the memory and time needed to apply them. A larger factor would save more
// log space and loosen those limits.
const MaxExpansion = 16

// Update is the transaction with which Kubernetes changes an object: if the key's mod revision is Mod, put a value. The
// value is encoded as a delta against that version, which every member has if the comparison succeeds. Body: Mod,
// Lease, Get, Length and Sum as uvarints, then Key and Delta, each preceded by its length.
type Update struct {
	Key    []byte
	Mod    int64
	Lease  int64
	Get    bool   // read the key if the comparison fails
	Length uint32 // of the value
	Sum    uint32 // CRC-32C of the value
	Delta  []byte // see package delta
}

// UpdateOf converts a transaction to an Update, and also returns the value that it puts. The caller must fill in
// Length, Sum and Delta. ok is false if the transaction does not have the shape of an Update.
func UpdateOf(r *pb.TxnRequest) (u Update, value []byte, ok bool) {
	if len(r.Compare) != 1 || len(r.Success) != 1 || len(r.Failure) > 1 {
		return u, nil, false
	}
	c, put := r.Compare[0], r.Success[0].GetRequestPut()
	ok = c.Target == pb.Compare_MOD && c.Result == pb.Compare_EQUAL && c.GetModRevision() > 0 && len(c.RangeEnd) == 0 &&
		put != nil && bytes.Equal(put.Key, c.Key) && !put.PrevKv && !put.IgnoreValue && !put.IgnoreLease &&
		(len(r.Failure) == 0 || onlyGets(r.Failure[0].GetRequestRange(), c.Key))
	u = Update{Key: c.Key, Mod: c.GetModRevision(), Lease: put.GetLease(), Get: len(r.Failure) == 1}
	return u, put.GetValue(), ok
}

// onlyGets reports whether a range has the key and no other field.
func onlyGets(r *pb.RangeRequest, key []byte) bool {
	return r != nil && bytes.Equal(r.Key, key) && proto.Size(r) == 1+protowire.SizeBytes(len(key))
}

// Txn returns the transaction that puts value.
func (u *Update) Txn(value []byte) *pb.TxnRequest {
	mod := &pb.Compare_ModRevision{ModRevision: u.Mod}
	put := &pb.PutRequest{Key: u.Key, Value: value, Lease: u.Lease}
	r := &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: u.Key, Target: pb.Compare_MOD, TargetUnion: mod}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}},
	}
	if u.Get {
		r.Failure = []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: u.Key}}}}
	}
	return r
}

// size returns an upper bound on the encoded size of the command, including its length prefix.
func (u *Update) size() int {
	return binary.MaxVarintLen32 + headerBytes + 7*binary.MaxVarintLen64 + len(u.Key) + len(u.Delta)
}

func (u *Update) append(b []byte) []byte {
	get := protowire.EncodeBool(u.Get)
	for _, v := range [...]uint64{uint64(u.Mod), uint64(u.Lease), get, uint64(u.Length), uint64(u.Sum)} {
		b = binary.AppendUvarint(b, v)
	}
	return protowire.AppendBytes(protowire.AppendBytes(b, u.Key), u.Delta)
}

// decodeUpdate returns an Update that refers to body.
func decodeUpdate(body []byte) (Op, error) {
	d := reader{b: body}
	u := &Update{
		Mod: int64(d.uvarint()), Lease: int64(d.uvarint()), Get: d.uvarint() != 0, Length: d.uint32(), Sum: d.uint32(),
		Key: d.bytes(), Delta: d.bytes(),
	}
	if int64(u.Length) > MaxExpansion*int64(len(u.Delta)) {
		d.fail()
	}
	return u, d.end()
}
