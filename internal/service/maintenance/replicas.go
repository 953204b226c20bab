package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// replicaCheckInterval is the time between two checks which read replicas are connected.
	replicaCheckInterval = time.Second
	// newLeaderGrace is how long a member leads before it removes a read replica, which may have reached only the leader before it.
	newLeaderGrace = time.Minute
)

// ReplicaRemoverOptions are the settings of a ReplicaRemover.
type ReplicaRemoverOptions struct {
	// After is how long a read replica must have been gone; 0 removes none.
	After time.Duration
	// Connected reports whether this member has a connection to another one.
	Connected  func(id uint64) bool
	Members    *membership.Table
	Cluster    Cluster
	Leadership Leadership
	Logger     *slog.Logger
}

// ReplicaRemover removes read replicas that are gone. Every member counts their absence, so that it does not begin again with each
// election, and the leader acts.
type ReplicaRemover struct {
	opts ReplicaRemoverOptions
	seen map[membership.ID]time.Time // when each replica was last connected, or first known
	term uint64                      // the last one in which this member has led
	led  time.Time                   // when it began to
}

// NewReplicaRemover returns a ReplicaRemover with the given options.
func NewReplicaRemover(o ReplicaRemoverOptions) *ReplicaRemover { return &ReplicaRemover{opts: o} }

// Run checks the replicas once a second until the context is done. It returns at once if none is ever removed.
func (r *ReplicaRemover) Run(ctx context.Context) error {
	if r.opts.After <= 0 {
		return nil
	}
	for range ctxtime.Ticks(ctx, replicaCheckInterval) {
		now := time.Now()
		gone, found := r.findGone(now)
		term, leads := r.opts.Leadership.Leading()
		if leads && term != r.term {
			r.term, r.led = term, now
		}
		if found && leads && now.Sub(r.led) >= min(r.opts.After, newLeaderGrace) {
			r.remove(ctx, gone)
		}
	}
	return nil
}

// findGone records which replicas are connected, and returns one that has been gone for too long.
func (r *ReplicaRemover) findGone(now time.Time) (gone membership.Member, found bool) {
	seen := map[membership.ID]time.Time{}
	for _, m := range r.opts.Members.List() {
		if !m.Replica {
			continue
		}
		at, known := r.seen[m.ID]
		if !known || r.opts.Connected(uint64(m.ID)) {
			at = now
		}
		if seen[m.ID] = at; now.Sub(at) >= r.opts.After {
			gone, found = m, true
		}
	}
	r.seen = seen
	return gone, found
}

func (r *ReplicaRemover) remove(ctx context.Context, m membership.Member) {
	log := r.opts.Logger.With("member", fmt.Sprintf("%x", uint64(m.ID)), "name", m.Name)
	result, err := r.opts.Cluster.ChangeMembershipInTerm(ctx, r.term, command.MemberChange{Kind: command.RemoveMember, Member: uint64(m.ID)})
	if err == nil {
		err = result.Err
	}
	switch {
	case err == nil:
		log.Warn("removed a read replica that has been gone for longer than --read-replica-remove-after", "limit", r.opts.After.String())
	case ctx.Err() == nil:
		log.Warn("could not remove a read replica that is gone: retrying", "error", err.Error())
	}
}
