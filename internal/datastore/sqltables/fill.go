package sqltables

import (
	"context"
	"errors"
	"time"

	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// fill removes everything from the tables and writes the versions that the keys had at the compact revision.
func (w *Writer) fill(ctx context.Context) error {
	w.Logger.Info("filling the tables kv and history of the datastore from the beginning")
	next := sqllog.TablesStatus{Batch: w.status.Batch}
	for more := true; more; next.Batch++ {
		since := time.Now()
		var err error
		if more, err = w.tables.Remove(ctx, w.Replica.Position(), next); err != nil {
			return err
		}
		rest(ctx, since)
	}
	w.status = next
	return w.catchUp(ctx)
}

// catchUp brings the table kv from its revision to the compact revision, and writes only what differs.
func (w *Writer) catchUp(ctx context.Context) (err error) {
	began := time.Now()
	view, err := w.Store.History()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	from, at := mvcc.Rev(w.status.Revision), max(view.CompactRev, mvcc.FirstRev)
	l := loader{w: w, next: sqllog.TablesStatus{Batch: w.status.Batch, Compacted: int64(at)}}
	if err := l.removeDeleted(ctx, view, at); err != nil {
		return err
	}
	err = view.VersionsAt(at, func(v mvcc.Version) error {
		if v.Pos.Rev <= from {
			return ctx.Err()
		}
		c, err := newChange(v.Pos, v.Record, v.Time)
		if err != nil {
			return err
		}
		return l.add(ctx, c)
	})
	if err != nil {
		return err
	}
	l.next.Revision = int64(at)
	if err := l.flush(ctx); err != nil {
		return err
	}
	w.status = l.next
	w.Logger.Info("the table kv of the datastore has reached the compact revision",
		"revision", at, "rows", l.written, "took", time.Since(began).String())
	return nil
}

// loader writes to the table kv in small transactions.
type loader struct {
	w       *Writer
	next    sqllog.TablesStatus
	changes []sqllog.KeyChange // not written yet
	size    int                // of their keys and values, in bytes
	written int
}

func (l *loader) add(ctx context.Context, c sqllog.KeyChange) error {
	l.changes = append(l.changes, c)
	l.size += len(c.Key) + len(c.Value)
	if len(l.changes) < maxChanges && l.size < maxChangeBytes {
		return nil
	}
	return l.flush(ctx)
}

func (l *loader) flush(ctx context.Context) error {
	defer rest(ctx, time.Now())
	err := l.w.tables.Load(ctx, l.w.Replica.Position(), l.next, l.changes)
	l.written += len(l.changes)
	l.next.Batch++
	clear(l.changes)
	l.changes, l.size = l.changes[:0], 0
	return err
}

// removeDeleted removes the rows whose keys do not exist at a revision. Their deletions are compacted, so it has to
// look at every row.
func (l *loader) removeDeleted(ctx context.Context, view *mvcc.HistoryView, at mvcc.Rev) error {
	var after []byte
	for {
		keys, err := l.w.tables.Keys(ctx, after)
		if err != nil || len(keys) == 0 {
			return err
		}
		for _, key := range keys {
			exists := false
			err := view.Versions(key, at+1, func(v mvcc.Version) bool {
				exists = !v.Delete
				return false
			})
			if err == nil && !exists {
				err = l.add(ctx, sqllog.KeyChange{Key: key, Deleted: true})
			}
			if err != nil {
				return err
			}
		}
		after = keys[len(keys)-1]
	}
}
