package storage

import (
	"errors"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Exists reports whether a file or directory exists.
func Exists(disk vfs.FS, path string) (bool, error) {
	_, err := disk.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// SyncDir syncs a directory, which makes the creation, renaming and removal of its files durable.
func SyncDir(disk vfs.FS, dir string) error {
	d, err := disk.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// WriteFile creates a file and syncs it, but not its directory.
func WriteFile(disk vfs.FS, path string, data []byte) error {
	f, err := disk.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// UnfinishedSuffix is the suffix of the file that a crash during ReplaceFile may leave. The next ReplaceFile replaces it.
const UnfinishedSuffix = ".tmp"

// ReplaceFile writes a small file atomically and durably: after a crash, it has the old or the new content.
func ReplaceFile(disk vfs.FS, path string, data []byte) error {
	next := path + UnfinishedSuffix
	err := WriteFile(disk, next, data)
	if err == nil {
		err = disk.Rename(next, path)
	}
	if err != nil {
		_ = disk.Remove(next)
		return err
	}
	return SyncDir(disk, disk.PathDir(path))
}

// ReadFile returns the content of a small file, or nil if it does not exist.
func ReadFile(disk vfs.FS, path string) ([]byte, error) {
	f, err := disk.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(f)
	return data, errors.Join(err, f.Close())
}
