package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// unfinishedSuffix marks the file of an object that is not complete yet.
	unfinishedSuffix = ".unfinished"
	// abandonedAge is the time after its last write at which an unfinished file counts as left over from a crash.
	abandonedAge = 24 * time.Hour
	// fileSystemTimeout is how long a file system may make no progress.
	fileSystemTimeout = 30 * time.Second
	// syncBytes is how much of a file is written between two syncs (bytes). Fewer syncs would be faster, but a slow
	// file system must finish each one within fileSystemTimeout.
	syncBytes = 16 << 20
	// stuckPause is how long the file system may take to return after a context has ended.
	stuckPause = time.Second
	// maxStuck is how many calls may be left alone in a file system that does not respond (count). Each holds a thread.
	maxStuck = 16
)

var errStuck = errors.New("the file system does not respond")

// Directory stores each object as a file. Its calls fail while the file system on which it was seen is not mounted.
type Directory struct {
	root    string
	mount   mountGuard
	timeout time.Duration // on progress
	stuck   atomic.Int32  // abandoned calls that have not returned yet
}

// NewDirectory returns a store in a directory, which the first Create makes if it does not exist.
func NewDirectory(root string) *Directory {
	root = filepath.Clean(root)
	return &Directory{root: root, mount: mountGuard{dir: root}, timeout: fileSystemTimeout}
}

// String implements Store.
func (d *Directory) String() string { return "file://" + filepath.ToSlash(d.root) }

func (d *Directory) path(name string) (string, error) {
	if !ValidName(name) || strings.HasSuffix(name, unfinishedSuffix) {
		return "", fmt.Errorf("%q is not a valid name of an object", name)
	}
	return filepath.Join(d.root, filepath.FromSlash(name)), nil
}

// use calls f, which uses the file system and reports its progress to the watchdog. It fails, whatever f returns,
// unless the file system is mounted both before and after the call.
func (d *Directory) use(ctx context.Context, f func(context.Context, *watchdog) error) error {
	ctx, w := watch(ctx, d.timeout)
	defer w.stop()
	return d.abandonable(ctx, func() error {
		if err := d.mount.check(); err != nil {
			return err
		}
		err := f(ctx, w)
		w.kick()
		return cmp.Or(d.mount.check(), err)
	})
}

// abandonable calls f, which uses the file system. If f does not return although the context has ended, it is left alone: a
// network file system blocks its callers until its server is back.
func (d *Directory) abandonable(ctx context.Context, f func() error) error {
	if n := d.stuck.Load(); n >= maxStuck {
		return fmt.Errorf("%w: %d earlier calls have not returned", errStuck, n)
	}
	done, returned := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(returned)
		done <- f()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(stuckPause):
	}
	d.stuck.Add(1)
	go func() {
		<-returned
		d.stuck.Add(-1)
	}()
	return fmt.Errorf("%w: %w", errStuck, context.Cause(ctx))
}

// Create implements Store. The object is durable when Create returns.
func (d *Directory) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	path, err := d.path(name)
	if err != nil {
		return err
	}
	// write runs in this goroutine, so that nothing uses the caller's data after Create has returned.
	in, out := io.Pipe()
	stored := make(chan error, 1)
	go func() {
		err := d.use(ctx, func(_ context.Context, w *watchdog) error { return d.create(path, unwatchedReader{in, w}) })
		in.CloseWithError(err) // write waits for a reader
		stored <- err
	}()
	if err = write(out); err == nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		out.CloseWithError(errIncomplete)
	}
	_ = out.Close() // it never fails
	failed := <-stored
	if errors.Is(failed, errIncomplete) {
		failed = err
	}
	if failed != nil {
		return fmt.Errorf("create %s: %w", name, failed)
	}
	return nil
}

// create stores what it reads as an object.
func (d *Directory) create(path string, content io.Reader) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*"+unfinishedSuffix)
	if err != nil {
		return err
	}
	if err = errors.Join(writeSynced(f, content), f.Close()); err == nil {
		err = publish(f.Name(), path)
	}
	if err := errors.Join(err, os.RemoveAll(f.Name())); err != nil {
		return err
	}
	return syncDirectories(d.root, filepath.Dir(path))
}

func writeSynced(f *os.File, content io.Reader) error {
	for {
		_, err := io.CopyN(f, content, syncBytes)
		if errors.Is(err, io.EOF) {
			return f.Sync()
		}
		if err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
}

// publish gives a complete file the name of its object, unless the name is taken.
func publish(file, path string) error {
	// Unlike a rename, a link fails if the name is taken.
	err := os.Link(file, path)
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrExist) {
		return ErrExists
	}
	// File systems without hard links, such as many SMB shares, do not agree on the error.
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, ErrExists)
	}
	return os.Rename(file, path)
}

// syncDirectories syncs a directory and those above it, up to the parent of root, which may be new.
func syncDirectories(root, dir string) error {
	for {
		if err := syncDirectory(dir); err != nil || len(dir) < len(root) || dir == filepath.Dir(dir) {
			return err
		}
		dir = filepath.Dir(dir)
	}
}

func syncDirectory(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = f.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil // some network file systems leave directories to their server
	}
	return errors.Join(err, f.Close())
}

// Open implements Store.
func (d *Directory) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	path, err := d.path(name)
	if err != nil {
		return nil, err
	}
	in, out := io.Pipe()
	opened, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		err := d.use(ctx, func(_ context.Context, w *watchdog) error {
			return copyFile(unwatchedWriter{out, w}, path, opened)
		})
		ended <- err
		if err != nil {
			err = fmt.Errorf("read %s: %w", name, err)
		}
		out.CloseWithError(err)
	}()
	select {
	case <-opened:
	case err := <-ended:
		if err != nil {
			return nil, fmt.Errorf("open %s: %w", name, err)
		}
	}
	return in, nil
}

// copyFile closes opened as soon as it has opened a file, and then writes its content.
func copyFile(w io.Writer, path string, opened chan<- struct{}) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrNotFound
	}
	if err != nil {
		return err
	}
	close(opened)
	_, err = io.Copy(w, f)
	return errors.Join(err, f.Close())
}

// List implements Store. It also removes files that were left unfinished by a crash.
func (d *Directory) List(ctx context.Context, prefix, after string) ([]Object, error) {
	var found []Object
	if err := d.use(ctx, func(ctx context.Context, w *watchdog) (err error) {
		found, err = d.list(ctx, w, prefix, after)
		return err
	}); err != nil {
		return nil, err
	}
	return found, nil
}

func (d *Directory) list(ctx context.Context, w *watchdog, prefix, after string) (list []Object, err error) {
	start := filepath.Join(d.root, filepath.FromSlash(prefix))
	var left leftovers
	err = filepath.WalkDir(start, func(path string, e fs.DirEntry, err error) error {
		w.kick()
		if err == nil {
			err = context.Cause(ctx)
		}
		if err == nil && !e.IsDir() {
			err = d.visit(path, e, &left, func(o Object) {
				if o.Name > after {
					list = append(list, o)
				}
			})
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // removed meanwhile, possibly by another member
		}
		return err
	})
	if err == nil {
		err = left.remove(w)
	}
	if err != nil {
		return nil, fmt.Errorf("list the objects in %s: %w", start, err)
	}
	slices.SortFunc(list, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// visit yields the object in a file, unless the file is unfinished.
func (d *Directory) visit(path string, e fs.DirEntry, left *leftovers, yield func(Object)) error {
	info, err := e.Info()
	if err != nil {
		return err
	}
	if info.ModTime().After(left.newest) {
		left.newest = info.ModTime()
	}
	if strings.HasSuffix(path, unfinishedSuffix) {
		left.files = append(left.files, unfinishedFile{path, info.ModTime()})
		return nil
	}
	name, err := filepath.Rel(d.root, path)
	yield(Object{filepath.ToSlash(name), info.Size()})
	return err
}

// leftovers collects the unfinished files of a listing.
type leftovers struct {
	files  []unfinishedFile
	newest time.Time // the last write to any file
}

type unfinishedFile struct {
	path    string
	written time.Time
}

// remove removes the files that a crash has left. They must be old by the times of the other files, too: to a member
// whose clock is ahead, everything that another one is uploading looks old.
func (l *leftovers) remove(w *watchdog) error {
	for _, f := range l.files {
		if min(time.Since(f.written), l.newest.Sub(f.written)) <= abandonedAge {
			continue
		}
		w.kick()
		if err := os.Remove(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Remove implements Store.
func (d *Directory) Remove(ctx context.Context, name string) error {
	path, err := d.path(name)
	if err != nil {
		return err
	}
	err = d.use(ctx, func(context.Context, *watchdog) error { return os.Remove(path) })
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return nil
}
