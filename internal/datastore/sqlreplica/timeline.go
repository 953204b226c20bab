package sqlreplica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

const (
	// timelineObject is the name of the object that describes the present timeline. The first timeline of a log has
	// none.
	timelineObject = "timeline"
	// revisionMargin is added to the highest known revision to get the first one of a timeline, when that revision is
	// ahead of the clock. It has to exceed the number of lost revisions that nothing records.
	revisionMargin = 1_000_000_000
)

// Evidence names the source that showed that the database may have lost entries.
type Evidence string

// The kinds of evidence.
const (
	DataDirectory Evidence = "data-directory" // a server has applied entries that the log does not have
	Backup        Evidence = "backup"         // a continuous backup has such entries
	Database      Evidence = "database"       // see sqllog.Timelines.Replaced
	Operator      Evidence = "operator"       // an operator has asked for a new timeline
)

// Moment identifies a state of the store. Unknown fields are 0.
type Moment struct {
	Revision mvcc.Rev `json:"revision,omitempty"`
	Time     int64    `json:"time,omitempty"` // of the last entry, in milliseconds since 1970
}

// Cause says why a timeline ends.
type Cause struct {
	Evidence Evidence `json:"evidence"`
	Lost     Moment   `json:"lost"`          // the newest state that the evidence knows
	Log      uint64   `json:"log,omitempty"` // the ID of its log
}

// Timeline describes how a timeline began. The zero value is the first timeline of a log.
type Timeline struct {
	Cause
	Began    int64    `json:"began"`    // in milliseconds since 1970
	Revision mvcc.Rev `json:"revision"` // the first one; all before it are compacted
	Kept     Moment   `json:"kept"`     // the state that the database had
}

// ReadTimeline returns the present timeline of a log, or the one that is sealed.
func ReadTimeline(ctx context.Context, log sqllog.Log) (Timeline, error) {
	return readObject[Timeline](ctx, log.Objects(), timelineObject)
}

// causeObject returns the name of the object that says why a log is sealed.
func causeObject(log sqllog.Log) string { return fmt.Sprintf("seal/%x", sqllog.Unsealed(log.ID())) }

// Seal ends the current timeline, which stops all servers that use the log until BeginTimeline is called. It returns
// sqllog.ErrDiverged if another timeline has begun since the log was opened.
func Seal(ctx context.Context, log sqllog.Log, c Cause) error {
	if err := writeObject(ctx, log.Objects(), causeObject(log), c); err != nil && !errors.Is(err, blob.ErrExists) {
		return err
	}
	return log.Seal(ctx)
}

// BeginTimeline begins the next timeline of a sealed log, keeping all the data that the log has. The engine must be
// empty or hold a state that the log continues, and must be discarded afterwards. The caller must reopen the log after
// success, after sqllog.ErrAppended, and after sqllog.ErrDiverged, which means that another server was faster.
func BeginTimeline(ctx context.Context, log sqllog.Log, e *storage.Engine, logger *slog.Logger) error {
	if exists, err := state.Exists(e); err != nil {
		return err
	} else if !exists {
		if err := Restore(ctx, log, e, 1, logger); err != nil {
			return err
		}
	}
	if err := applyAll(ctx, log, e); err != nil {
		return err
	}
	kept, err := state.OpenView(e)
	if err != nil {
		return err
	}
	t, err := nextTimeline(ctx, log, Moment{Revision: kept.KV.Rev, Time: kept.Time})
	if err != nil {
		return err
	}
	id := sqllog.NextID(log.ID())
	// Keep the member list, so that the feature level cannot rise while a server of an older release is restarting.
	first := state.InitialState{
		Origin: kept.Applied, LogID: id, Cluster: id, Local: kept.Members.LocalID(), Members: kept.Members.List(),
	}
	if err := state.Refound(e, first, int64(t.Revision-kept.KV.Rev)); err != nil {
		return err
	}
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		return err
	}
	err = log.BeginTimeline(ctx, id, kept.Applied.Index, func(store blob.Store) error {
		if _, err := backup.CreateFirstSnapshot(ctx, store, m); err != nil {
			return err
		}
		return writeObject(ctx, store, timelineObject, t)
	})
	if err == nil {
		logger.Warn("began a new timeline: all earlier revisions are compacted, "+
			"so that watchers and caches start afresh",
			"revision", t.Revision, "kept-revision", t.Kept.Revision, "evidence", t.Evidence)
	}
	return err
}

// nextTimeline describes the timeline that follows a sealed one.
//
// The highest revision ever issued may not be recorded anywhere, because the database can be restored from the same
// dump twice. But a store issues fewer than a million revisions per second, so the current time in microseconds is
// higher than every revision of every earlier timeline.
func nextTimeline(ctx context.Context, log sqllog.Log, kept Moment) (Timeline, error) {
	sealed, err := ReadTimeline(ctx, log)
	if err != nil {
		return Timeline{}, err
	}
	cause, err := readObject[Cause](ctx, log.Objects(), causeObject(log))
	if err != nil {
		return Timeline{}, err
	}
	now := log.Now()
	t := Timeline{
		Cause: cause, Began: max(now.UnixMilli(), cause.Lost.Time+1, sealed.Began), Revision: mvcc.Rev(now.UnixMicro()),
		Kept: kept,
	}
	if known := max(kept.Revision, cause.Lost.Revision); known >= t.Revision {
		t.Revision = known + revisionMargin
	}
	return t, nil
}

// applyAll applies all entries of the log to the state in an engine.
func applyAll(ctx context.Context, log sqllog.Log, e *storage.Engine) error {
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		return err
	}
	for {
		at := m.Applied()
		entries, err := log.Read(ctx, sqllog.Position{Index: at.Index, Term: at.Term}, replication.MaxApplyBytes)
		if err != nil || len(entries) == 0 {
			return err
		}
		list := make([]*raftpb.Entry, len(entries))
		for i, entry := range entries {
			list[i] = raftEntry(entry)
		}
		if _, err := replication.Apply(m, list, nil); err != nil {
			return err
		}
	}
}

// readObject decodes an object. It returns the zero value if there is none.
func readObject[T Timeline | Cause](ctx context.Context, store blob.Store, name string) (v T, err error) {
	in, err := store.Open(ctx, name)
	if errors.Is(err, blob.ErrNotFound) {
		return v, nil
	}
	if err != nil {
		return v, err
	}
	if err := errors.Join(json.NewDecoder(in).Decode(&v), in.Close()); err != nil {
		return v, fmt.Errorf("read the object %s in %s: %w", name, store, err)
	}
	return v, nil
}

func writeObject[T Timeline | Cause](ctx context.Context, store blob.Store, name string, v T) error {
	return store.Create(ctx, name, func(w io.Writer) error { return json.NewEncoder(w).Encode(v) })
}
