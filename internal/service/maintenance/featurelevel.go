package maintenance

import (
	"context"
	"log/slog"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// featureLevelInterval is the time between two attempts to raise the cluster's feature level.
const featureLevelInterval = time.Second

// FeatureLevelUpgraderOptions are the settings of FeatureLevelUpgrader.
type FeatureLevelUpgraderOptions struct {
	Machine    *state.Machine
	Proposer   Proposer
	Leadership Leadership
	Logger     *slog.Logger
}

// FeatureLevelUpgrader raises the cluster's feature level once every member runs a release that supports the next one, so
// that a rolling upgrade needs no final manual step.
type FeatureLevelUpgrader struct{ opts FeatureLevelUpgraderOptions }

// NewFeatureLevelUpgrader returns a FeatureLevelUpgrader job with the given options.
func NewFeatureLevelUpgrader(o FeatureLevelUpgraderOptions) *FeatureLevelUpgrader {
	return &FeatureLevelUpgrader{o}
}

// Run raises the level when possible, until the context is done.
func (l *FeatureLevelUpgrader) Run(ctx context.Context) error {
	for range ctxtime.Ticks(ctx, featureLevelInterval) {
		l.raise(ctx)
	}
	return nil
}

func (l *FeatureLevelUpgrader) raise(ctx context.Context) {
	to := lowestLevel(l.opts.Machine.Members())
	if _, leads := l.opts.Leadership.Leading(); !leads || to <= l.opts.Machine.Level() {
		return
	}
	if err := propose(ctx, l.opts.Proposer, &command.ClusterLevel{Level: to}); err != nil {
		l.opts.Logger.Warn("could not raise the cluster's feature level: retrying", "level", to, "error", err.Error())
		return
	}
	l.opts.Logger.Info("raised the cluster's feature level: the releases of all members support it", "level", to)
}

// lowestLevel returns the highest level that all members support. A member that has not announced a level
// counts as level 0.
func lowestLevel(t *membership.Table) uint32 {
	lowest := uint32(command.Level)
	for _, m := range t.List() {
		lowest = min(lowest, m.Level)
	}
	return lowest
}
