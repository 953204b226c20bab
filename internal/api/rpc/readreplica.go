package rpc

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/state/command"
)

// ErrReplicaLevel refuses a read replica in a cluster whose members do not all know replicas.
var ErrReplicaLevel = errors.New("the cluster cannot have read replicas yet, because a member runs an earlier release: " +
	`upgrade all members, which "keelson member list" shows with their versions`)

// errPromoteReplica refuses to promote a read replica. To operators for etcd it looks like a learner, and they promote every one.
var errPromoteReplica = status.Error(codes.FailedPrecondition,
	"the member is a read replica, which never votes: to make it a voter, remove it and let it join without --read-replica")

// AddReplica adds a read replica and returns its ID. It changes no quorum, so the rules for other members do not apply.
func (m *Membership) AddReplica(ctx context.Context, addresses []string) (uint64, error) {
	urls, err := peerURLs(addresses)
	if err != nil {
		return 0, err
	}
	if m.server.machine.Level() < command.ReadReplicas {
		return 0, ErrReplicaLevel
	}
	slices.Sort(urls)
	c := command.MemberChange{Kind: command.AddReplica, Member: m.server.unusedMemberID(urls), PeerURLs: urls}
	if _, err := m.server.rules.proposeMemberChange(ctx, c); err != nil {
		return 0, err
	}
	return c.Member, nil
}
