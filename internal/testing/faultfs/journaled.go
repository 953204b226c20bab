package faultfs

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// journaled is a file system on which a rename between two directories is atomic, as on real file systems: the next
// sync of any directory makes it durable in both.
type journaled struct {
	vfs.FS
	mu      sync.Mutex
	pending []vfs.File // the directories of such renames
}

// Rename implements vfs.FS.
func (j *journaled) Rename(from, to string) error {
	if err := j.FS.Rename(from, to); err != nil || j.PathDir(from) == j.PathDir(to) {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, path := range []string{from, to} {
		dir, err := j.FS.OpenDir(j.PathDir(path))
		if err != nil {
			return err
		}
		j.pending = append(j.pending, dir)
	}
	return nil
}

// OpenDir implements vfs.FS.
func (j *journaled) OpenDir(name string) (vfs.File, error) {
	dir, err := j.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return journaledDir{dir, j}, nil
}

type journaledDir struct {
	vfs.File
	fs *journaled
}

// Sync implements vfs.File.
func (d journaledDir) Sync() error {
	d.fs.mu.Lock()
	defer d.fs.mu.Unlock()
	err := d.File.Sync()
	for _, dir := range d.fs.pending {
		err = errors.Join(err, dir.Sync(), dir.Close())
	}
	d.fs.pending = nil
	return err
}
