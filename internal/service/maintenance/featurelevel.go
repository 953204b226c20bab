package maintenance

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// featureLevelInterval is the time between two attempts to raise the cluster's feature level.
	featureLevelInterval = time.Second
	// MaxReplicaLevelWait is how long the level waits for read replicas alone. One that is not upgraded by then is refused until it is.
	MaxReplicaLevelWait = time.Hour
)

// FeatureLevelUpgraderOptions are the settings of FeatureLevelUpgrader.
type FeatureLevelUpgraderOptions struct {
	Machine    *state.Machine
	Proposer   Proposer
	Leadership Leadership
	Logger     *slog.Logger
}

// FeatureLevelUpgrader raises the cluster's feature level once every member runs a release that supports the next one, so
// that a rolling upgrade needs no final manual step.
type FeatureLevelUpgrader struct {
	opts         FeatureLevelUpgraderOptions
	waitingSince time.Time // for read replicas alone; zero if it does not
}

// NewFeatureLevelUpgrader returns a FeatureLevelUpgrader job with the given options.
func NewFeatureLevelUpgrader(o FeatureLevelUpgraderOptions) *FeatureLevelUpgrader {
	return &FeatureLevelUpgrader{opts: o}
}

// Run raises the level when possible, until the context is done.
func (l *FeatureLevelUpgrader) Run(ctx context.Context) error {
	for range ctxtime.Ticks(ctx, featureLevelInterval) {
		l.raise(ctx)
	}
	return nil
}

func (l *FeatureLevelUpgrader) raise(ctx context.Context) {
	to := l.target(time.Now(), l.opts.Machine.Members().List(), l.opts.Machine.Level())
	if _, leads := l.opts.Leadership.Leading(); !leads || to <= l.opts.Machine.Level() {
		return
	}
	if err := propose(ctx, l.opts.Proposer, &command.ClusterLevel{Level: to}); err != nil {
		l.opts.Logger.Warn("could not raise the cluster's feature level: retrying", "level", to, "error", err.Error())
		return
	}
	l.opts.Logger.Info("raised the cluster's feature level: the releases of all members support it", "level", to)
}

// target returns the level that a cluster at the current one may have.
func (l *FeatureLevelUpgrader) target(now time.Time, members []membership.Member, current uint32) uint32 {
	all := lowestLevel(members)
	others := lowestLevel(slices.DeleteFunc(members, func(m membership.Member) bool { return m.Replica }))
	switch {
	case others <= max(all, current):
		l.waitingSince = time.Time{}
	case l.waitingSince.IsZero():
		l.waitingSince = now
	case now.Sub(l.waitingSince) >= MaxReplicaLevelWait:
		return others
	}
	return all
}

// lowestLevel returns the highest level that all members support. A member that has not announced a level
// counts as level 0.
func lowestLevel(members []membership.Member) uint32 {
	lowest := uint32(command.Level)
	for _, m := range members {
		lowest = min(lowest, m.Level)
	}
	return lowest
}
