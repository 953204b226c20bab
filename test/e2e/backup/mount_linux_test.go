package backup

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/keelson-db/keelson/internal/storage/blob"
	"github.com/keelson-db/keelson/internal/testing/blobtest"
	"github.com/keelson-db/keelson/test/harness"
)

// TestUnmountedDirectory unmounts the file system of the backup under a running server, restarts the server, and mounts it again.
func TestUnmountedDirectory(t *testing.T) {
	t.Parallel()
	share, point := t.TempDir(), t.TempDir()
	mount := func() error { return syscall.Mount(share, point, "", syscall.MS_BIND, "") }
	unmount := func() error { return syscall.Unmount(point, syscall.MNT_DETACH) }
	if err := mount(); err != nil {
		t.Skipf("NOT TESTED HERE: mounting needs root: %v", err)
	}
	t.Cleanup(func() { _ = unmount() }) // a failed test may have left it unmounted
	url := "file://" + filepath.Join(point, "keelson")
	n := harness.Start(t, harness.Options{Args: []string{"--backup=" + url}})
	backUp := func(limit string) harness.Result {
		write(t, n.Client(t))
		return harness.Run(t, 2*timeout, t.TempDir(), os.Environ(), harness.Programs(t).Server, "backup", "now", "--endpoints", n.URL(), "--wait", limit)
	}
	if r := backUp("1m"); r.Code != 0 {
		t.Fatal(r.Err)
	}
	if err := unmount(); err != nil {
		t.Fatal(err)
	}
	before := 0
	for range 2 {
		if r := backUp("1s"); r.Code == 0 {
			t.Errorf("backup now succeeds: %s", r.Out)
		}
		harness.Eventually(t, timeout, "the server reports the missing file system", func() error {
			if strings.Count(n.Log.String(), "is not mounted") == before {
				return errors.New("it is not in the log")
			}
			return nil
		})
		n.Kill9(t)
		before = strings.Count(n.Log.String(), "is not mounted") // the next process may report it as it starts
		n.Restart(t)
	}
	if left, err := os.ReadDir(point); len(left) > 0 || err != nil {
		t.Errorf("the disk below the mount point has %v, %v", left, err)
	}
	if err := mount(); err != nil {
		t.Fatal(err)
	}
	if r := backUp("1m"); r.Code != 0 {
		t.Errorf("after mounting it again: %s", r.Err)
	}
}

// TestDirectoryThatHangs calls a file system that does not respond, with a context that has no deadline.
func TestDirectoryThatHangs(t *testing.T) {
	if !*bucket {
		t.Skip("it takes half a minute: run make backup")
	}
	disk, dir := harness.NewDisk(t), t.TempDir()
	fifo := filepath.Join(dir, "a") // opening it blocks until there is a writer
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	disk.Hang()
	created := make(chan error)
	go func() {
		created <- blob.NewDirectory(disk.Dir).Create(t.Context(), "a", func(io.Writer) error { return nil })
	}()
	_, opened := blob.NewDirectory(dir).Open(t.Context(), "a")
	for _, err := range []error{<-created, opened} {
		if err == nil || !strings.Contains(err.Error(), "does not respond") {
			t.Error(err)
		}
	}
	if err := os.WriteFile(fifo, nil, 0o600); err != nil {
		t.Error(err)
	}
}

// shareNode is a file or directory on a file system that, like many SMB shares, has no hard links and cannot sync a directory.
type shareNode struct{ *fs.LoopbackNode }

func (shareNode) WrapChild(_ context.Context, ops fs.InodeEmbedder) fs.InodeEmbedder {
	return &shareNode{ops.(*fs.LoopbackNode)}
}

func (shareNode) Link(context.Context, fs.InodeEmbedder, string, *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return nil, syscall.EOPNOTSUPP
}

func (n shareNode) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	if n.IsDir() {
		return syscall.EINVAL
	}
	return 0
}

func TestDirectoryWithoutHardLinks(t *testing.T) {
	t.Parallel()
	point, root := t.TempDir(), &fs.LoopbackRoot{Path: t.TempDir()}
	root.RootNode = &shareNode{&fs.LoopbackNode{RootData: root}}
	server, err := fs.Mount(point, root.RootNode, &fs.Options{MountOptions: fuse.MountOptions{DirectMountStrict: true}})
	if err != nil {
		t.Skipf("NOT TESTED HERE: this file system needs root and /dev/fuse: %v", err)
	}
	t.Cleanup(func() { harness.Eventually(t, timeout, "unmount", server.Unmount) })
	blobtest.TestStore(t, blob.NewDirectory(filepath.Join(point, "keelson")))
	if err := os.Link(filepath.Join(point, "keelson/a/2"), filepath.Join(point, "link")); !errors.Is(err, syscall.EOPNOTSUPP) {
		t.Errorf("the file system has hard links: %v", err)
	}
}
