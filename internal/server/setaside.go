package server

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

// setAside renames the state and the log, so that the next start creates new ones. If a crash interrupts it and one of
// them remains, the next start finds the other one missing and joins again.
func setAside(c *config.Config, env Env) error {
	d := &data{localState: localState{config: c, env: env}}
	if err := storage.RejectSnapshot(env.FS, d.stateDir()); err != nil { // it belongs to the old log
		return err
	}
	if err := setAsideDir(env.FS, d.stateDir()); err != nil {
		return err
	}
	log := datadir.Follow(d.logOptions().Dir)
	if datadir.IsMountPoint(log) {
		return setAsideSegments(env.FS, log, lostLogDir(log))
	}
	if err := setAsideDir(env.FS, log); err != nil {
		return err
	}
	return env.FS.MkdirAll(log, 0o700) // a symbolic link may lead there
}

// lostLogDir returns the place that a raft log has when it is set aside. A mount point cannot be renamed, so its log
// stays inside.
func lostLogDir(dir string) string {
	dir = datadir.Follow(dir)
	if datadir.IsMountPoint(dir) {
		return filepath.Join(dir, "wal"+datadir.LostSuffix)
	}
	return dir + datadir.LostSuffix
}

// setAsideSegments moves the segments of a raft log into another directory, and removes what was set aside before.
func setAsideSegments(disk vfs.FS, dir, lost string) error {
	names, err := disk.List(dir)
	err = errors.Join(err, disk.RemoveAll(lost), disk.MkdirAll(lost, 0o700))
	for _, name := range names {
		if err == nil && strings.HasSuffix(name, ".log") {
			err = disk.Rename(disk.PathJoin(dir, name), disk.PathJoin(lost, name))
		}
	}
	if err := errors.Join(err, storage.SyncDir(disk, lost), storage.SyncDir(disk, dir)); err != nil {
		return fmt.Errorf("set the raft log in %s aside: %w%s", dir, err, hintDisk(err))
	}
	return nil
}

// setAsideDir renames a directory, and removes what was set aside before.
func setAsideDir(disk vfs.FS, dir string) error {
	lost := dir + datadir.LostSuffix
	if err := disk.RemoveAll(lost); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w%s", lost, err, hintDisk(err))
	}
	if err := disk.Rename(dir, lost); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("set %s aside: %w%s", dir, err, hintDisk(err))
	}
	if err := storage.SyncDir(disk, disk.PathDir(dir)); err != nil {
		return fmt.Errorf("set %s aside: %w%s", dir, err, hintDisk(err))
	}
	return nil
}
