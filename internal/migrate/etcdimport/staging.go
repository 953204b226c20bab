package etcdimport

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

const (
	// lockFile is locked in the data directory during an import or a restore. If it is left behind, it does no harm.
	lockFile = "import.lock"
	// etcdDir is the directory in which etcd keeps all its files.
	etcdDir = "member"
)

// flatImportMarker exists in a data directory of the flat layout while an import is incomplete. Its second line is the
// new name for the directory of the etcd's files. Renaming the directory to that name commits the import.
const (
	flatImportMarker       = "import"
	flatImportMarkerHeader = "unfinished"
)

// renamedDirNotice is the content of a file that keeps an etcd from starting on the renamed files.
const renamedDirNotice = `These are the files of an etcd. Keelson has imported their data and has not changed them.

They lack everything that was written since then, so an etcd that starts on them would lose acknowledged writes. This
file keeps it from starting here. To go back to etcd, stop every member and export the data of Keelson:

    keelson export --data-dir DIR --to NEW-DIRECTORY

If no member of this cluster has served a client since the import, the old files are still up to date. Then stop every
member, and on each of them, with the data directory DIR:

    mkdir NEW-DIRECTORY
    mv DIR/member/etcd-before-import NEW-DIRECTORY/member
    rm NEW-DIRECTORY/member/member
    etcd --data-dir NEW-DIRECTORY ...
`

// lock keeps other processes from writing to the same data directory.
func (o *Options) lock() (release func() error, err error) {
	path := o.FS.PathJoin(o.DataDir, lockFile)
	held, err := o.FS.Lock(path)
	if storage.IsLocked(err) {
		err = fmt.Errorf("another process is writing to it: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("create the data directory %s: %w", o.DataDir, err)
	}
	return func() error {
		_ = o.FS.Remove(path)
		return held.Close()
	}, nil
}

// write writes a small file atomically and durably.
func (o *Options) write(path, text string) error {
	if err := storage.ReplaceFile(o.FS, path, []byte(text)); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// interrupted reports whether an import has begun and not ended.
func (o *Options) interrupted() (bool, error) {
	if staged, err := storage.Exists(o.FS, o.Dir().Staging().MemberDir()); err != nil || staged {
		return staged, err
	}
	aside, err := o.readFlatImportMarker()
	return aside != "", err
}

// resume completes an interrupted import that has moved the etcd's files, and otherwise removes what it has written.
func (o *Options) resume() error {
	if err := o.resumeFlat(); err != nil {
		return err
	}
	staging := o.Dir().Staging()
	if staged, err := storage.Exists(o.FS, staging.MemberDir()); err != nil || !staged {
		return err
	}
	built, err := storage.Exists(o.FS, staging.File(datadir.ImportedDir))
	if err != nil {
		return err
	}
	if built {
		return o.finishImport()
	}
	return o.discardStaging()
}

// checkNoLog returns an error if the log directory already holds a raft log. This guarantees that discardStaging
// removes only what an import has written.
func (o *Options) checkNoLog() error {
	staging := o.Dir().Staging()
	if there, err := raftlog.Exists(o.FS, staging.LogDir()); err != nil || there {
		return errors.Join(err, fmt.Errorf("there is a raft log of Keelson in %s, whose state is missing: "+
			"put the state back in its place, or move the log away to import the data of the etcd", staging.LogDir()))
	}
	return nil
}

// discardStaging durably removes what an import has written. The import must not have moved the etcd's files yet.
func (o *Options) discardStaging() error {
	staging := o.Dir().Staging()
	// If a Keelson member has replaced the etcd's files meanwhile, a log outside the staging directory belongs to that
	// member and must stay.
	content, err := o.Dir().Content()
	if err == nil && content != datadir.Member && content != datadir.Flat {
		err = o.removeLog(staging.LogDir())
	}
	if err == nil {
		err = errors.Join(o.FS.RemoveAll(staging.MemberDir()), storage.SyncDir(o.FS, o.DataDir))
	}
	if err != nil {
		return fmt.Errorf("remove the unfinished import in %s: %w", staging.MemberDir(), err)
	}
	return nil
}

// removeLog durably removes the files of Keelson's raft log. The directory may also contain files of an etcd.
func (o *Options) removeLog(dir string) error {
	names, err := o.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		if strings.HasSuffix(name, ".log") || strings.HasPrefix(name, "spare-") || name == "LOCK" {
			err = errors.Join(err, o.FS.Remove(o.FS.PathJoin(dir, name)))
		}
	}
	return errors.Join(err, storage.SyncDir(o.FS, dir))
}

// moveEtcdFiles moves the etcd's directory into the staging directory, which commits the import.
func (o *Options) moveEtcdFiles() error {
	staging := o.Dir().Staging()
	if err := o.FS.Rename(o.Dir().MemberDir(), staging.File(datadir.ImportedDir)); err != nil {
		return fmt.Errorf("set the files of the etcd aside: %w", err)
	}
	return nil
}

// finishImport writes the file that keeps an etcd from starting on its moved files, and makes the staging directory the
// member.
func (o *Options) finishImport() error {
	staging, member := o.Dir().Staging(), o.Dir().MemberDir()
	taken, err := storage.Exists(o.FS, member)
	if taken {
		return fmt.Errorf("open the data directory %s: %w: "+
			"%s, with the data of an import that was interrupted at its last step, and %s. "+
			"Nothing was changed: move the one that you do not want out of the data directory",
			o.DataDir, datadir.ErrTwoStates, staging.MemberDir(), member)
	}
	if err == nil {
		err = errors.Join(storage.SyncDir(o.FS, staging.MemberDir()), storage.SyncDir(o.FS, o.DataDir))
	}
	if err == nil {
		err = o.write(o.FS.PathJoin(staging.File(datadir.ImportedDir), etcdDir), renamedDirNotice)
	}
	if err == nil {
		err = o.FS.Rename(staging.MemberDir(), member)
	}
	if err == nil {
		err = storage.SyncDir(o.FS, o.DataDir)
	}
	if err != nil {
		return fmt.Errorf("finish the import of the data of the etcd in %s: %w; the next start continues here",
			o.DataDir, err)
	}
	o.Log.Warn("this data directory is Keelson's now. The files of the etcd are kept unchanged; "+
		"they do not hold what is written from now on. "+
		"To go back to etcd, use \"keelson export\". "+
		"Keep the files of the etcd until you have checked the import and saved a snapshot",
		"directory", o.Dir().File(datadir.ImportedDir))
	return nil
}

// readFlatImportMarker returns the new directory name from the marker file, or "" if there is no marker file.
func (o *Options) readFlatImportMarker() (aside string, err error) {
	path := o.FS.PathJoin(o.DataDir, flatImportMarker)
	text, err := storage.ReadFile(o.FS, path)
	if err != nil {
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	if text == nil {
		return "", nil
	}
	head, aside, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	if head != flatImportMarkerHeader || aside == "" {
		return "", fmt.Errorf("read %s: it was not written by an import; if it is yours, move it away", path)
	}
	return aside, nil
}

// resumeFlat does what resume does for an import into the flat layout.
func (o *Options) resumeFlat() error {
	name, err := o.readFlatImportMarker()
	if err != nil || name == "" {
		return err
	}
	aside, flat := o.FS.PathJoin(o.DataDir, name), o.Dir().Flat()
	built, err := storage.Exists(o.FS, aside)
	switch {
	case err != nil:
	case built:
		err = o.write(o.FS.PathJoin(aside, etcdDir), renamedDirNotice)
	default:
		err = errors.Join(o.FS.RemoveAll(flat.StateDir()), o.removeLog(flat.LogDir()), storage.SyncDir(o.FS, o.DataDir))
	}
	if err == nil {
		err = errors.Join(o.FS.Remove(o.FS.PathJoin(o.DataDir, flatImportMarker)), storage.SyncDir(o.FS, o.DataDir))
	}
	if err != nil {
		return fmt.Errorf("resume the interrupted import in %s: %w", o.DataDir, err)
	}
	return nil
}
