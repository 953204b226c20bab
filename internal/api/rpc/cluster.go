package rpc

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// ErrNoMembership is returned for changes that only a cluster with a quorum has.
var ErrNoMembership = status.Error(codes.FailedPrecondition, "servers above a SQL datastore have no quorum and no peers: start or stop a server to add or remove it")

// clusterServer implements the Cluster service. As in etcd, it authorizes changes of the membership before
// they are proposed, because they do not carry the caller's identity.
type clusterServer struct {
	headers
	access
	replica       Replica
	table         *membership.Table
	rules         reconfig
	promoter      *Promoter
	updates       *typedProposer[[]*pb.Member]
	maxLearners   int
	leaderTimeout time.Duration // of a request to the leader
	log           *slog.Logger

	addLearnerSem chan struct{} // holds a token while a learner is counted and added
}

func newClusterServer(d Deps) *clusterServer {
	return &clusterServer{
		headers: d.headers(), access: d.access(), replica: d.Replica, table: d.Machine.Members(),
		rules: d.reconfig(), promoter: NewPromoter(d),
		updates:     newTypedProposer[[]*pb.Member](d, "ClusterMemberUpdate", nil),
		maxLearners: d.MaxLearners, leaderTimeout: d.requestTimeout(), log: d.Log, addLearnerSem: make(chan struct{}, 1),
	}
}

func clusterMethods(d Deps) serviceMethods {
	c := newClusterServer(d)
	return serviceMethods{unary: map[string]unaryMethod{
		"MemberAdd":     selfAuthorizedMethod(c.memberAdd),
		"MemberRemove":  preauthorizedMethod(c.access, c.memberRemove),
		"MemberUpdate":  proposedMethod(c.memberUpdate),
		"MemberPromote": preauthorizedMethod(c.access, c.memberPromote),
		"MemberList":    selfAuthorizedMethod(c.memberList),
	}}
}

// memberList authorizes the caller last, so that the permissions are not older than the read.
func (s *clusterServer) memberList(ctx context.Context, r *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	if r.Linearizable {
		if err := s.replica.LinearizableReadNotify(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.authorize(ctx, r); err != nil {
		return nil, err
	}
	return &pb.MemberListResponse{Header: s.headerWithoutRevision(), Members: state.MemberList(s.table)}, nil
}

// memberAdd validates the URLs before it authorizes the caller, as etcd does.
func (s *clusterServer) memberAdd(ctx context.Context, r *pb.MemberAddRequest) (*pb.MemberAddResponse, error) {
	urls, err := peerURLs(r.PeerURLs)
	if err != nil {
		return nil, err
	}
	if err := s.authorize(ctx, r); err != nil {
		return nil, err
	}
	id, list, err := s.add(ctx, urls, r.IsLearner)
	if err != nil {
		return nil, err
	}
	return &pb.MemberAddResponse{
		Header: s.headerWithoutRevision(), Members: list, Member: &pb.Member{ID: id, PeerURLs: urls, IsLearner: r.IsLearner},
	}, nil
}

// add adds a member if the reconfiguration rules allow it, and returns its ID and the members afterwards. It
// sorts urls.
func (s *clusterServer) add(ctx context.Context, urls []string, learner bool) (id uint64, list []*pb.Member, err error) {
	if err := s.rules.validateAdd(learner); err != nil {
		return 0, nil, err
	}
	slices.Sort(urls)
	c := command.MemberChange{Kind: command.AddVoter, Member: s.unusedMemberID(urls), PeerURLs: urls}
	if learner {
		c.Kind = command.AddLearner
		list, err = s.addLearner(ctx, c)
	} else {
		list, err = s.rules.proposeMemberChange(ctx, c)
	}
	if err != nil {
		return 0, nil, err
	}
	s.logChange(ctx, "member added", c.Member)
	return c.Member, list, nil
}

// addLearner adds a learner unless there are maxLearners already. A member that exists, was removed or uses a
// known URL is left to the state, whose error takes precedence.
func (s *clusterServer) addLearner(ctx context.Context, add command.MemberChange) ([]*pb.Member, error) {
	select {
	case s.addLearnerSem <- struct{}{}:
		defer func() { <-s.addLearnerSem }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := readIndexBeforeWrite(ctx, s.replica); err != nil {
		return nil, err
	}
	learners, known := 0, s.table.Removed(membership.ID(add.Member))
	for _, m := range s.table.List() {
		if m.Learner && !m.Replica {
			learners++
		}
		added := func(u string) bool { return slices.Contains(add.PeerURLs, u) }
		known = known || uint64(m.ID) == add.Member || slices.ContainsFunc(m.PeerURLs, added)
	}
	if !known && learners >= s.maxLearners {
		return nil, rpctypes.ErrGRPCTooManyLearners
	}
	return s.rules.proposeMemberChange(ctx, add)
}

func (s *clusterServer) memberRemove(ctx context.Context, r *pb.MemberRemoveRequest) (*pb.MemberRemoveResponse, error) {
	list, err := s.remove(ctx, r.ID)
	if err != nil {
		return nil, err
	}
	return &pb.MemberRemoveResponse{Header: s.headerWithoutRevision(), Members: list}, nil
}

// remove removes a member if the reconfiguration rules allow it, and returns the remaining members.
func (s *clusterServer) remove(ctx context.Context, id uint64) ([]*pb.Member, error) {
	if err := s.rules.validateRemove(id); err != nil {
		return nil, err
	}
	list, err := s.rules.proposeMemberChange(ctx, command.MemberChange{Kind: command.RemoveMember, Member: id})
	if err != nil {
		return nil, err
	}
	s.logChange(ctx, "member removed", id)
	return list, nil
}

// memberUpdate replaces the peer URLs of a member. etcd accepts any string, and its members exit when they
// try to use an invalid one; this server refuses it.
func (s *clusterServer) memberUpdate(ctx context.Context, r *pb.MemberUpdateRequest) (*pb.MemberUpdateResponse, error) {
	if err := s.authorize(ctx, r); err != nil {
		return nil, err
	}
	urls, invalid := peerURLs(r.PeerURLs)
	if invalid != nil {
		if err := readIndexBeforeWrite(ctx, s.replica); err != nil {
			return nil, err
		}
		if _, ok := s.table.Get(membership.ID(r.ID)); !ok {
			return nil, membership.ErrNotFound
		}
		return nil, invalid
	}
	if s.rules.cluster == nil {
		return nil, ErrNoMembership
	}
	list, err := s.updates.propose(ctx, &command.MemberUpdate{ID: r.ID, PeerURLs: urls})
	if err != nil {
		return nil, err
	}
	s.logChange(ctx, "peer URLs of a member changed", r.ID)
	return &pb.MemberUpdateResponse{Header: s.headerWithoutRevision(), Members: list}, nil
}

// memberPromote makes a learner a voter. The leader decides whether the learner is ready.
func (s *clusterServer) memberPromote(ctx context.Context, r *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	list, err := s.promote(ctx, r.ID)
	if err == nil && list == nil {
		err = errorAfterWrite(s.replica.LinearizableReadNotify(ctx)) // the leader may have applied more than this member
		list = state.MemberList(s.table)
	}
	if err != nil {
		return nil, err
	}
	s.logChange(ctx, "learner promoted", r.ID)
	return &pb.MemberPromoteResponse{Header: s.headerWithoutRevision(), Members: list}, nil
}

// promote asks the leader to make a learner a voter. It returns the members afterwards only if this member is
// the leader.
func (s *clusterServer) promote(ctx context.Context, id uint64) ([]*pb.Member, error) {
	before, _ := s.table.Get(membership.ID(id))
	repeated := false
	// The request is repeated if its outcome is unknown. Then the answer that the member is no learner says that the first one succeeded.
	check := func(err error) error {
		if repeated && before.Learner && errors.Is(toGRPCError(err), rpctypes.ErrGRPCMemberNotLearner) {
			return nil
		}
		repeated = true
		return err
	}
	list, err := leaderRequest[[]*pb.Member]{
		local: func(ctx context.Context) ([]*pb.Member, error) {
			list, err := s.promoter.promote(ctx, id)
			return list, check(err)
		},
		remote: func(ctx context.Context) ([]*pb.Member, error) {
			if s.rules.cluster == nil {
				return nil, ErrNoMembership
			}
			return nil, check(s.rules.cluster.Promote(ctx, id))
		},
		isFinal: isLeaderResponse,
	}.do(ctx, s.replica, s.leaderTimeout)
	return list, errorAfterWrite(err)
}

// isLeaderResponse reports whether an error is the leader's final answer to the client. A change that the leader
// has not proposed, because it is stopping or has lost its quorum, is sent to the next leader.
func isLeaderResponse(err error) bool {
	s, ok := status.FromError(err)
	return ok && !retriedByClient(s.Code()) && s.Message() != rpctypes.ErrorDesc(rpctypes.ErrGRPCNotLeader)
}

// logChange logs a change of the membership and the client that requested it.
func (s *clusterServer) logChange(ctx context.Context, what string, id uint64) {
	attrs := append(callerAttrs(ctx), slog.String("member", strconv.FormatUint(id, 16)))
	s.log.LogAttrs(ctx, slog.LevelInfo, what, attrs...)
}
