package rpc

import (
	"context"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/keelson-db/keelson/internal/state"
)

// Each test of this file tries a published vulnerability of etcd.

// toRequestOp wraps a request in an operation of a transaction.
func toRequestOp(request any) *pb.RequestOp {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	case *pb.PutRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	case *pb.DeleteRangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: request.(*pb.TxnRequest)}}
}

// CVE-2026-33413: alarms, members and leases were accessible without authentication.
func TestAlarmsMembersAndLeasesRequireAuth(t *testing.T) {
	w := newAuthFixture(t, nil)
	w.must(t, &pb.LeaseGrantRequest{ID: leaseOfK, TTL: 60})
	keepAlive := func(ctx context.Context) error {
		stream, err := w.lease.LeaseKeepAlive(ctx)
		if err != nil {
			return err
		}
		if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: leaseOfK}); err != nil {
			return err
		}
		_, err = stream.Recv()
		return err
	}
	for name, call := range map[string]func(context.Context) error{
		"alarm list": func(ctx context.Context) error {
			_, err := w.maintenance.Alarm(ctx, &pb.AlarmRequest{})
			return err
		},
		"alarm raise": func(ctx context.Context) error {
			_, err := w.maintenance.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT})
			return err
		},
		"member list": func(ctx context.Context) error {
			_, err := w.cluster.MemberList(ctx, &pb.MemberListRequest{})
			return err
		},
		"lease grant": func(ctx context.Context) error {
			_, err := w.lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60})
			return err
		},
		"lease revoke": func(ctx context.Context) error {
			_, err := w.lease.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: leaseOfK})
			return err
		},
		"lease time to live": func(ctx context.Context) error {
			_, err := w.lease.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: leaseOfK})
			return err
		},
		"lease list": func(ctx context.Context) error {
			_, err := w.lease.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
			return err
		},
		"lease keep alive": keepAlive,
	} {
		wantError(t, name+" by nobody", call(w.as(nobody)), rpctypes.ErrGRPCUserEmpty)
		wantError(t, name+" with a wrong token", call(w.as(unknown)), rpctypes.ErrGRPCInvalidAuthToken)
	}
	if alarms := w.deps.Machine.Alarms(); len(alarms) != 0 {
		t.Errorf("alarms %v", alarms)
	}
	if _, ok := w.deps.Machine.Leases().Get(leaseOfK); !ok || w.deps.Machine.Leases().Len() != 1 {
		t.Error("leases have changed")
	}
}

// CVE-2026-33343: requests nested in a transaction were executed without authorization.
func TestNestedTxnsAreAuthorized(t *testing.T) {
	w := newAuthFixture(t, nil)
	w.must(t, &pb.PutRequest{Key: keySecret, Value: []byte("kept")})
	for name, op := range map[string]*pb.RequestOp{
		"put":    toRequestOp(&pb.PutRequest{Key: keySecret, Value: []byte("taken")}),
		"range":  toRequestOp(&pb.RangeRequest{Key: keySecret}),
		"delete": toRequestOp(&pb.DeleteRangeRequest{Key: keySecret}),
		"compare": toRequestOp(&pb.TxnRequest{Compare: []*pb.Compare{{
			Key: keySecret, Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: []byte("kept")},
		}}}),
	} {
		in := &pb.TxnRequest{Success: []*pb.RequestOp{op}}
		for depth := 0; depth < 5; depth++ {
			for _, r := range []*pb.TxnRequest{in, {Failure: in.Success}} { // also in the branch that is not taken
				_, err := w.kv.Txn(w.as(ranger), r)
				wantError(t, name, err, rpctypes.ErrGRPCPermissionDenied)
			}
			in = &pb.TxnRequest{Success: []*pb.RequestOp{toRequestOp(in)}}
		}
	}
	got, err := w.kv.Range(w.as(root), &pb.RangeRequest{Key: keySecret})
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "kept" {
		t.Errorf("%v, %v", got, err)
	}
}

// CVE-2026-44283: within a transaction, a put's previous value and lease were not authorized.
func TestTxnAuthorizesPrevKVAndLease(t *testing.T) {
	w := newAuthFixture(t, nil)
	w.must(t, &pb.LeaseGrantRequest{ID: leaseOfSecret, TTL: 60})
	w.must(t, &pb.PutRequest{Key: keySecret, Lease: leaseOfSecret})
	w.must(t, &pb.PutRequest{Key: keyK, Value: []byte("unread")})
	before := w.deps.Machine.KV().Stats().Rev
	for name, op := range map[string]*pb.RequestOp{
		"put with the old record":    toRequestOp(&pb.PutRequest{Key: keyK, PrevKv: true}),
		"delete with the old record": toRequestOp(&pb.DeleteRangeRequest{Key: keyK, PrevKv: true}),
		"put with a foreign lease":   toRequestOp(&pb.PutRequest{Key: keyK, Lease: leaseOfSecret}),
	} {
		_, err := w.kv.Txn(w.as(writer), &pb.TxnRequest{Success: []*pb.RequestOp{op}})
		wantError(t, name, err, rpctypes.ErrGRPCPermissionDenied)
		_, err = w.kv.Txn(w.as(writer), &pb.TxnRequest{Success: []*pb.RequestOp{toRequestOp(&pb.TxnRequest{Failure: []*pb.RequestOp{op}})}})
		wantError(t, name+", nested", err, rpctypes.ErrGRPCPermissionDenied)
	}
	if after := w.deps.Machine.KV().Stats().Rev; after != before {
		t.Errorf("the revision changed from %d to %d", before, after)
	}
}

// GHSA-xg4h: a watch from a key to the end was authorized as if it were for that key only.
func TestWatchFromKeyIsAuthorizedForWholeRange(t *testing.T) {
	w := newAuthFixture(t, nil)
	w.role(t, "from-k", authpb.Permission_READ, "k", "\x00")
	w.must(t, &pb.AuthUserGrantRoleRequest{User: plain, Role: "from-k"})
	stream := w.openWatch(t, ranger)
	denied := rpctypes.ErrGRPCPermissionDenied.Error()
	for _, r := range []*pb.WatchCreateRequest{
		{Key: keyK, RangeEnd: unboundedEnd}, {Key: keyL, RangeEnd: unboundedEnd}, {Key: unboundedEnd, RangeEnd: unboundedEnd}, {RangeEnd: unboundedEnd},
	} {
		stream.create(t, r)
		if got := stream.next(t); !got.Created || !got.Canceled || got.WatchId != -1 || got.CancelReason != denied {
			t.Errorf("%v: %v", r, got)
		}
	}
	stream.create(t, &pb.WatchCreateRequest{Key: keyK, RangeEnd: keyN})
	if got := stream.next(t); !got.Created || got.Canceled {
		t.Errorf("within the range: %v", got)
	}
	w.must(t, &pb.PutRequest{Key: keySecret})
	w.must(t, &pb.PutRequest{Key: keyK})
	if got := stream.next(t); len(got.Events) != 1 || string(got.Events[0].Kv.Key) != "k" {
		t.Errorf("%v", got)
	}

	allowed := w.openWatch(t, plain)
	allowed.create(t, &pb.WatchCreateRequest{Key: keyK, RangeEnd: unboundedEnd})
	if got := allowed.next(t); !got.Created || got.Canceled {
		t.Errorf("with permission for all keys from k on: %v", got)
	}
}

// e#22386: while the database was full, requests were not authorized, and any client could disable
// authentication.
func TestAuthIsEnforcedWhileDatabaseIsFull(t *testing.T) {
	quota := new(fullQuota)
	w := newAuthFixture(t, func(d *Deps) { d.Space = quota })
	w.raiseAs(w.as(root), t, testMemberID, pb.AlarmType_NOSPACE)
	for _, who := range []string{nobody, plain, ranger} {
		want := rpctypes.ErrGRPCPermissionDenied
		if who == nobody {
			want = rpctypes.ErrGRPCUserEmpty
		}
		_, err := w.auth.AuthDisable(w.as(who), &pb.AuthDisableRequest{})
		wantError(t, "disable authentication as "+who, err, want)
		_, err = w.auth.UserChangePassword(w.as(who), &pb.AuthUserChangePasswordRequest{Name: root, Password: "mine"})
		wantError(t, "change root's password as "+who, err, want)
		_, err = w.auth.UserGrantRole(w.as(who), &pb.AuthUserGrantRoleRequest{User: plain, Role: root})
		wantError(t, "become root as "+who, err, want)
		_, err = w.kv.DeleteRange(w.as(who), &pb.DeleteRangeRequest{Key: keySecret})
		wantError(t, "delete as "+who, err, want)
		_, err = w.kv.Put(w.as(who), &pb.PutRequest{Key: keySecret})
		wantError(t, "put as "+who, err, toGRPCError(state.ErrNoSpace))
	}
	if !w.deps.Machine.Auth().View().Enabled() {
		t.Error("authentication is disabled")
	}
}
