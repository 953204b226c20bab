package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"

	"github.com/keelson-db/keelson/internal/api/rpc"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/server/bootstrap"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// errReplacedMemberActive reports that the member to be replaced is connected, so it has not lost its data.
var errReplacedMemberActive = errors.New("the member to be replaced is connected, so it has not lost its data: check whether two servers have the same peer URLs")

// promotePause is the time between two requests of a learner to become a voter.
const promotePause = time.Second

// handleJoin adds a new member as a learner or a read replica. If a member has lost its data, handleJoin removes it and adds it again.
func (ms *members) handleJoin(ctx context.Context, r bootstrap.JoinRequest) (bootstrap.JoinResponse, error) {
	if ms.requiresJoinToken() && !ms.joinTokens.check(r.Secret) {
		return bootstrap.JoinResponse{}, bootstrap.ErrInvalidToken
	}
	if err := ms.replica.LinearizableReadNotify(ctx); err != nil {
		return bootstrap.JoinResponse{}, fmt.Errorf("%w: %w", bootstrap.ErrJoinUnavailable, err)
	}
	members := ms.data.machine.Members()
	if r.Replaces != 0 {
		if err := ms.removeReplacedMember(ctx, r); err != nil {
			return bootstrap.JoinResponse{}, err
		}
	}
	id, asked := ms.findPendingMember(r.PeerURLs)
	if asked && members.IsReplica(id) != r.Replica {
		return bootstrap.JoinResponse{}, fmt.Errorf("member %[1]x was added at these peer URLs as another kind of member and has not started: "+
			`add or drop --read-replica, or run "keelson member remove %[1]x" first`, uint64(id))
	}
	if !asked {
		var err error
		if id, err = ms.addJoiner(ctx, r); err != nil {
			return bootstrap.JoinResponse{}, joinError(err)
		}
	}
	leader := membership.ID(ms.replica.Status().Leader)
	return bootstrap.JoinResponse{Cluster: members.ClusterID(), Local: id, Members: members.List(), Leader: leader}, nil
}

// addJoiner adds the member of a request.
func (ms *members) addJoiner(ctx context.Context, r bootstrap.JoinRequest) (membership.ID, error) {
	add, kind := ms.membership.AddLearner, "learner"
	if r.Replica {
		add, kind = ms.membership.AddReplica, "read replica"
	}
	id, err := add(ctx, slices.Clone(r.PeerURLs))
	older := func(m membership.Member) bool { return m.Level != 0 && m.Level < command.ReadReplicas }
	switch {
	case err == nil:
		ms.log.Info("added a new member as a "+kind, "member", hex(id), "name", r.Name, "peer-urls", r.PeerURLs)
	case errors.Is(err, rpc.ErrReplicaLevel) && !slices.ContainsFunc(ms.data.machine.Members().List(), older):
		err = fmt.Errorf("%w: its feature level is raised when all members have started", bootstrap.ErrJoinUnavailable)
	}
	return membership.ID(id), err
}

// requiresJoinToken reports whether a new member needs a join token. It needs none if the peer port verifies
// its certificate, nor in plain text without authentication: a caller that reaches the peer port could then
// add a member over the client port as well.
func (ms *members) requiresJoinToken() bool {
	if ms.peers.secure() && ms.config.PeerTLS.RequiresClientCert() {
		return false
	}
	return ms.peers.secure() || ms.data.machine.Auth().View().Enabled()
}

// findPendingMember returns the member with these peer URLs if it was added and has not started yet.
func (ms *members) findPendingMember(urls []string) (membership.ID, bool) {
	for _, m := range ms.data.machine.Members().List() {
		if m.Incarnation == 0 && m.Name == "" && slices.Equal(slices.Sorted(slices.Values(m.PeerURLs)), slices.Sorted(slices.Values(urls))) {
			return m.ID, true
		}
	}
	return 0, false
}

// removeReplacedMember removes the earlier membership of a member that has lost its data, unless that member is
// connected. A member that lost its data several times may only know its first ID, so its current ID is found by its
// peer URLs.
func (ms *members) removeReplacedMember(ctx context.Context, r bootstrap.JoinRequest) error {
	members := ms.data.machine.Members()
	all := members.List()
	at := slices.IndexFunc(all, func(m membership.Member) bool {
		return slices.ContainsFunc(m.PeerURLs, func(u string) bool { return slices.Contains(r.PeerURLs, u) })
	})
	if old, ok := members.Get(r.Replaces); ok && (at < 0 || all[at].ID != old.ID) {
		return fmt.Errorf("member %x is at other addresses (%v): it cannot be replaced by one at %v", uint64(old.ID), old.PeerURLs, r.PeerURLs)
	}
	if at < 0 || (all[at].Incarnation == 0 && all[at].Name == "") {
		return nil // there is no such member, or it was added and has not started
	}
	old := all[at]
	if _, connected := ms.mesh.ActiveSince(uint64(old.ID)); connected || old.ID == members.LocalID() {
		return fmt.Errorf("%w: %w", bootstrap.ErrJoinUnavailable, errReplacedMemberActive)
	}
	ms.log.Warn("a member has lost its data: removing it, so that it can join again with a new ID", "member", hex(uint64(old.ID)), "name", old.Name)
	if err := ms.membership.Remove(ctx, uint64(old.ID)); err != nil && !errors.Is(err, membership.ErrNotFound) && !errors.Is(err, membership.ErrRemoved) {
		return joinError(err)
	}
	return nil
}

// joinError marks temporary errors as ErrJoinUnavailable, so that the new member retries.
func joinError(err error) error {
	code := rpc.Code(err)
	if code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled ||
		errors.Is(err, replication.ErrTooManyRequests) || errors.Is(err, rpctypes.ErrGRPCTooManyLearners) {
		return fmt.Errorf("%w: %w", bootstrap.ErrJoinUnavailable, err)
	}
	return err
}

// requestPromotion makes a learner that has joined by itself ask to become a voter until it is one.
func (ms *members) requestPromotion(ctx context.Context) error {
	members := ms.data.machine.Members()
	if len(ms.config.Join) == 0 && !ms.config.AutoRejoin || members.LocalIsReplica() || !ms.awaitCaughtUp(ctx) {
		return nil
	}
	ticker := time.NewTicker(promotePause)
	defer ticker.Stop()
	for lastError := ""; ; {
		if local, ok := members.Get(members.LocalID()); ok && !local.Learner {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		err := ms.membership.Promote(ctx, uint64(members.LocalID()))
		switch {
		case err == nil:
			ms.log.Info("this member has caught up and is a voter now")
			return nil
		case ctx.Err() == nil && err.Error() != lastError:
			lastError = err.Error()
			ms.log.Info("this learner cannot be promoted to a voter yet: retrying every second", "why", lastError)
		}
	}
}
