package sqlreplica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
)

// Restore builds the state of the server local in an empty engine, from the newest snapshot that the log continues. If
// there is no snapshot, it creates an empty state. It returns sqllog.ErrDiverged if the timeline has ended meanwhile.
func Restore(ctx context.Context, log sqllog.Log, e *storage.Engine, local membership.ID, logger *slog.Logger) error {
	first := state.InitialState{LogID: log.ID(), Cluster: log.ID(), Local: local, Level: FirstLevel}
	all, err := backup.Snapshots(ctx, log.Objects())
	if err != nil {
		return err
	}
	var failed error
	for _, s := range slices.Backward(all) {
		at := s.Position()
		if _, err := log.Read(ctx, sqllog.Position{Index: at.Index, Term: at.Term}, 1); isFinal(err) {
			continue // a leader has stored it before it noticed that the database had lost entries
		} else if err != nil {
			return err
		}
		failed = s.Restore(ctx, log.Objects(), e, first)
		if failed == nil {
			logger.Info("restored the state from the datastore", "index", at.Index, "bytes", s.Size())
			return nil
		}
		// It may have been removed meanwhile: the leader keeps the newest ones.
		logger.Warn("could not restore a snapshot from the datastore", "index", at.Index, "error", failed.Error())
	}
	_, err = log.Read(ctx, sqllog.Position{}, 1)
	switch {
	case failed != nil && !errors.Is(err, sqllog.ErrDiverged):
		return failed
	case errors.Is(err, sqllog.ErrTruncated):
		return fmt.Errorf("the datastore has no snapshot, and its log does not begin with the first entry: "+
			"keep a copy of the database, and restore it from a backup: %w", err)
	case err != nil:
		return err
	}
	return state.Create(e, first)
}
