package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/blob"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// engineCacheBytes and engineMemTableBytes are the cache and memtable sizes of the storage engine that receives the data of a new member
// (bytes). A restore reads little of what it has written.
const (
	engineCacheBytes    = 8 << 20
	engineMemTableBytes = 8 << 20
)

// historyBytes is the size of the changes that are kept for watchers (bytes). There are none.
const historyBytes = 1 << 20

// applyBytes is the size of the entries that are applied together (bytes). The storage engine would flush the batch of a much larger group by
// itself, and allocate memory for each.
const applyBytes = 256 << 10

// Target is the moment that is restored. The zero value is the newest one.
type Target struct {
	Time     time.Time // everything that was written up to then, including it; the zero time has no effect
	Revision mvcc.Rev  // everything up to this revision; 0 has no effect

	// passed is the end of the last object before Time if the times in the backup are out of order, or nil: see locate.
	passed *state.Position
}

// String returns the target in words.
func (t Target) String() string {
	switch {
	case t.Revision > 0:
		return fmt.Sprintf("revision %d", t.Revision)
	case !t.Time.IsZero():
		return t.Time.Local().Format(time.DateTime)
	}
	return "the newest state"
}

// RestoreOptions are the settings of Restore.
type RestoreOptions struct {
	FS               vfs.FS
	StateDir, LogDir string // must be empty or not exist
	// Founder is the new cluster that begins with the restored data, and its member that the directories are for. All of its
	// members must be restored to the same target. Restore sets its Origin.
	Founder state.InitialState
	// BumpRevision is added to the newest revision, and everything up to the sum counts as compacted: see
	// etcdimport.RestoreOptions. 0 changes nothing.
	BumpRevision int64
	Progress     Progress
	Logger       *slog.Logger
}

// Progress is told how much of the objects is read, in bytes.
type Progress interface {
	Start(total int64)
	Add(n int)
}

// noProgress ignores the progress.
type noProgress struct{}

// Start implements Progress.
func (noProgress) Start(int64) {}

// Add implements Progress.
func (noProgress) Add(int) {}

// Reached describes what was restored.
type Reached struct {
	Time     time.Time // of the last write
	Revision mvcc.Rev  // before it was raised by BumpRevision
	Bytes    int64     // size of the objects that were read
}

// Restore builds the state and the raft log of a member of a new cluster from the backup. If the backup ends before the
// target, it returns ErrNoBackup, and if a part of the log is missing before the target, a Gap.
func (c *Catalog) Restore(ctx context.Context, store blob.Store, t Target, o RestoreOptions) (r Reached, err error) {
	e, err := storage.Open(storage.Options{FS: o.FS, Dir: o.StateDir, CacheBytes: engineCacheBytes, MemTableBytes: engineMemTableBytes, Logger: o.Logger})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	x := restorer{store: store, prefix: c.prefix(), history: c.History, progress: o.Progress, alone: true}
	if _, r, err = c.restoreState(ctx, x, t, e, o.Founder); err != nil {
		return r, err
	}
	o.Founder.Origin = state.Position{Index: uint64(len(o.Founder.Members)), Term: 1}
	if err := state.Refound(e, o.Founder, o.BumpRevision); err != nil {
		return r, err
	}
	l, err := raftlog.Create(raftlog.Options{FS: o.FS, Dir: o.LogDir, Logger: o.Logger},
		raftlog.Origin{ID: o.Founder.LogID, Index: o.Founder.Origin.Index, Term: o.Founder.Origin.Term})
	if err != nil {
		return r, err
	}
	return r, l.Close()
}

// restoreState restores the state into an empty engine, as the backed up cluster had it.
func (c *Catalog) restoreState(ctx context.Context, x restorer, t Target, e *storage.Engine, f state.InitialState) (m *state.Machine, r Reached, err error) {
	if t, err = c.locate(ctx, &x, t); err != nil {
		return nil, r, err
	}
	from, segments, err := c.planWithKeys(ctx, x.store, t)
	if err != nil {
		return nil, r, err
	}
	r.Bytes = from.size
	for _, s := range segments {
		r.Bytes += s.size
	}
	x.progress.Start(r.Bytes)
	index, err := x.loadBase(ctx, e, from, c.Cluster, f)
	if err != nil {
		if IsBroken(err) && c.reachesWithout(from, t) {
			err = fmt.Errorf("%w; run \"keelson backup verify\", which marks the object as damaged, to restore the same state from the base before it", err)
		}
		return nil, r, err
	}
	if m, r.Time, err = x.applySegments(ctx, e, index, from, segments, t); err != nil {
		return nil, r, err
	}
	if r.Revision = m.KV().Stats().Rev; r.Revision < t.Revision {
		err := fmt.Errorf("%w of %v: the newest one is of %s, revision %d", ErrNoBackup, t, r.Time.Local().Format(time.DateTime), r.Revision)
		if g, _, _ := c.gapAfter(m.Applied(), r.Time); g != nil {
			err = fmt.Errorf("there is no backup of %v: %w; the last state before has revision %d", t, g, r.Revision)
		}
		return nil, r, err
	}
	if t.Revision > 0 && r.Revision > t.Revision {
		return nil, r, fmt.Errorf("%w of %v: one change took the cluster past it, to revision %d", ErrNoBackup, t, r.Revision)
	}
	return m, r, nil
}

// reachesWithout reports whether a target can be restored without a base.
func (c *Catalog) reachesWithout(b base, t Target) bool {
	rest := *c
	rest.bases = slices.DeleteFunc(slices.Clone(c.bases), func(other base) bool { return other == b })
	_, _, err := rest.plan(t)
	return err == nil
}

// restorer reads the objects of one cluster.
type restorer struct {
	store    blob.Store
	prefix   string
	history  History // of the objects; only applySegments needs it
	progress Progress
	alone    bool // nothing else needs the processors and the disk
}

// eachRow reads an object.
func (x *restorer) eachRow(ctx context.Context, name string, k kind, yield func(key, value []byte) error) (err error) {
	in, err := x.store.Open(ctx, x.prefix+name)
	if errors.Is(err, blob.ErrNotFound) {
		return fmt.Errorf("%w: it was removed after the backup had been listed", err)
	}
	if err != nil {
		return blame(name, err)
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	reader := &progressReader{ctx: ctx, in: in, progress: x.progress}
	err = eachRow(reader, k, x.alone, yield)
	if reader.err != nil && !errors.Is(reader.err, envelope.ErrDamaged) {
		err = reader.err // the store has failed, which says nothing about the object
	}
	if err != nil && !errors.Is(err, errTargetReached) {
		return blame(name, fmt.Errorf("read %s%s in %s: %w", x.prefix, name, x.store, err))
	}
	return err
}

// progressReader counts what is read from an object, and ends with the context.
type progressReader struct {
	ctx      context.Context
	in       io.Reader
	progress Progress
	err      error // of the last read, besides io.EOF
}

func (r *progressReader) Read(b []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	n, err := r.in.Read(b)
	if err != io.EOF {
		r.err = err
	}
	r.progress.Add(n)
	return n, err
}

// loadBase loads a base into an empty engine, and returns the index of its keys.
func (x *restorer) loadBase(ctx context.Context, e *storage.Engine, b base, cluster uint64, f state.InitialState) (*mvcc.IndexBuilder, error) {
	builder, err := state.NewBuilder(e)
	if err != nil {
		return nil, err
	}
	if x.alone {
		builder.SyncWholeTables()
	}
	index := new(mvcc.IndexBuilder)
	if err := x.eachRow(ctx, b.name(), kindBase, func(key, value []byte) error {
		if err := builder.Add(key, value); err != nil {
			return err
		}
		if err := index.Add(key, value); err != nil {
			return fmt.Errorf("%w: %w", errDamaged, err)
		}
		return nil
	}); err != nil {
		return nil, errors.Join(err, builder.Abort())
	}
	at, err := builder.Finish(f.Local, cluster, f.LogID)
	if err == nil && at != b.pos {
		err = fmt.Errorf("%w: %s ends after entry %d of term %d", errDamaged, b.name(), at.Index, at.Term)
	}
	return index, err
}

// errTargetReached ends reading entries.
var errTargetReached = errors.New("the target is reached")

// applySegments applies the entries after a base up to the target. It returns the state and the time that it has reached.
func (x *restorer) applySegments(ctx context.Context, e *storage.Engine, index *mvcc.IndexBuilder, from base, segments []segment, t Target) (m *state.Machine, at time.Time, err error) {
	if m, err = state.Open(e, mvcc.Options{Index: index, HistoryBytes: historyBytes}); err != nil {
		return nil, at, err
	}
	u := &untilTarget{Machine: m, target: t, time: from.time}
	var listed state.Position // where the segments were listed again
	for len(segments) > 0 && (t.Revision == 0 || m.KV().Stats().Rev < t.Revision) {
		pending, before := pendingEntries{to: u}, m.KV().Stats().Rev
		u.early = t.passed != nil && t.includes(segments[0].extent())
		err := x.eachRow(ctx, segments[0].name(), kindLog, pending.add)
		if reached := u.Applied(); errors.Is(err, blob.ErrNotFound) && reached != listed {
			// The cluster has merged it since the backup was listed.
			c, listErr := readCatalog(ctx, x.store, x.history)
			if listErr != nil {
				return nil, at, listErr
			}
			rest, gap := c.follow(reached, u.time, t)
			if segments, listed = rest, reached; len(segments) > 0 {
				continue
			}
			return nil, at, errors.Join(err, gap)
		}
		segments = segments[1:]
		if err == nil || errors.Is(err, errTargetReached) {
			err = errors.Join(err, pending.apply())
		}
		if errors.Is(err, errTargetReached) {
			break
		}
		if IsBroken(err) {
			err = fmt.Errorf("%w; restore the last state before it with --revision %d", err, before)
		}
		if err != nil {
			return nil, at, err
		}
	}
	return m, u.time, nil
}

// pendingEntries collects entries and applies them in groups, as a member does.
type pendingEntries struct {
	to      *untilTarget
	entries []*raftpb.Entry
	size    int
}

// add adds an entry. Entries that the state has already are skipped.
func (p *pendingEntries) add(key, value []byte) error {
	if len(key) != entryKeyBytes {
		return fmt.Errorf("%w: an entry has a key of %d bytes", errDamaged, len(key))
	}
	index, term, kind := binary.BigEndian.Uint64(key), binary.BigEndian.Uint64(key[8:]), raftpb.EntryType(key[16])
	last := p.to.Applied()
	if n := len(p.entries); n > 0 {
		last = state.Position{Index: p.entries[n-1].GetIndex(), Term: p.entries[n-1].GetTerm()}
	}
	switch {
	case index < last.Index:
		return nil
	case index == last.Index && term == last.Term:
		return nil
	case index != last.Index+1:
		return fmt.Errorf("%w: entry %d of term %d follows entry %d of term %d", errDamaged, index, term, last.Index, last.Term)
	}
	p.entries = append(p.entries, &raftpb.Entry{Index: &index, Term: &term, Type: &kind, Data: append([]byte(nil), value...)})
	if p.size += len(value); p.size < applyBytes {
		return nil
	}
	return p.apply()
}

// apply applies the entries. It returns errTargetReached if the rest of the log is not needed.
func (p *pendingEntries) apply() error {
	if len(p.entries) == 0 {
		return nil
	}
	_, err := replication.Apply(p.to, p.entries, nil)
	if err == nil && p.to.reached {
		err = errTargetReached
	}
	p.entries, p.size = nil, 0
	return err
}

// untilTarget is a state machine that ignores all commands after a target.
type untilTarget struct {
	*state.Machine
	target  Target
	time    time.Time // of the last entry that was applied
	reached bool
	early   bool // the present entries precede the target, whatever their times say
}

// SetTime implements replication.Machine.
func (u *untilTarget) SetTime(at int64) {
	u.Machine.SetTime(at)
	if at == 0 {
		return
	}
	if when := time.UnixMilli(at); !u.early && !u.target.Time.IsZero() && when.After(u.target.Time) {
		u.reached = true
	} else if !u.reached {
		u.time = when
	}
}

// Apply implements replication.Machine.
func (u *untilTarget) Apply(op command.Op) (state.Result, error) {
	if u.reached {
		return state.Result{}, nil
	}
	r, err := u.Machine.Apply(op)
	if u.target.Revision > 0 && r.Rev >= u.target.Revision {
		u.reached = true
	}
	return r, err
}
