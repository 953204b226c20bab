package rpc

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/throttle"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// abandonedCountInterval is how often the leader looks for a prefix that nobody goes on counting.
const abandonedCountInterval = 10 * time.Second

// errQuotasUnsupported is returned while a member may still run a release without quotas.
var errQuotasUnsupported = status.Error(codes.FailedPrecondition,
	`keelson: quotas need feature level 6, which a cluster reaches seconds after every member runs this release: try again, or upgrade the others (see "keelson status")`)

// quotasServer implements the Quotas service.
type quotasServer struct {
	access
	member   uint64
	throttle *throttle.Throttle
	changes  *typedProposer[*keelsonpb.SetQuotaResponse]
}

func newQuotasServer(d Deps) *quotasServer {
	return &quotasServer{d.access(), d.MemberID, d.usage.Throttle, newTypedProposer[*keelsonpb.SetQuotaResponse](d, "QuotaSet", nil)}
}

func (s *quotasServer) methods() serviceMethods {
	return serviceMethods{unary: map[string]unaryMethod{
		"Set": preauthorizedMethod(s.access, s.set), "List": preauthorizedMethod(s.access, s.list),
	}}
}

func (s *quotasServer) set(ctx context.Context, r *keelsonpb.SetQuotaRequest) (*keelsonpb.SetQuotaResponse, error) {
	if err := quota.Validate(r); err != nil {
		return nil, status.Error(codes.InvalidArgument, "keelson: "+err.Error())
	}
	if s.machine.Level() < command.Quotas {
		return nil, errQuotasUnsupported
	}
	out, err := s.changes.propose(ctx, r)
	if err != nil || r.Remove {
		return out, err
	}
	// If counting fails, the quota is set all the same: the response says that it is not counted yet, and the leader goes on.
	_ = s.count(ctx)
	if q := s.machine.Quotas().Get(quota.SubjectOf(r)); q != nil {
		out.Quota = throttle.Describe(q)
	}
	return out, nil
}

func (s *quotasServer) list(ctx context.Context, _ *keelsonpb.ListQuotasRequest) (*keelsonpb.ListQuotasResponse, error) {
	if err := s.replica.LinearizableReadNotify(ctx); err != nil {
		return nil, err
	}
	return &keelsonpb.ListQuotasResponse{Quotas: s.throttle.Quotas()}, nil
}

// count proposes one step after the other until all prefixes are counted. Other commands are applied in between.
func (s *quotasServer) count(ctx context.Context) error {
	for s.machine.Quotas().Counting() {
		if _, err := s.replica.Propose(ctx, new(command.QuotaCount)); err != nil {
			return err
		}
	}
	return nil
}

// run finishes the counts whose client or member has gone. It returns when ctx is done.
func (s *quotasServer) run(ctx context.Context) error {
	ticker := time.NewTicker(abandonedCountInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if s.replica.Status().Leader == s.member {
			_ = s.count(ctx) // tried again at the next tick
		}
	}
}

// takeTurn counts a request for the rates of its user and its prefixes. It returns nil if the request may go on now.
func (u *usageRecorder) takeTurn(ctx context.Context, request any) *throttle.Turn {
	if !u.Throttle.Active() {
		return nil
	}
	switch request.(type) {
	case *pb.RangeRequest, *pb.PutRequest, *pb.TxnRequest:
	default:
		return nil
	}
	by := u.client(ctx)
	rates := u.Throttle.Rates(by.User, request)
	if len(rates) == 0 || u.authorize(ctx, request) != nil {
		return nil // a caller without permission is refused later, and must not use up the rate of others
	}
	deadline, _ := ctx.Deadline()
	return u.Throttle.Take(by, rates, deadline)
}

// recordFailure remembers the client of a call for which a prefix had no room.
func (u *usageRecorder) recordFailure(ctx context.Context, err error) {
	if full, ok := errors.AsType[*quota.ExceededError](err); ok {
		u.Throttle.Refused(u.client(ctx), full)
	}
}
