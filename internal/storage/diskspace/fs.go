package diskspace

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// compactionCategory is the category of the files that Pebble's compactions write.
	compactionCategory vfs.DiskWriteCategory = "pebble-compaction"
	// compactionPause is the time between a compaction that found no space and the next one. Without it, Pebble would
	// retry in a tight loop; a longer one delays compactions after space is freed.
	compactionPause = 2 * time.Second
)

// ErrDeferred is returned (wrapped) to a compaction of the storage engine that finds no space. Its input is unchanged,
// and the engine repeats it later.
var ErrDeferred = errors.New("the compaction is deferred")

// errGivesWay is returned for a write to a temporary file while space is short.
var errGivesWay = fmt.Errorf("disk space is short, so temporary files give way: %w", syscall.ENOSPC)

// FS returns the file system through which the member must write.
func (g *Guard) FS() vfs.FS { return guardedFS{g.opts.FS, g} }

// guardedFS is a file system whose operations are treated as the package comment describes.
type guardedFS struct {
	vfs.FS
	guard *Guard
}

// fileKind determines what happens to a write that finds no space.
type fileKind int

const (
	essential fileKind = iota
	compaction
	temporary
)

func (g *Guard) kindOf(path string, category vfs.DiskWriteCategory) fileKind {
	switch {
	case slices.ContainsFunc(g.opts.Temporary, func(prefix string) bool { return strings.HasPrefix(path, prefix) }):
		return temporary
	case category == compactionCategory:
		return compaction
	}
	return essential
}

// do calls an operation that needs space, and handles a full disk as the kind of file requires.
func (g *Guard) do(kind fileKind, path string, op func() error) error {
	err := op()
	switch {
	case kind == essential:
		return g.persist(path, err, op)
	case kind == compaction && noSpace(err):
		g.deferredAt.Store(new(time.Now()))
		return fmt.Errorf("%w: %w", ErrDeferred, err)
	}
	return err
}

// pauseCompaction waits until compactionPause has passed since a compaction was deferred.
func (g *Guard) pauseCompaction() {
	if at := g.deferredAt.Load(); at != nil && time.Since(*at) < compactionPause {
		select {
		case <-time.After(compactionPause - time.Since(*at)):
		case <-g.stopped:
		}
	}
}

func (f guardedFS) do(path string, op func() error) error {
	return f.guard.do(f.guard.kindOf(path, vfs.WriteCategoryUnspecified), path, op)
}

// open opens a file for writing.
func (f guardedFS) open(path string, category vfs.DiskWriteCategory, open func() (vfs.File, error)) (vfs.File, error) {
	file := &guardedFile{guard: f.guard, path: path, kind: f.guard.kindOf(path, category)}
	if file.kind == compaction {
		f.guard.pauseCompaction()
	}
	// Pebble cannot be closed after a failed write to its MANIFEST.
	file.givesWay = file.kind == temporary && !strings.HasPrefix(f.PathBase(path), "MANIFEST")
	err := f.guard.do(file.kind, path, func() (err error) {
		file.File, err = open()
		return err
	})
	if err != nil {
		return nil, err
	}
	return file, nil
}

// Unwrap implements vfs.FS.
func (f guardedFS) Unwrap() vfs.FS { return f.FS }

// Create implements vfs.FS.
func (f guardedFS) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(path, category, func() (vfs.File, error) { return f.FS.Create(path, category) })
}

// OpenReadWrite implements vfs.FS.
func (f guardedFS) OpenReadWrite(
	path string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption,
) (vfs.File, error) {
	return f.open(path, category, func() (vfs.File, error) { return f.FS.OpenReadWrite(path, category, opts...) })
}

// Rename implements vfs.FS.
func (f guardedFS) Rename(from, to string) error {
	return f.do(to, func() error { return f.FS.Rename(from, to) })
}

// Remove implements vfs.FS. A file system that copies on write needs space to remove a file.
func (f guardedFS) Remove(path string) error {
	return f.do(path, func() error { return f.FS.Remove(path) })
}

// MkdirAll implements vfs.FS.
func (f guardedFS) MkdirAll(dir string, perm os.FileMode) error {
	return f.do(dir, func() error { return f.FS.MkdirAll(dir, perm) })
}

// Lock implements vfs.FS.
func (f guardedFS) Lock(path string) (lock io.Closer, err error) {
	err = f.do(path, func() (err error) {
		lock, err = f.FS.Lock(path)
		return err
	})
	return lock, err
}

// guardedFile is a file of guardedFS that is open for writing.
type guardedFile struct {
	vfs.File
	guard    *Guard
	path     string
	kind     fileKind
	givesWay bool // writes fail while space is short
}

// Write implements io.Writer.
func (f *guardedFile) Write(p []byte) (int, error) {
	return f.write(func(done int) (int, error) { return f.File.Write(p[done:]) })
}

// WriteAt implements io.WriterAt.
func (f *guardedFile) WriteAt(p []byte, at int64) (int, error) {
	return f.write(func(done int) (int, error) { return f.File.WriteAt(p[done:], at+int64(done)) })
}

// write calls rest, which must write everything after the first done bytes. A write that finds no space may be partial,
// so a retry continues where it stopped.
func (f *guardedFile) write(rest func(done int) (int, error)) (done int, err error) {
	if f.givesWay && f.guard.Level() >= Short {
		return 0, errGivesWay
	}
	err = f.guard.do(f.kind, f.path, func() error {
		n, err := rest(done)
		done += max(n, 0)
		return err
	})
	f.guard.count(done)
	return done, err
}
