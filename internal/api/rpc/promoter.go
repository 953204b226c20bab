package rpc

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// readyTenths is how many tenths of the committed log a learner must have replicated to become a voter.
	readyTenths = 9
	// readyTimeout is how long the leader waits for a learner's progress, which each heartbeat updates.
	readyTimeout = 300 * time.Millisecond
)

// Promoter makes learners voters. It works on the leader only, which knows the progress of a learner, and
// serves this member's clients and other members. They authorize their callers.
type Promoter struct {
	replica Replica
	members *membership.Table
	rules   reconfig
	metrics *metrics.Server
	log     *slog.Logger
}

// NewPromoter builds a Promoter. It uses only Replica, Cluster, Machine, Metrics, Log, MemberID and
// StrictReconfigCheck of d.
func NewPromoter(d Deps) *Promoter {
	return &Promoter{replica: d.Replica, members: d.Machine.Members(), rules: d.reconfig(), metrics: d.Metrics.Server, log: d.Log}
}

// Promote makes a learner that has caught up a voter. Its error is the gRPC status that the client gets. On a
// member that does not lead it is rpctypes.ErrGRPCNotLeader, and the request should go to another member.
func (p *Promoter) Promote(ctx context.Context, id uint64) error {
	_, err := p.promote(ctx, id)
	return toGRPCError(err)
}

// promote also returns the members after the change.
func (p *Promoter) promote(ctx context.Context, id uint64) ([]*pb.Member, error) {
	list, err := p.tryPromote(ctx, id)
	switch {
	case err == nil:
		p.metrics.LearnerPromoteSuccesses.Inc()
		p.log.Info("promoted a learner to a voter", slog.String("member", strconv.FormatUint(id, 16)))
	case !errors.Is(err, replication.ErrNotLeader):
		p.metrics.LearnerPromoteFailures.WithLabelValues(rpctypes.ErrorDesc(toGRPCError(err))).Inc()
		p.log.Warn("could not promote a learner: it stays a learner", slog.String("member", strconv.FormatUint(id, 16)), slog.String("error", err.Error()))
	}
	return list, err
}

func (p *Promoter) tryPromote(ctx context.Context, id uint64) ([]*pb.Member, error) {
	if err := p.waitCaughtUp(ctx, id); err != nil {
		return nil, err
	}
	if err := p.rules.validatePromote(); err != nil {
		return nil, err
	}
	return p.rules.proposeMemberChange(ctx, command.MemberChange{Kind: command.PromoteMember, Member: id})
}

// waitCaughtUp returns an error if the member is far behind. As in etcd, whether it is a learner is checked
// later.
func (p *Promoter) waitCaughtUp(ctx context.Context, id uint64) error {
	if !isLeader(p.replica) {
		return replication.ErrNotLeader
	}
	if err := waitApplied(ctx, p.replica); err != nil {
		return err
	}
	switch m, ok := p.members.Get(membership.ID(id)); {
	case !ok:
		return membership.ErrNotFound
	case m.Replica:
		return errPromoteReplica
	}
	if p.rules.cluster == nil {
		return ErrNoMembership
	}
	s, timeout := p.replica.Status(), time.After(readyTimeout)
	for {
		all := p.rules.cluster.Progress()
		switch {
		case all == nil || !isLeader(p.replica):
			return replication.ErrNotLeader
		case id == s.ID || all[id].Match*10 >= s.Commit*readyTenths: // a member added just now is missing in all
			return nil
		}
		select {
		case <-time.After(leaderRetryInterval):
		case <-timeout:
			return rpctypes.ErrGRPCLearnerNotReady
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// proposeMemberChange proposes a change of the membership and returns the members after it.
func (l links) proposeMemberChange(ctx context.Context, c command.MemberChange) ([]*pb.Member, error) {
	if l.cluster == nil {
		return nil, ErrNoMembership
	}
	start := time.Now()
	res, err := l.cluster.ChangeMembership(ctx, c)
	if err = l.explainTimeout(err, start); err == nil {
		err = res.Err
	}
	if err != nil {
		return nil, err
	}
	return res.Response.([]*pb.Member), nil
}
