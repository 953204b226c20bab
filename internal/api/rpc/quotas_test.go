package rpc

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/command"
)

func TestFullPrefixNamesItselfAndItsClient(t *testing.T) {
	const keys = 5000 // more than two steps of a count
	f, ctx := newFixture(t, nil), t.Context()
	for i := 0; i < keys; i += 100 {
		txn := new(pb.TxnRequest)
		for j := range 100 {
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: fmt.Append(nil, "a/", i+j)}}})
		}
		if _, err := f.kv.Txn(ctx, txn); err != nil {
			t.Fatal(err)
		}
	}
	set, err := keelsonpb.NewQuotasClient(f.conn).Set(ctx, &keelsonpb.SetQuotaRequest{Prefix: []byte("a/"), MaxKeys: proto.Int64(keys)})
	if err != nil || set.Quota.Keys != keys || set.Quota.Counting {
		t.Fatalf("set: %v, %v", set, err)
	}
	_, err = f.kv.Put(ctx, &pb.PutRequest{Key: []byte("a/new")})
	if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), `prefix "a/" holds 5000 of at most 5000 keys`) {
		t.Errorf("put: %v", err)
	}
	f.put(t, "b", "goes on")
	top := f.services.Top(&keelsonpb.TopRequest{})
	if len(top.HeldBack) != 1 || top.HeldBack[0].Limit != "keys" || len(top.Quotas) != 1 {
		t.Errorf("top: %v", top)
	}
}

func TestQuotasNeedTheirLevel(t *testing.T) {
	f := newFixtureWithMachine(t, newMachineOfLevel(t, command.Quotas-1), nil)
	_, err := keelsonpb.NewQuotasClient(f.conn).Set(t.Context(), &keelsonpb.SetQuotaRequest{Prefix: []byte("a/"), MaxKeys: proto.Int64(1)})
	wantError(t, "set", err, errQuotasUnsupported)
}
