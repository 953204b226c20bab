package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/quota"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// ErrNotEmpty refuses to restore into a directory that is not empty.
var ErrNotEmpty = errors.New("the directory is not empty")

// restoreMarkerText is the content of datadir.RestoreMarker. While that file exists, everything beside it is invalid.
const restoreMarkerText = "A restore into this directory was interrupted and its data is incomplete: " +
	"restore the snapshot again.\n"

// lostAndFound exists in the root directory of some file systems, which may be the data directory.
const lostAndFound = "lost+found"

// RestoreOptions is a backup snapshot of etcd or Keelson, and the new cluster that begins with its data. All members
// of the cluster must be restored from the same file.
type RestoreOptions struct {
	File string
	// SkipHashCheck accepts a file whose checksum is wrong or missing, such as a copy of a server's database file.
	SkipHashCheck bool
	Cluster       uint64
	Local         membership.ID // the member that the data directory is for
	Members       []membership.Member
	// BumpRevision is added to the newest revision, so that clients that saw revisions after the backup never see the
	// same revisions with other content. All revisions up to the sum count as compacted, which cancels the
	// watches of such clients. 0 changes nothing.
	BumpRevision int64
	// BeforeFinish is called when the state and the log are complete, before the restore takes effect, and may change
	// them. If it returns an error, the restore fails. It may be nil.
	BeforeFinish func(context.Context) error
}

// RestoreResult describes a finished restore.
type RestoreResult struct {
	Revision int64
	Bytes    int64 // size of the file's database
	Quotas   int   // how many the file has
	Took     time.Duration
}

// Restore creates the data directory of a member of a new cluster from a backup snapshot. The data directory
// and the log directory must be empty or not exist; otherwise the error wraps ErrNotEmpty. When Restore
// returns without an error, a server can be started on them. After an error, they are as before. After a
// crash, no server starts on them, and the next Restore begins again.
func Restore(ctx context.Context, o Options, ro RestoreOptions) (r RestoreResult, err error) {
	started := time.Now()
	var sum etcddir.Snapshot
	if !ro.SkipHashCheck {
		if sum, err = etcddir.OpenSnapshot(ro.File); err != nil {
			return r, err
		}
	}
	d, err := etcddir.OpenDatabase(ro.File)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	quotas, err := readQuotas(d)
	if err != nil {
		return r, fmt.Errorf("restore %s: %w", ro.File, err)
	}
	var keys state.ImportedHistory
	err = o.CreateDataDir(func() (err error) {
		keys, err = o.restoreVerified(ctx, source{Database: d, quotas: quotas}, sum, ro)
		return err
	})
	if err != nil {
		return r, err
	}
	o.Progress.finish()
	return RestoreResult{
		Revision: int64(keys.Rev), Bytes: d.Size(), Quotas: len(quotas), Took: time.Since(started),
	}, nil
}

// readQuotas returns the quotas in a backup snapshot. A snapshot written by etcd has none.
func readQuotas(d *etcddir.Database) ([]quota.Quota, error) {
	appendix, err := d.Appendix()
	if err != nil {
		return nil, err
	}
	return quota.Decode(appendix)
}

// CreateDataDir creates the data directory of a member: build writes its state and its log. The data directory and the log
// directory must be empty or not exist; otherwise the error wraps ErrNotEmpty. After an error, they are as before. After a
// crash, no server starts on them, and the next CreateDataDir begins again.
func (o *Options) CreateDataDir(build func() error) (err error) {
	finish, err := o.beginRestore()
	if err != nil {
		return fmt.Errorf("restore into %s: %w", o.DataDir, err)
	}
	defer func() { err = errors.Join(err, finish(err == nil)) }()
	if err := build(); err != nil {
		return err
	}
	return o.Dir().WriteNotices()
}

// restoreVerified restores a database while it verifies the checksum of its file.
func (o *Options) restoreVerified(
	ctx context.Context, s source, sum etcddir.Snapshot, ro RestoreOptions,
) (keys state.ImportedHistory, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	verified := make(chan error, 1)
	go func() {
		var err error
		if !ro.SkipHashCheck {
			if err = sum.Verify(ctx); err != nil {
				cancel(err)
			}
		}
		verified <- err
	}()
	keys, err = o.buildRestored(ctx, s, ro)
	// If the checksum is wrong, it is the cause of any other error.
	if wrong := <-verified; wrong != nil {
		err = wrong
	}
	if err != nil {
		return keys, fmt.Errorf("restore %s: %w", ro.File, err)
	}
	return keys, nil
}

// buildRestored writes the state and the log. As in a member restored by etcd, the log begins after one entry
// per member.
func (o *Options) buildRestored(ctx context.Context, s source, ro RestoreOptions) (state.ImportedHistory, error) {
	s.Removed = nil // they belong to another cluster
	begin := state.Position{Index: uint64(len(ro.Members)), Term: 1}
	s.alone, s.bumpRevision = len(ro.Members) == 1, ro.BumpRevision
	s.initial = state.InitialState{Origin: begin, Cluster: ro.Cluster, Local: ro.Local, Members: ro.Members}
	keys, err := buildState(ctx, *o, o.Dir().StateDir(), s)
	if err != nil {
		return keys, err
	}
	options := raftlog.Options{FS: o.FS, Dir: o.Dir().LogDir(), Logger: o.Log}
	l, err := raftlog.Create(options, raftlog.Origin{ID: o.LogID, Index: begin.Index, Term: begin.Term})
	if err != nil {
		return keys, err
	}
	if err := l.Close(); err != nil {
		return keys, err
	}
	if ro.BeforeFinish != nil {
		if err := ro.BeforeFinish(ctx); err != nil {
			return keys, err
		}
	}
	if ctx.Err() != nil {
		return keys, context.Cause(ctx)
	}
	return keys, nil
}

// beginRestore claims an empty data directory for a restore. The returned function ends the restore: with done it
// makes the result valid, otherwise it removes everything.
func (o *Options) beginRestore() (finish func(done bool) error, err error) {
	// Check before makeDirs, which may fail with a less helpful error in a directory that is not empty.
	if err := o.CheckEmpty(); err != nil {
		return nil, err
	}
	made, err := o.makeDirs()
	if err != nil {
		return nil, errors.Join(err, o.removeDirs(made))
	}
	release, err := o.lock()
	if err != nil {
		return nil, errors.Join(err, o.removeDirs(made))
	}
	finish = func(done bool) error {
		var failed error
		if done {
			if failed = o.removeRestoreMarker(); failed == nil {
				return release()
			}
			// The marker file may be gone despite the error; write it again, because the rest is removed now.
			failed = errors.Join(failed, o.write(o.Dir().File(datadir.RestoreMarker), restoreMarkerText))
		}
		err := o.removeUnfinished()
		if err == nil {
			err = o.removeRestoreMarker() // last, because without the marker file the rest would count
		}
		return errors.Join(failed, err, release(), o.removeDirs(made))
	}
	if err := o.CheckEmpty(); err != nil {
		return nil, errors.Join(err, release(), o.removeDirs(made))
	}
	if err := o.writeRestoreMarker(); err != nil {
		return nil, errors.Join(err, finish(false))
	}
	return finish, nil
}

// makeDirs creates the directories for data and log durably and returns those that did not exist.
func (o *Options) makeDirs() (made []string, err error) {
	d := o.Dir()
	for _, dir := range []string{d.Path, d.MemberDir(), d.DefaultLogDir(), d.LogDir()} {
		there, err := storage.Exists(o.FS, dir)
		if err != nil {
			return made, err
		}
		if there {
			continue
		}
		if err := o.FS.MkdirAll(dir, 0o700); err != nil {
			return made, err
		}
		made = append(made, dir)
	}
	// Sync the new directories' parents, up to the root or the first one that cannot be synced.
	for at, up := d.MemberDir(), o.DataDir; up != at; at, up = up, o.FS.PathDir(up) {
		if storage.SyncDir(o.FS, up) != nil {
			break
		}
	}
	return made, nil
}

func (o *Options) removeDirs(made []string) (err error) {
	for _, dir := range slices.Backward(made) {
		err = errors.Join(err, removeIfExists(o.FS, dir))
	}
	return err
}

// writeRestoreMarker writes the marker file of a restore and removes what an interrupted one has left.
func (o *Options) writeRestoreMarker() error {
	if err := o.write(o.Dir().File(datadir.RestoreMarker), restoreMarkerText); err != nil {
		return err
	}
	if err := o.removeUnfinished(); err != nil {
		return err
	}
	return o.Dir().Create()
}

// removeUnfinished durably removes the state and the log of a restore that did not finish. Otherwise they could come
// back after a power failure, when the marker file is gone.
func (o *Options) removeUnfinished() error {
	d := o.Dir()
	if err := errors.Join(d.RemoveState(), o.removeLog(d.DefaultLogDir()), o.removeLog(d.LogDir())); err != nil {
		return fmt.Errorf("remove what is not complete: %w", err)
	}
	return nil
}

// CheckEmpty reports whether a restore would accept the directories. The error wraps ErrNotEmpty if they
// contain anything that was not left by an interrupted restore.
func (o *Options) CheckEmpty() error {
	d := o.Dir()
	if err := d.CheckWALDir(); err != nil {
		return err
	}
	if _, err := o.FS.Stat(d.File(datadir.RestoreMarker)); err == nil {
		return nil
	}
	if err := o.checkDirEmpty(d.Path); err != nil {
		return err
	}
	return o.checkDirEmpty(d.LogDir())
}

// checkDirEmpty refuses a directory with files other than lost+found, empty directories for the log, and the files that
// a crash at the start of a restore leaves: the lock file and the marker file before it got its name.
func (o *Options) checkDirEmpty(dir string) error {
	names, err := o.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		path := o.FS.PathJoin(dir, name)
		switch {
		case name == lostAndFound, name == lockFile, name == datadir.RestoreMarker+storage.UnfinishedSuffix:
		case o.leadsToLog(path):
			if err := o.checkDirEmpty(path); err != nil {
				return err
			}
		default:
			return fmt.Errorf("%w: it holds %s; nothing was changed: name another directory, or move away what is there", ErrNotEmpty, path)
		}
	}
	return err
}

// leadsToLog reports whether path is a directory for the raft log, or an ancestor of one.
func (o *Options) leadsToLog(path string) bool {
	info, err := o.FS.Stat(path)
	above := func(dir string) bool { return strings.HasPrefix(dir+"/", path+"/") }
	return err == nil && info.IsDir() && (above(o.Dir().DefaultLogDir()) || above(o.Dir().LogDir()))
}

// removeRestoreMarker removes the marker file, which makes the restored data valid.
func (o *Options) removeRestoreMarker() error {
	if err := removeIfExists(o.FS, o.Dir().File(datadir.RestoreMarker)); err != nil {
		return err
	}
	return storage.SyncDir(o.FS, o.Dir().MemberDir())
}

func removeIfExists(disk vfs.FS, path string) error {
	if err := disk.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
