package state

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state/mvcc"
)

func TestUnansweredCommandHasSameEffectAndNoRecords(t *testing.T) {
	value := make([]byte, 1000)
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("a")}}},
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a"), PrevKv: true}}},
		{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("b"), PrevKv: true}}},
	}}
	apply := func(answered bool) (state string, records int) {
		f := newFixture(t, vfs.NewMem(), mvcc.Options{})
		f.applyGroup(&pb.PutRequest{Key: []byte("a"), Value: value}, &pb.PutRequest{Key: []byte("b"), Value: value})
		f.m.Begin()
		f.m.SetAnswered(answered)
		r, err := f.m.Apply(txn)
		f.must(err)
		f.must(f.m.Commit(positionOf(3)))
		return f.fullText(), proto.Size(r.Response.(*pb.TxnResponse)) / len(value)
	}
	want, three := apply(true)
	if got, none := apply(false); got != want || three != 3 || none != 0 {
		t.Errorf("%d and %d records; the states are\n%s\n%s", three, none, want, got)
	}
}
