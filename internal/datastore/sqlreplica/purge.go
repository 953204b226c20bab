package sqlreplica

import (
	"context"
	"math"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/state/command"
)

// duePurge returns the report that the datastore still has to make for the newest purge. It returns nil if none is due,
// or if a server has not finished the purge yet. All servers have applied the log up to the report's index, so
// truncating the log there forces none of them to load a snapshot.
func (r *Replica) duePurge() *command.PurgeReport {
	purges := r.machine.Purges()
	if purges.Report(0).Purge == purges.Newest {
		return nil
	}
	due := &command.PurgeReport{Purge: purges.Newest, Applied: math.MaxUint64}
	for _, m := range r.machine.Members().List() {
		report := purges.Report(m.ID)
		if report.Purge < purges.Newest {
			return nil
		}
		due.Applied = min(due.Applied, report.Applied)
	}
	return due
}

// purge replaces all snapshots with one of the current state, removes the entries before the purge, and proposes the
// report.
func (r *Replica) purge(ctx context.Context, due *command.PurgeReport) error {
	clean, err := r.Snapshot(ctx)
	if err != nil {
		return err
	}
	store := r.log.Objects()
	all, err := backup.Snapshots(ctx, store)
	if err != nil {
		return err
	}
	for _, s := range all {
		if s.Position().Index >= clean.Position().Index {
			continue
		}
		if err := s.Remove(ctx, store); err != nil {
			return err
		}
	}
	if err := r.log.Truncate(ctx, min(due.Applied, clean.Position().Index)); err != nil {
		return err
	}
	result, err := r.Propose(ctx, due)
	if err != nil {
		return err
	}
	return result.Err
}
