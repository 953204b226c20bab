package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/quota"
	"github.com/keelson-db/keelson/internal/state/rbac"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

const (
	// importLevel is the feature level of a cluster that was imported with several members. Later releases must not
	// change it, because the members of one cluster may be imported by different releases.
	importLevel = 3
	// Limits for the entries before the state that the log keeps, so that a member that was behind need not
	// fetch the whole state: their number and their size in bytes.
	backlogEntries = 5000
	backlogBytes   = 64 << 20
	// appendBytes is the size of one append to the log, in bytes.
	appendBytes = 4 << 20
)

// Options say what to import, and where to. Keelson's files are written through FS; those of the etcd are
// always on the real disk.
type Options struct {
	FS       vfs.FS
	DataDir  string // of the etcd, and of Keelson
	WALDir   string // of the etcd, and of Keelson; empty for the default
	LogID    uint64 // ID of Keelson's raft log
	Rules    Rules
	Partial  bool // import although data is left out
	Log      *slog.Logger
	Progress *Progress // nil if progress is not reported
	// EtcdRuns reports whether an etcd of a cluster answers at a peer URL. If it is nil, Run does not check for
	// running members.
	EtcdRuns func(ctx context.Context, peerURL string, cluster uint64) bool
}

func (o *Options) etcdOptions() etcddir.Options {
	return etcddir.Options{DataDir: o.DataDir, WALDir: o.WALDir}
}

// Dir returns the paths of the member that is created.
func (o *Options) Dir() datadir.Dir { return datadir.Dir{FS: o.FS, Path: o.DataDir, WALDir: o.WALDir} }

// Pending reports whether the directory contains the data of an etcd that is not imported yet, or an import
// that was interrupted. The error may be one of datadir.Dir.Content.
func Pending(o Options) (bool, error) {
	pending, err := o.interrupted()
	if err == nil && !pending {
		pending, err = o.hasEtcdDatabase()
	}
	if err != nil {
		return false, fmt.Errorf("open the data directory %s: %w", o.DataDir, err)
	}
	return pending, nil
}

func (o *Options) hasEtcdDatabase() (bool, error) {
	if content, err := o.Dir().Content(); err != nil || content != datadir.Etcd {
		return false, err
	}
	return etcddir.Exists(o.DataDir)
}

// Run imports the data of the directory. When it returns without an error, the state and the log are durable
// and the files of the etcd are moved. After an error or a crash, the next Run begins again, because an
// etcd may have run on the files meanwhile, unless they are already moved: then Run only finishes the import.
func Run(ctx context.Context, o Options) (err error) {
	release, err := o.lock()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	if err := o.resume(); err != nil {
		return err
	}
	if pending, err := Pending(o); err != nil || !pending {
		return err // resume or another process has finished the import
	}
	if err := build(ctx, o); err != nil {
		return fmt.Errorf("import the data of the etcd in %s: %w; its files are unchanged", o.DataDir, err)
	}
	return o.finishImport()
}

// build writes the state and the log to the staging directory, and then moves the etcd's files there. It holds their
// lock throughout.
func build(ctx context.Context, o Options) (err error) {
	started, staging := time.Now(), o.Dir().Staging()
	if err := o.Dir().CheckReplaceable(); err != nil {
		return err
	}
	if err := o.checkNoLog(); err != nil {
		return err
	}
	d, err := etcddir.Open(o.etcdOptions())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	start, err := findImportStart(d, o.Rules)
	if err != nil {
		return err
	}
	if err := o.checkComplete(d); err != nil {
		return err
	}
	if err := CheckPeersStopped(ctx, o.EtcdRuns, d.Log.ClusterID, d.Log.NodeID, start.members); err != nil {
		return err
	}
	moved := false
	defer func() {
		if !moved { // the disk may be full, and the etcd needs space too
			err = errors.Join(err, o.discardStaging())
		}
	}()
	if err := errors.Join(staging.Create(), staging.WriteNotices()); err != nil {
		return err
	}
	o.Log.Info("importing the data of an etcd", "storage-version", d.StorageVersion, "bytes", d.Size(), "cluster", hex(d.Log.ClusterID),
		"member", hex(d.Log.NodeID), "index", start.pos.Index, "last-index", d.Log.Last.Index)
	from := source{Database: d.Database, alone: start.alone(d.Log), initial: state.InitialState{
		Origin: start.pos, Cluster: d.Log.ClusterID, Local: membership.ID(d.Log.NodeID), Members: start.members,
	}}
	keys, err := buildState(ctx, o, staging.StateDir(), from)
	if err != nil {
		return err
	}
	if err := buildLog(ctx, o, d, start.pos); err != nil {
		return err
	}
	if err := o.moveEtcdFiles(); err != nil {
		return err
	}
	moved = true
	o.Log.Info("imported the data of an etcd", "revision", int64(keys.Rev), "took", time.Since(started).Round(time.Millisecond))
	return nil
}

// source is a database, with the cluster and the member for which its content is imported.
type source struct {
	*etcddir.Database
	initial      state.InitialState // buildState sets its fields LogID and Imported
	alone        bool               // no other member imports this data
	bumpRevision int64              // added to the newest revision, up to which everything then counts as compacted; 0 for no change
	quotas       []quota.Quota      // of a backup snapshot
}

// buildState loads the database into the state and returns the state of the keys' history.
func buildState(ctx context.Context, o Options, dir string, s source) (keys state.ImportedHistory, err error) {
	e, err := storage.Open(storage.Options{FS: o.FS, Dir: dir, Logger: o.Log})
	if err != nil {
		return keys, err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	o.Progress.Start(2 * s.Size())
	if keys, err = loadHistory(ctx, e, s, o.Progress); err != nil {
		return keys, err
	}
	s.initial.LogID, s.initial.Imported = o.LogID, convertTables(s.Metadata, s.initial.Members)
	s.initial.Imported.Level, s.initial.Imported.Keys, s.initial.Imported.Quotas = s.level(), keys, s.quotas
	return keys, state.Create(e, s.initial)
}

// convertTables translates the small tables.
func convertTables(d *etcddir.Metadata, members []membership.Member) *state.ImportedState {
	s := &state.ImportedState{Downgrade: d.Downgrade}
	for _, id := range d.Removed {
		s.Removed = append(s.Removed, membership.ID(id))
	}
	for _, l := range d.Leases {
		s.Leases = append(s.Leases, lease.Lease{ID: lease.ID(l.ID), TTL: l.TTL})
	}
	for _, a := range d.Alarms {
		// etcd keeps the alarms of removed members; Keelson does not.
		for _, m := range members {
			if uint64(m.ID) == a.MemberID {
				s.Alarms = append(s.Alarms, a)
			}
		}
	}
	s.Auth = rbac.InitialData{Enabled: d.AuthEnabled, Revision: d.AuthRevision}
	for _, u := range d.Users {
		s.Auth.Users = append(s.Auth.Users, rbac.User{Name: string(u.Name), Hash: u.Password, NoPassword: u.Options.GetNoPassword(), Roles: u.Roles})
	}
	for _, r := range d.Roles {
		role := rbac.Role{Name: string(r.Name)}
		for _, p := range r.KeyPermission {
			role.Permissions = append(role.Permissions, state.PermissionOf(p))
		}
		s.Auth.Roles = append(s.Auth.Roles, role)
	}
	return s
}

// buildLog writes the raft log: the entries after the state's position, and some before it.
func buildLog(ctx context.Context, o Options, d *etcddir.Dir, at state.Position) (err error) {
	from, err := d.Log.BacklogStart(at.Index, backlogEntries, backlogBytes)
	if err != nil {
		return err
	}
	options := raftlog.Options{FS: o.FS, Dir: o.Dir().Staging().LogDir(), Logger: o.Log}
	l, err := raftlog.Create(options, raftlog.Origin{ID: o.LogID, Index: from.Index, Term: from.Term})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	t := translator{rules: o.Rules, log: d.Log}
	var batch raftlog.Batch
	size := 0
	err = d.Log.Entries(from.Index, func(e *raftpb.Entry) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		translated, err := t.entry(e)
		if err != nil {
			return err
		}
		batch.Entries = append(batch.Entries, translated)
		if size += len(translated.GetData()); size < appendBytes {
			return nil
		}
		_, err = l.Append(batch)
		batch.Entries, size = nil, 0
		return err
	})
	if err != nil {
		return err
	}
	// Entries in the database are committed, although the log may not have recorded that. The members' next
	// leader commits the later ones if a quorum has them.
	hard := d.Log.HardState
	batch.HardState = &raftpb.HardState{
		Term: new(max(hard.GetTerm(), d.Log.Last.Term)), Vote: new(hard.GetVote()), Commit: new(max(hard.GetCommit(), at.Index)),
	}
	batch.Sync = true
	_, err = l.Append(batch)
	return err
}

func hex(id uint64) string { return fmt.Sprintf("%x", id) }
