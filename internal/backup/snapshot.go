package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

// snapshotPrefix is the prefix of the names of snapshots, which are those of bases.
const snapshotPrefix = "state/"

// Snapshot is a stored copy of the whole state, in the format of a base. Servers above a SQL datastore start from it.
type Snapshot struct{ b base }

// Position returns the position of the last entry that is in the snapshot.
func (s Snapshot) Position() state.Position { return s.b.pos }

// Size returns the size of the object in bytes.
func (s Snapshot) Size() int64 { return s.b.size }

// CreateSnapshot stores the present state of a machine, without the archive of compacted changes.
func CreateSnapshot(ctx context.Context, store blob.Store, m *state.Machine) (Snapshot, error) {
	return createSnapshot(ctx, store, m, addLiveState)
}

// CreateFirstSnapshot stores the present state of a machine with the archive, for servers that have none of their own yet.
func CreateFirstSnapshot(ctx context.Context, store blob.Store, m *state.Machine) (Snapshot, error) {
	return createSnapshot(ctx, store, m, addState)
}

func createSnapshot(ctx context.Context, store blob.Store, m *state.Machine, add func(context.Context, *rowWriter, *state.View) error) (s Snapshot, err error) {
	view, err := m.View()
	if err != nil {
		return s, fmt.Errorf("read the state for a snapshot: %w", err)
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	s.b = base{pos: view.Applied, revision: view.KV.Rev, time: time.UnixMilli(view.Time)}
	s.b.size, err = create(ctx, store, snapshotPrefix+s.b.name(), kindBase, false, func(w *rowWriter) error { return add(ctx, w, view) })
	return s, err
}

// addLiveState is addState without the rows of the archive, of which it reads only the large records.
func addLiveState(ctx context.Context, w *rowWriter, view *state.View) error {
	began, n := time.Now(), 0
	for after, more := []byte(nil), true; more; {
		rows, err := view.Rows(after)
		if err != nil {
			return err
		}
		for more = false; err == nil && rows.Next(); {
			if after, more = storage.ArchiveEnd(rows.Key()); more {
				break
			}
			var archived bool
			if archived, err = rows.Archived(); archived || err != nil {
				continue
			}
			err = w.add(rows.Key(), rows.Value())
			if n += len(rows.Key()) + len(rows.Value()); n >= restBytes {
				if !ctxtime.Sleep(ctx, time.Since(began)) {
					err = context.Cause(ctx)
				}
				began, n = time.Now(), 0
			}
		}
		if err := errors.Join(err, rows.Close()); err != nil {
			return err
		}
	}
	return nil
}

// StoreState stores a state as a backup of one moment.
func StoreState(ctx context.Context, store blob.Store, view *state.View) error {
	h := History{Cluster: view.Members.ClusterID(), Founded: view.Founded}
	b := base{pos: view.Applied, revision: view.KV.Rev, time: time.UnixMilli(view.Time)}
	_, err := create(ctx, store, h.prefix()+b.name(), kindBase, true, func(w *rowWriter) error { return addState(ctx, w, view) })
	return err
}

// LastEntry returns the position of the newest entry in the backup and the time of its last write; zero values if it is empty.
func (c *Catalog) LastEntry() (p state.Position, at time.Time) {
	for _, b := range c.bases {
		at = latest(at, b.time)
	}
	for _, s := range c.segments {
		at = latest(at, s.time)
	}
	return c.newest(), at
}

// Snapshots returns the snapshots in a store, the oldest first.
func Snapshots(ctx context.Context, store blob.Store) (all []Snapshot, err error) {
	objects, err := store.List(ctx, snapshotPrefix, "")
	if err != nil {
		return nil, fmt.Errorf("list the snapshots in %s: %w", store, err)
	}
	for _, o := range objects {
		if b, ok := parseBase(strings.TrimPrefix(o.Name, snapshotPrefix), o.Size); ok {
			all = append(all, Snapshot{b})
		}
	}
	return all, nil
}

// Restore loads the snapshot into an empty engine, as the state of the server f.Local. It sets the cluster and the log of f.
func (s Snapshot) Restore(ctx context.Context, store blob.Store, e *storage.Engine, f state.InitialState) error {
	x := restorer{store: store, prefix: snapshotPrefix, progress: noProgress{}}
	_, err := x.loadBase(ctx, e, s.b, f.Cluster, f)
	return err
}

// Remove removes the snapshot.
func (s Snapshot) Remove(ctx context.Context, store blob.Store) error {
	return store.Remove(ctx, snapshotPrefix+s.b.name())
}
