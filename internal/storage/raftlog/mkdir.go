package raftlog

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// dirMode gives access to the server's user only. The permissions of the files depend on the process's
	// umask, so the directory has to protect them.
	dirMode = 0o700
	// otherUsers is the mask of the permissions of all other users.
	otherUsers = 0o077
)

// mkdirAllSync creates the directory and all missing levels above it, and makes their names durable.
func mkdirAllSync(disk vfs.FS, dir string) error {
	existing, err := lowestExisting(disk, dir)
	if err != nil {
		return err
	}
	if err := disk.MkdirAll(dir, dirMode); err != nil {
		return fmt.Errorf("create the directory: %w", err)
	}
	// An existing level may have been created by a process that was killed before it synced. So the levels
	// above are synced too, but an error there is ignored: they may belong to another user.
	for at, isNew := dir, true; ; {
		isNew = isNew && at != existing
		up := disk.PathDir(at)
		if up == at {
			return nil
		}
		if err := storage.SyncDir(disk, up); err != nil && isNew {
			return fmt.Errorf("sync the parent directory: %w", err)
		}
		at = up
	}
}

// lowestExisting returns the lowest level of a path that exists.
func lowestExisting(disk vfs.FS, dir string) (string, error) {
	for {
		_, err := disk.Stat(dir)
		if err == nil {
			return dir, nil
		}
		up := disk.PathDir(dir)
		if !errors.Is(err, fs.ErrNotExist) || up == dir {
			return "", fmt.Errorf("find the parent directory: %w", err)
		}
		dir = up
	}
}

// warnPermissions logs a warning if other users have access to the directory. Create sets no permissions on an
// existing directory, because the operator chose them.
func warnPermissions(o Options) {
	if _, ok := o.FS.(*vfs.MemFS); ok {
		return // an in-memory file system belongs to this process
	}
	info, err := o.FS.Stat(o.Dir)
	if err == nil && info.Mode().Perm()&otherUsers != 0 {
		o.Logger.Warn("other users of this machine have access to the raft log, which contains all data that clients write; "+
			"unless that is intended, restrict the directory to its owner (chmod 700)", "dir", o.Dir, "mode", info.Mode().Perm().String())
	}
}
