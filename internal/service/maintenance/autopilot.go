package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

const (
	// autopilotInterval is the time between two checks of the members.
	autopilotInterval = time.Second
	// promoteAfterChecks is the number of consecutive checks in which a learner must have kept up before it is
	// promoted (count).
	promoteAfterChecks = 3
	// maxLearnerLag is how far a learner that has caught up may be behind the leader (log entries).
	maxLearnerLag = 1000
)

// Follower describes another member, as the leader sees it.
type Follower struct {
	ID      uint64
	Match   uint64        // index of the last entry that the member holds durably
	Learner bool          // the member does not vote
	Active  bool          // the leader has heard from the member recently
	Silent  time.Duration // time since the leader last heard from the member
}

// Cluster gives access to the cluster's members.
type Cluster interface {
	// Followers returns all other members except read replicas, or none if this member does not lead.
	Followers() []Follower
	// ChangeMembershipInTerm carries out one membership change if this member leads in the given term.
	ChangeMembershipInTerm(ctx context.Context, term uint64, c command.MemberChange) (state.Result, error)
}

// AutopilotOptions are the settings of an Autopilot.
type AutopilotOptions struct {
	// Promote allows promoting learners that have caught up.
	Promote bool
	// RemoveDeadAfter is how long the leader must not have heard from a voter before the voter is removed. It
	// is removed only if a learner is ready to replace it and all other voters are active. 0 disables
	// removal.
	RemoveDeadAfter time.Duration
	Machine         *state.Machine
	Cluster         Cluster
	Leadership      Leadership
	Logger          *slog.Logger
}

// Autopilot promotes learners and removes dead voters automatically, as far as its options allow.
type Autopilot struct {
	opts         AutopilotOptions
	term         uint64
	checksInSync map[uint64]int // number of consecutive checks in which each learner has kept up
}

// NewAutopilot returns an Autopilot with the given options.
func NewAutopilot(o AutopilotOptions) *Autopilot { return &Autopilot{opts: o} }

// Run checks the members once a second until the context is done. It returns at once if both features are
// disabled.
func (a *Autopilot) Run(ctx context.Context) error {
	if !a.opts.Promote && a.opts.RemoveDeadAfter <= 0 {
		return nil
	}
	for range ctxtime.Ticks(ctx, autopilotInterval) {
		a.check(ctx)
	}
	return nil
}

// check makes at most one membership change. The next check sees its result.
func (a *Autopilot) check(ctx context.Context) {
	term, leads := a.opts.Leadership.Leading()
	if !leads || term != a.term {
		a.term, a.checksInSync = term, map[uint64]int{}
	}
	if !leads {
		return
	}
	followers := a.opts.Cluster.Followers()
	ready := a.readyLearner(followers)
	if dead := a.deadVoter(followers); dead != 0 && ready != 0 {
		a.opts.Logger.Warn("removing a member that has been unreachable for too long: a learner can replace it",
			"member", fmt.Sprintf("%x", dead), "limit", a.opts.RemoveDeadAfter.String(), "replacement", fmt.Sprintf("%x", ready))
		a.change(ctx, command.MemberChange{Kind: command.RemoveMember, Member: dead})
		return
	}
	if ready != 0 && (a.opts.Promote || a.needsVoter(followers)) {
		a.opts.Logger.Info("promoting a learner that has caught up", "member", fmt.Sprintf("%x", ready))
		a.change(ctx, command.MemberChange{Kind: command.PromoteMember, Member: ready})
	}
}

func (a *Autopilot) change(ctx context.Context, c command.MemberChange) {
	result, err := a.opts.Cluster.ChangeMembershipInTerm(ctx, a.term, c)
	if err == nil {
		err = result.Err
	}
	if err != nil && ctx.Err() == nil {
		a.opts.Logger.Warn("could not change the membership: retrying", "member", fmt.Sprintf("%x", c.Member), "error", err.Error())
	}
}

// readyLearner updates how long each learner has kept up. It returns the lowest ID of a learner that has done so for
// long enough, or 0.
func (a *Autopilot) readyLearner(followers []Follower) (id uint64) {
	applied := a.opts.Machine.Applied().Index
	for _, f := range followers {
		switch {
		case !f.Learner:
		case f.Active && f.Match+maxLearnerLag >= applied:
			if a.checksInSync[f.ID]++; a.checksInSync[f.ID] >= promoteAfterChecks && (id == 0 || f.ID < id) {
				id = f.ID
			}
		default:
			delete(a.checksInSync, f.ID)
		}
	}
	return id
}

// deadVoter returns a voter that has been silent for longer than RemoveDeadAfter. It returns 0 if there is none,
// or if any other voter is not active.
func (a *Autopilot) deadVoter(followers []Follower) (id uint64) {
	if a.opts.RemoveDeadAfter <= 0 {
		return 0
	}
	for _, f := range followers {
		switch {
		case f.Learner || f.Active:
		case f.Silent >= a.opts.RemoveDeadAfter && id == 0:
			id = f.ID
		default:
			return 0 // another voter is missing, too
		}
	}
	return id
}

// needsVoter reports whether all voters are active and their number is even, as after the removal of a dead voter.
// Then the replacement is promoted even without Promote.
func (a *Autopilot) needsVoter(followers []Follower) bool {
	if a.opts.RemoveDeadAfter <= 0 {
		return false
	}
	voters := 1
	for _, f := range followers {
		if f.Learner {
			continue
		}
		if !f.Active {
			return false
		}
		voters++
	}
	return voters%2 == 0
}
