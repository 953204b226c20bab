package peer

import (
	"context"
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/lessor"
	"github.com/keelson-db/keelson/internal/state/lease"
)

// fakeLessor is a Lessor and a Promoter that knows lease 5 and learner 5.
type fakeLessor struct {
	err error
}

func (c fakeLessor) Renew(_ context.Context, id lease.ID) (int64, error) {
	if id == 5 {
		return 60, c.err
	}
	return 0, c.err
}

func (c fakeLessor) TimeToLive(_ context.Context, id lease.ID) (left, granted int64, ok bool, err error) {
	if id == 5 {
		return -1, 1 << 40, true, c.err
	}
	return 0, 0, false, c.err
}

func (c fakeLessor) Promote(_ context.Context, id uint64) error {
	if id == 5 {
		return c.err
	}
	return rpctypes.ErrGRPCLearnerNotReady
}

func TestLeaderClient(t *testing.T) {
	answers := LeaderRequestHandler{Lessor: fakeLessor{}, Promoter: fakeLessor{}}
	sites := newTestCluster(t, 2, func(o *Options) {
		o.RequestHandler = requestHandlerFunc(func(ctx context.Context, from uint64, kind RequestKind, body []byte) ([]byte, error) {
			return answers.HandleRequest(ctx, from, kind, body)
		})
	})
	sites[0].start()
	sites[1].start()
	waitConnected(t, sites...)
	said := replication.Status{ID: 1, Leader: 2}
	leader, ctx := NewLeaderClient(sites[0].mesh, func() replication.Status { return said }), testContext(t)
	if ttl, err := leader.Renew(ctx, 5); ttl != 60 || err != nil {
		t.Errorf("renew: %d, %v", ttl, err)
	}
	if ttl, err := leader.Renew(ctx, -6); ttl != 0 || err != nil {
		t.Errorf("renew a lease that is not there: %d, %v", ttl, err)
	}
	if left, granted, ok, err := leader.TimeToLive(ctx, 5); left != -1 || granted != 1<<40 || !ok || err != nil {
		t.Errorf("time to live: %d, %d, %v, %v", left, granted, ok, err)
	}
	if left, granted, ok, err := leader.TimeToLive(ctx, 6); left != 0 || granted != 0 || ok || err != nil {
		t.Errorf("time to live of a lease that is not there: %d, %d, %v, %v", left, granted, ok, err)
	}
	if err := leader.Promote(ctx, 5); err != nil {
		t.Errorf("promote: %v", err)
	}
	err := leader.Promote(ctx, 6)
	if !errors.Is(err, rpctypes.ErrGRPCLearnerNotReady) || status.Code(err) != codes.FailedPrecondition {
		t.Errorf("promote a learner that is not ready: %v", err)
	}
	for _, c := range []struct{ there, here error }{
		{lessor.ErrNotPrimary, lessor.ErrNotPrimary}, {rpctypes.ErrGRPCNotLeader, rpctypes.ErrGRPCNotLeader},
	} {
		answers = LeaderRequestHandler{Lessor: fakeLessor{err: c.there}, Promoter: fakeLessor{err: c.there}}
		_, err1 := leader.Renew(ctx, 5)
		_, _, _, err2 := leader.TimeToLive(ctx, 5)
		if err3 := leader.Promote(ctx, 5); !errors.Is(err1, c.here) || !errors.Is(err2, c.here) || !errors.Is(err3, c.here) {
			t.Errorf("%v comes as %v, %v, %v", c.there, err1, err2, err3)
		}
	}
	// Other errors do not become gRPC statuses, which would look like answers of the leader.
	answers = LeaderRequestHandler{Lessor: fakeLessor{err: errors.New("trouble")}, Promoter: fakeLessor{err: errors.New("trouble")}}
	for _, leads := range []uint64{0, 1, 2, 9} {
		said = replication.Status{ID: 1, Leader: leads}
		_, err1 := leader.Renew(ctx, 5)
		err2 := leader.Promote(ctx, 5)
		var has interface{ GRPCStatus() *status.Status }
		if err1 == nil || err2 == nil || errors.As(err1, &has) || errors.As(err2, &has) {
			t.Errorf("with leader %d: %v, %v", leads, err1, err2)
		}
	}
	if _, err := answers.HandleRequest(ctx, 2, RequestRenew, []byte{1}); err == nil {
		t.Error("a request about one byte is answered")
	}
	if _, err := answers.HandleRequest(ctx, 2, 99, make([]byte, 8)); !errors.Is(err, ErrUnknownRequest) {
		t.Errorf("an unknown request: %v", err)
	}
}
