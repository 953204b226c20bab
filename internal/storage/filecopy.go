package storage

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FileCopy writes the Pieces of another engine's checkpoint into a new directory. One goroutine uses it. It must be
// closed.
type FileCopy struct {
	disk    vfs.FS
	dir     string
	name    string   // of the current file
	file    vfs.File // nil before the first piece and after Close
	written int64
}

// NewFileCopy creates the directory. If disk encrypts, the files are encrypted with its keys.
func NewFileCopy(disk vfs.FS, dir string) (*FileCopy, error) {
	if err := disk.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create storage directory: %w", err)
	}
	return &FileCopy{disk: disk, dir: dir}, nil
}

// Add writes the next piece, and may modify it. It refuses pieces that are out of order, and file names that an engine
// does not use.
func (c *FileCopy) Add(key, piece []byte) (err error) {
	defer wrapError(&err, "copy the files of the storage")
	name, offset, ok := splitPieceKey(key)
	switch {
	case ok && name == c.name && offset == c.written:
	case ok && name > c.name && offset == 0 && engineFile.MatchString(name):
		if err := c.begin(name); err != nil {
			return err
		}
	default:
		return fmt.Errorf("the piece %.80q cannot follow %d bytes of %q", key, c.written, c.name)
	}
	if len(piece) > 0 {
		c.written += int64(len(piece))
		_, err = c.file.Write(piece)
	}
	return err
}

func (c *FileCopy) begin(name string) error {
	if err := c.Close(); err != nil {
		return err
	}
	f, err := c.disk.Create(c.disk.PathJoin(c.dir, name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	c.name, c.written, c.file = name, 0, vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: loaderSyncBytes})
	return nil
}

// Close syncs and closes the current file.
func (c *FileCopy) Close() error {
	if c.file == nil {
		return nil
	}
	f := c.file
	c.file = nil
	return errors.Join(f.Sync(), f.Close())
}

// Finish makes all files durable.
func (c *FileCopy) Finish() (err error) {
	defer wrapError(&err, "copy the files of the storage")
	if err := c.Close(); err != nil {
		return err
	}
	return SyncDir(c.disk, c.dir)
}
