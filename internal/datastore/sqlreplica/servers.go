package sqlreplica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// FirstLevel is the feature level with which every log begins, so that servers of all releases begin with the same state. The leader
// raises it.
const FirstLevel = command.Authors

const (
	// publishInterval is how often a server publishes that it still runs.
	publishInterval = time.Minute
	// silentLimit is the time after which the leader removes a server that has not done so from the member list.
	silentLimit = 5 * publishInterval
)

// Enter adds this server to the member list, unless it is there.
func (r *Replica) Enter(ctx context.Context) error {
	if _, ok := r.machine.Members().Get(membership.ID(r.id)); ok {
		return nil
	}
	err := r.changeServers(ctx, 0, command.MemberChange{Kind: command.AddVoter, Member: r.id})
	if errors.Is(err, membership.ErrExists) { // an earlier attempt has succeeded, although its outcome was not known
		return nil
	}
	return err
}

// runServers publishes regularly that this server runs. On the leader it removes servers that do not do so any more.
func (r *Replica) runServers(ctx context.Context) error {
	published := time.Now()
	for range ctxtime.Rounds(ctx, publishInterval) {
		if err := r.publish(ctx); err == nil { // an error has no consequences before silentLimit
			if time.Since(published) > publishInterval*3/2 {
				// The database did not respond, or this process was paused. Perhaps the other servers could not publish anything either.
				r.applier.resetSilence()
			}
			published = time.Now()
			r.removeSilent(ctx)
		}
	}
	return nil
}

// publish publishes that this server runs, if it is in the member list.
func (r *Replica) publish(ctx context.Context) error {
	own, ok := r.machine.Members().Get(membership.ID(r.id))
	if !ok {
		return nil
	}
	_, err := r.Propose(ctx, &command.MemberPublish{ID: r.id, Name: own.Name, ClientURLs: own.ClientURLs})
	return err
}

// removeSilent removes the servers that have been silent for too long, if this server leads.
func (r *Replica) removeSilent(ctx context.Context) {
	s := r.Status()
	if s.Leader != s.ID {
		return
	}
	for _, m := range r.machine.Members().List() {
		if uint64(m.ID) == r.id || time.Since(r.applier.serverSeen(uint64(m.ID))) < silentLimit {
			continue
		}
		r.logger.Info("removing a server that has stopped from the member list", "server", fmt.Sprintf("%x", uint64(m.ID)), "name", m.Name)
		err := r.changeServers(ctx, s.Term, command.MemberChange{Kind: command.RemoveMember, Member: uint64(m.ID)})
		if err != nil && ctx.Err() == nil {
			r.logger.Warn("could not remove a server from the member list: trying again", "server", fmt.Sprintf("%x", uint64(m.ID)), "error", err.Error())
		}
	}
}
