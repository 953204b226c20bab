package sqlreplica

import (
	"context"
	"time"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// snapshotCheckInterval is the time between two checks whether a snapshot is necessary.
	snapshotCheckInterval = 10 * time.Second
	// minSnapshotBytes and minSnapshotEntries are what the log must have after the last snapshot before the next one is stored: bytes
	// of data, or a number of entries. A new server applies that much after it has restored the snapshot.
	minSnapshotBytes   = 64 << 20
	minSnapshotEntries = 100_000
	// keptSnapshots is the number of snapshots that are kept. The log reaches back to the oldest, so that a server that was stopped
	// for a while continues with its own state.
	keptSnapshots = 2
)

// runSnapshots stores snapshots of the state and truncates the log while this server leads. It also records a failover
// of the database that the servers have survived, so that a later start does not mistake it for lost entries.
func (r *Replica) runSnapshots(ctx context.Context) error {
	var term uint64 // for which last is valid
	var last backup.Snapshot
	for range ctxtime.Ticks(ctx, snapshotCheckInterval) {
		s := r.Status()
		if s.Leader != s.ID {
			continue
		}
		if err := r.log.RecordInstance(ctx); err != nil {
			r.pause(ctx, err)
		}
		if due := r.duePurge(); due != nil {
			term = 0 // the newest snapshot changes
			if err := r.purge(ctx, due); err != nil {
				r.pause(ctx, err)
			}
			continue
		}
		if s.Term != term {
			newest, err := r.newestSnapshot(ctx)
			if err != nil {
				r.pause(ctx, err)
				continue
			}
			term, last = s.Term, newest
		}
		if !r.needsSnapshot(last) {
			continue
		}
		next, err := r.Snapshot(ctx)
		if err != nil {
			term = 0 // look again what there is
			r.pause(ctx, err)
			continue
		}
		last = next
	}
	return nil
}

// newestSnapshot returns the newest snapshot, the zero value if there is none. It counts what the log has behind that, also from
// before this server started.
func (r *Replica) newestSnapshot(ctx context.Context) (s backup.Snapshot, err error) {
	all, err := backup.Snapshots(ctx, r.log.Objects())
	if err != nil {
		return s, err
	}
	if len(all) > 0 {
		s = all[len(all)-1]
	}
	bytes, err := r.log.Bytes(ctx, s.Position().Index)
	if err != nil {
		return s, err
	}
	r.appliedBytes.Store(uint64(bytes))
	return s, nil
}

// needsSnapshot reports whether the log has become long since a snapshot.
func (r *Replica) needsSnapshot(last backup.Snapshot) bool {
	applied, bytes := r.machine.Applied(), int64(r.appliedBytes.Load())
	return applied.Index >= last.Position().Index+minSnapshotEntries || bytes >= max(minSnapshotBytes, last.Size())
}

// Snapshot stores the present state in the database, removes old snapshots, and truncates the log up to the oldest that is kept.
func (r *Replica) Snapshot(ctx context.Context) (s backup.Snapshot, err error) {
	store, began := r.log.Objects(), time.Now()
	r.appliedBytes.Store(0)
	if s, err = backup.CreateSnapshot(ctx, store, r.machine); err != nil {
		return s, err
	}
	all, err := backup.Snapshots(ctx, store)
	if err != nil {
		return s, err
	}
	for len(all) > keptSnapshots {
		if err := all[0].Remove(ctx, store); err != nil {
			return s, err
		}
		all = all[1:]
	}
	r.logger.Info("stored a snapshot of the state in the datastore", "index", s.Position().Index, "bytes", s.Size(), "took", time.Since(began).String())
	if len(all) < keptSnapshots {
		return s, nil
	}
	// A server that starts from the snapshot compares its last entry with the log.
	return s, r.log.Truncate(ctx, all[0].Position().Index)
}
