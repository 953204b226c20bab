package sqltables

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const (
	// writeInterval is the time between two transactions when there are few changes. They are cheaper together.
	writeInterval = 500 * time.Millisecond
	// retryPause is the time between two attempts after an error of the database.
	retryPause = 5 * time.Second
	// firstChanges is the number of changes in the first transaction, when their size is not known.
	firstChanges = 16
	// maxChanges and maxChangeBytes are about what one transaction has, unless one revision has more.
	maxChanges     = 500
	maxChangeBytes = 1 << 20
)

// Replica is the part of sqlreplica.Replica that a Writer uses.
type Replica interface {
	// Position returns the position of an entry in the log. The visible state has no changes of later entries.
	Position() sqllog.Position
}

// Leadership says whether this server leads.
type Leadership interface {
	// Leading returns the current term, and true if this server leads and has applied an entry of that term.
	Leading() (term uint64, ok bool)
}

// Options configure a Writer. All fields are required.
type Options struct {
	Log        sqllog.Log
	Store      *mvcc.Store
	Replica    Replica
	Leadership Leadership
	Logger     *slog.Logger
}

// Writer fills the tables while this server leads.
type Writer struct {
	Options
	tables  sqllog.Tables
	status  sqllog.TablesStatus
	known   bool  // status is that of the tables, unless another server has changed them
	removed int64 // history has no rows up to this revision
	limit   int   // number of events to read next
}

// New returns a Writer.
func New(o Options) *Writer { return &Writer{Options: o, limit: firstChanges} }

// Run fills the tables until the context is done. It repeats everything that fails.
func (w *Writer) Run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, w.closeTables()) }()
	for ctx.Err() == nil {
		changed, pause := w.Store.Changed(), writeInterval
		more, err := w.write(ctx)
		switch {
		case errors.Is(err, sqllog.ErrTablesChanged):
			changed = nil
		case err != nil && ctx.Err() == nil:
			w.Logger.Warn("could not write to the tables kv and history: they stay behind until it succeeds", "error", err.Error())
			changed, pause = nil, retryPause
		case more:
			continue
		case !w.known:
			changed = nil // another server leads
		}
		ctxtime.Sleep(ctx, pause)
		if changed != nil {
			select {
			case <-ctx.Done():
			case <-changed:
			}
		}
	}
	return nil
}

// rest waits for as long as has passed since a time. In SQLite, an append that waits for another transaction looks only from time to
// time whether that has ended, and must find such a moment.
func rest(ctx context.Context, since time.Time) {
	ctxtime.Sleep(ctx, time.Since(since))
}

func (w *Writer) closeTables() error {
	if w.tables == nil {
		return nil
	}
	tables := w.tables
	w.tables = nil
	return tables.Close()
}

// write writes one or two transactions, or fills the tables from the beginning. more says that there may be more to do at once.
func (w *Writer) write(ctx context.Context) (more bool, err error) {
	if more, err = w.tryWrite(ctx); err == nil {
		return more, nil
	}
	w.known = false
	if !errors.Is(err, sqllog.ErrTablesChanged) {
		err = errors.Join(err, w.closeTables()) // an operator may have dropped them: opening them creates them again
	}
	return false, err
}

func (w *Writer) tryWrite(ctx context.Context) (more bool, err error) {
	if _, leads := w.Leadership.Leading(); !leads {
		w.known = false
		return false, nil
	}
	if w.tables == nil {
		if w.tables, err = w.Log.OpenTables(ctx); err != nil {
			return false, err
		}
	}
	if !w.known {
		if w.status, err = w.tables.Status(ctx); err != nil {
			return false, err
		}
		w.known, w.removed = true, 0
	}
	if w.status.Revision == 0 {
		return true, w.fill(ctx)
	}
	began := time.Now()
	events, upTo, err := w.Store.EventsAfter(mvcc.Rev(w.status.Revision), w.limit, nil)
	if errors.Is(err, mvcc.ErrCompacted) {
		return true, w.catchUp(ctx)
	}
	if err != nil {
		return false, err
	}
	if len(events) > 0 {
		more = len(events) >= w.limit
		if err := w.apply(ctx, events, int64(upTo)); err != nil {
			return false, err
		}
	}
	left, err := w.removeCompacted(ctx)
	more = more || left
	if more {
		rest(ctx, began)
	}
	return more, err
}

// wrote records that a transaction has succeeded.
func (w *Writer) wrote(next sqllog.TablesStatus) {
	w.status = next
	w.status.Batch++
}

// apply writes the events up to a revision, and adjusts limit to their size.
func (w *Writer) apply(ctx context.Context, events []*mvcc.Event, upTo int64) error {
	changes, size := make([]sqllog.KeyChange, len(events)), 1
	for i, e := range events {
		var err error
		if changes[i], err = newChange(e.Pos, e.KV, e.Time); err != nil {
			return err
		}
		changes[i].Deleted = e.Delete
		size += len(e.KV)
	}
	w.limit = max(1, min(2*w.limit, maxChanges, len(events)*maxChangeBytes/size))
	next := w.status
	next.Revision = upTo
	if err := w.tables.Apply(ctx, w.Replica.Position(), next, changes); err != nil {
		return err
	}
	w.wrote(next)
	return nil
}

// newChange returns the change for a record.
func newChange(at mvcc.Pos, record []byte, time int64) (sqllog.KeyChange, error) {
	var kv mvccpb.KeyValue
	if err := proto.Unmarshal(record, &kv); err != nil {
		return sqllog.KeyChange{}, fmt.Errorf("decode the record of revision %d: %w", at.Rev, err)
	}
	return sqllog.KeyChange{
		Revision: int64(at.Rev), Number: at.Sub, Key: kv.Key, Value: kv.Value, CreateRevision: kv.CreateRevision, Version: kv.Version,
		Lease: kv.Lease, Time: time,
	}, nil
}

// removeCompacted removes some of the compacted changes from history.
func (w *Writer) removeCompacted(ctx context.Context) (more bool, err error) {
	view := w.Store.View()
	compact := int64(view.CompactRev())
	view.Close()
	next := w.status
	next.Compacted = max(next.Compacted, min(compact, next.Revision))
	if next.Compacted <= w.removed {
		return false, nil
	}
	if more, err = w.tables.Remove(ctx, w.Replica.Position(), next); err != nil {
		return false, err
	}
	if w.wrote(next); !more {
		w.removed = next.Compacted
	}
	return more, nil
}
