package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/storage"
)

// Names for Dir.File.
const (
	PeerURLsFile    = "peer-urls"          // the advertised peer URLs of the last start
	DatastoreFile   = "datastore"          // the ID and the database of a server with --datastore
	ClockFile       = "clock"              // what the clocks showed in earlier runs
	WatermarkFile   = "watermark"          // the last entry that such a server has applied
	LostWritesDir   = "lost-writes"        // the writes that its database has lost
	ExportMarker    = "exported-to-etcd"   // exists after an export
	RestoreMarker   = "restore"            // exists while a restore is not complete
	BackupVerifyDir = "backup-verify"      // a backup that is restored for a check
	ImportedDir     = "etcd-before-import" // the files of an etcd whose data was imported
)

// LostSuffix is appended to the names of a state and a log that are set aside.
const LostSuffix = ".lost"

const (
	memberName  = "member"
	stagingName = "member.unfinished"
	snapName    = "snap"
	stateName   = "db"
	walName     = "wal"

	flatStateName = "state"
	flatLogName   = "log"

	readmeName = "README"
	// walGuardName is a file that makes etcd believe that it already has a log. An etcd that finds no log replaces the
	// log directory with its own.
	walGuardName = "keelson.wal"

	dirMode = 0o700
)

// notice is the content of the files readmeName and walGuardName.
const notice = `This member belongs to Keelson. Its state is the directory snap/db, ` +
	`and its raft log is in wal or in the --wal-dir.

An etcd cannot read the data and does not start here. To go back to etcd, stop every member and export the data:

    keelson export --data-dir DIR --to NEW-DIRECTORY

To back up a running member:

    etcdctl snapshot save backup.db
`

// Dir locates the files of a member.
type Dir struct {
	FS     vfs.FS
	Path   string // the data directory, as in --data-dir
	WALDir string // the directory of the raft log, as in --wal-dir; empty for the default

	flat    bool // the paths are those of the flat layout
	staging bool // the paths are those of a member that is being built
}

// MemberDir returns the directory that has all files of the member, except for a raft log that WALDir puts elsewhere.
func (d Dir) MemberDir() string {
	switch {
	case d.flat:
		return d.Path
	case d.staging:
		return d.FS.PathJoin(d.Path, stagingName)
	}
	return d.FS.PathJoin(d.Path, memberName)
}

// File returns the path of a file or directory that belongs to the member, beside its state and its raft log.
func (d Dir) File(name string) string { return d.FS.PathJoin(d.MemberDir(), name) }

// StateDir returns the directory of the state.
func (d Dir) StateDir() string {
	if d.flat {
		return d.File(flatStateName)
	}
	return d.FS.PathJoin(d.File(snapName), stateName)
}

// LogDir returns the directory of the raft log.
func (d Dir) LogDir() string {
	if d.WALDir == "" {
		return d.DefaultLogDir()
	}
	if rel, inside := d.relativeLogDir(); inside && d.staging {
		return d.File(rel)
	}
	return d.WALDir
}

// DefaultLogDir returns the directory that the raft log has without WALDir.
func (d Dir) DefaultLogDir() string {
	if d.flat {
		return d.File(flatLogName)
	}
	return d.File(walName)
}

// Staging returns the paths at which a member is built that is going to replace MemberDir.
func (d Dir) Staging() Dir {
	d.staging = true
	return d
}

// Flat returns the paths of the flat layout.
func (d Dir) Flat() Dir {
	d.flat = true
	return d
}

// relativeLogDir returns the path of the raft log relative to the directory "member", and whether it is inside.
func (d Dir) relativeLogDir() (rel string, inside bool) {
	if d.WALDir == "" {
		return walName, true
	}
	return relative(d.FS.PathJoin(d.Path, memberName), d.WALDir)
}

// relative returns the path relative to dir, and whether it is dir or below it.
func relative(dir, path string) (rel string, inside bool) {
	rel, err := filepath.Rel(resolve(dir), resolve(path))
	return rel, err == nil && filepath.IsLocal(rel)
}

// resolve returns the absolute path, with the symbolic links in its existing parent directories resolved. It does not
// resolve the last element.
func resolve(path string) string {
	path, err := filepath.Abs(path)
	parent := filepath.Dir(path)
	if err != nil || parent == path {
		return path
	}
	if target, err := filepath.EvalSymlinks(parent); err == nil {
		return filepath.Join(target, filepath.Base(path))
	}
	return filepath.Join(resolve(parent), filepath.Base(path))
}

// CheckWALDir returns an error if WALDir is a directory that cannot have the raft log.
func (d Dir) CheckWALDir() error {
	_, inState := relative(d.StateDir(), d.LogDir())
	if rel, inside := d.relativeLogDir(); inState || inside && (rel == "." || rel == snapName) {
		return fmt.Errorf("--wal-dir %s would mix the raft log with the state: "+
			"name another directory, such as %s, or leave the flag out",
			d.WALDir, d.DefaultLogDir())
	}
	return nil
}

// Create durably creates those directories of a member that do not exist yet.
func (d Dir) Create() error {
	for _, dir := range []string{d.StateDir(), d.DefaultLogDir()} {
		if err := d.FS.MkdirAll(dir, dirMode); err != nil {
			return err
		}
	}
	if err := d.syncDirs(); err != nil {
		return err
	}
	// After a power failure, a new directory exists only if its parent was synced. An earlier start may have created
	// any of the parents, so all are synced, up to the first one that this process may not sync.
	for at, up := d.Path, d.FS.PathDir(d.Path); up != at; at, up = up, d.FS.PathDir(up) {
		if storage.SyncDir(d.FS, up) != nil {
			break
		}
	}
	return nil
}

// syncDirs syncs the directories above the state, skipping any that do not exist.
func (d Dir) syncDirs() error {
	for _, dir := range []string{d.File(snapName), d.MemberDir(), d.Path} {
		if err := storage.SyncDir(d.FS, dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (d Dir) notices() []string {
	return []string{d.File(readmeName), d.FS.PathJoin(d.DefaultLogDir(), walGuardName)}
}

// WriteNotices writes the files that explain the directory to operators and protect the raft log from an etcd, unless
// they exist.
func (d Dir) WriteNotices() error {
	for _, path := range d.notices() {
		if err := writeNotice(d.FS, path); err != nil {
			return err
		}
	}
	return nil
}

func writeNotice(disk vfs.FS, path string) error {
	if info, err := disk.Stat(path); err == nil && info.Size() > 0 {
		return nil
	}
	if err := storage.WriteFile(disk, path, []byte(notice)); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return storage.SyncDir(disk, disk.PathDir(path))
}

// RemoveState durably removes the state and the notices of a member that was not completed.
func (d Dir) RemoveState() error {
	for _, path := range append(d.notices(), d.File(snapName)) {
		if err := d.FS.RemoveAll(path); err != nil {
			return err
		}
	}
	if err := storage.SyncDir(d.FS, d.DefaultLogDir()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.syncDirs()
}
