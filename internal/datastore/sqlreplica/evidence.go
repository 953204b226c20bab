package sqlreplica

import (
	"context"
	"errors"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

// Watermark identifies the last entry that a server has applied. The zero value means that there is none.
type Watermark struct {
	Moment
	Datastore string          `json:"datastore"` // URL without secrets; empty if it is not known
	Log       uint64          `json:"log"`
	Entry     sqllog.Position `json:"entry"`
}

// WatermarkOf returns the watermark of a state.
func WatermarkOf(v *state.View) Watermark {
	return Watermark{
		Moment: Moment{Revision: v.KV.Rev, Time: v.Time},
		Log:    sqllog.Unsealed(v.LogID), Entry: sqllog.Position{Index: v.Applied.Index, Term: v.Applied.Term},
	}
}

// Watermark returns what this server has applied.
func (r *Replica) Watermark() (Watermark, error) {
	view, err := r.machine.View()
	if err != nil {
		return Watermark{}, err
	}
	w := WatermarkOf(view)
	w.Datastore, w.Entry = r.log.String(), r.Position()
	return w, view.Close()
}

// Standing is how a log relates to a watermark.
type Standing int

// The standings.
const (
	Continued  Standing = iota // the log has the entry
	Truncated                  // the log has removed the entry, as it does with old ones
	Superseded                 // the entry belongs to an earlier timeline
	Unrelated                  // the entry belongs to another datastore
	Lost                       // the database has lost the entry, and would give out its revision again
)

// Compare returns how a log with the timeline t relates to the watermark.
func (w Watermark) Compare(ctx context.Context, log sqllog.Log, t Timeline) (Standing, error) {
	switch {
	case w.Log == sqllog.Unsealed(log.ID()):
	case w.Log == 0, !sqllog.Related(w.Log, log.ID()) && w.Datastore != log.String():
		return Unrelated, nil
	case w.Revision < t.Revision:
		return Superseded, nil
	default: // the database is from before this timeline, or its tables were created again
		return Lost, nil
	}
	s, err := find(ctx, log, w.Entry)
	if err != nil || s != Continued || w.Entry.Index == 0 || w.Entry.Sequence != 0 {
		return s, err
	}
	// A database that was restored from a backup can have a different entry at this index with the same term. Such an
	// entry was written after the restore, so its time is later than the watermark's.
	entries, err := log.Read(ctx, sqllog.Position{Index: w.Entry.Index - 1}, 1)
	if errors.Is(err, sqllog.ErrTruncated) {
		return Continued, nil // the server has applied all entries that were removed
	}
	if err != nil || len(entries) == 0 {
		return Lost, err
	}
	if at, _, err := command.SplitHeader(entries[0].Data); err == nil && at > w.Time {
		return Lost, nil
	}
	return Continued, nil
}

// find looks for an entry in the log. It returns sqllog.ErrDiverged if the log has changed its ID, or gone back, since
// it was opened.
func find(ctx context.Context, log sqllog.Log, p sqllog.Position) (Standing, error) {
	_, err := log.Read(ctx, p, 1)
	switch {
	case errors.Is(err, sqllog.ErrTruncated):
		return Truncated, nil
	case errors.Is(err, sqllog.ErrDiverged):
		_, err := log.Last(ctx)
		return Lost, err
	}
	return Continued, err
}

// BackupEnd returns the last write in a backup.
func BackupEnd(c *backup.Catalog) Moment {
	_, at := c.LastEntry()
	return Moment{Time: max(c.Founded, at.UnixMilli())}
}

// LostInBackup reports whether a backup has entries that a log with the timeline t has lost. The caller must have
// listed the backup already.
func LostInBackup(ctx context.Context, log sqllog.Log, t Timeline, c *backup.Catalog) (bool, error) {
	if c.Cluster != sqllog.Unsealed(log.ID()) {
		return sqllog.Related(c.Cluster, log.ID()) && c.Founded > t.Began, nil
	}
	last, _ := c.LastEntry()
	s, err := find(ctx, log, sqllog.Position{Index: last.Index, Term: last.Term})
	return s == Lost, err
}
