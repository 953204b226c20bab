package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// mount mounts the disk at d.Dir, on top of the directory beneath.
func (d *Disk) mount(t testing.TB, beneath string) error {
	t.Helper()
	root := &fs.LoopbackRoot{Path: beneath}
	top := &diskNode{LoopbackNode: &fs.LoopbackNode{RootData: root}, disk: d}
	root.RootNode = top
	server, err := serveDisk(d.Dir, top)
	if err != nil {
		return fmt.Errorf("mount: %w", err)
	}
	t.Cleanup(func() {
		d.Resume()
		d.DelaySync(0)
		// The kernel closes the files of a server that was just killed with a delay.
		Eventually(t, SettleTimeout, "the disk is unmounted", func() error {
			// Without force, the server would go on for as long as another mount namespace has a copy of the mount.
			return syscall.Unmount(d.Dir, syscall.MNT_FORCE)
		})
		server.Wait()
	})
	return nil
}

// serveDisk mounts a disk at dir. The library opens /dev/fuse without O_CLOEXEC, so no process may start before the flag is set: while
// a member has the file, the disk outlives the tests, and the member cannot be killed while it waits for the disk.
func serveDisk(dir string, top fs.InodeEmbedder) (*fuse.Server, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	// Nothing else changes the underlying directory, so the kernel may keep what it knows. Otherwise every write would drop
	// the pages that etcd has mapped, and a healthy disk would be slow for it.
	keep := time.Hour
	server, err := fs.Mount(dir, top, &fs.Options{EntryTimeout: &keep, AttrTimeout: &keep, MountOptions: fuse.MountOptions{
		// Mount as root: fusermount is not installed on every machine.
		DirectMountStrict: true, FsName: "keelson-test", Name: "keelson-test", MaxWrite: 1 << 20,
		ExplicitDataCacheControl: true, DisableXAttrs: true,
		DisableSplice: true, // the library would log each read that is larger than a pipe
	}})
	if err != nil {
		return nil, err
	}
	files, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return nil, errors.Join(err, server.Unmount())
	}
	for _, f := range files {
		if target, _ := os.Readlink("/proc/self/fd/" + f.Name()); target != "/dev/fuse" {
			continue
		}
		if fd, err := strconv.Atoi(f.Name()); err == nil {
			syscall.CloseOnExec(fd)
		}
	}
	return server, nil
}

// diskNode is a file or directory of the disk. Operations that it does not implement go to the underlying
// directory.
type diskNode struct {
	*fs.LoopbackNode
	disk *Disk
}

// WrapChild returns the node for an entry of a directory.
func (n *diskNode) WrapChild(_ context.Context, ops fs.InodeEmbedder) fs.InodeEmbedder {
	return &diskNode{LoopbackNode: ops.(*fs.LoopbackNode), disk: n.disk}
}

// Fsync implements fsync and fdatasync of files and directories.
func (n *diskNode) Fsync(ctx context.Context, f fs.FileHandle, flags uint32) syscall.Errno {
	n.disk.sync()
	if s, ok := f.(fs.FileFsyncer); ok {
		return s.Fsync(ctx, flags)
	}
	if s, ok := f.(fs.FileFsyncdirer); ok {
		return s.Fsyncdir(ctx, flags)
	}
	return 0
}

// Open hides that the file supports passthrough: the kernel would then write to it without calling Write.
func (n *diskNode) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	f, out, errno := n.LoopbackNode.Open(ctx, flags)
	return withoutPassthrough(f), out, errno
}

// Create is Open for a new file. It needs space.
func (n *diskNode) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	if errno := n.disk.checkSpace(); errno != 0 {
		return nil, nil, 0, errno
	}
	inode, f, fuseFlags, errno := n.LoopbackNode.Create(ctx, name, flags, mode, out)
	return inode, withoutPassthrough(f), fuseFlags, errno
}

// Mkdir needs space for the new directory.
func (n *diskNode) Mkdir(ctx context.Context, name string, mode uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	if errno := n.disk.checkSpace(); errno != 0 {
		return nil, errno
	}
	return n.LoopbackNode.Mkdir(ctx, name, mode, out)
}

// Write fails on a full disk even if the file has the space already, as on a copy-on-write file system.
func (n *diskNode) Write(ctx context.Context, f fs.FileHandle, data []byte, off int64) (uint32, syscall.Errno) {
	if errno := n.disk.checkSpace(); errno != 0 {
		return 0, errno
	}
	return f.(fs.FileWriter).Write(ctx, data, off)
}

// Allocate reserves space.
func (n *diskNode) Allocate(ctx context.Context, f fs.FileHandle, off, size uint64, mode uint32) syscall.Errno {
	if errno := n.disk.checkSpace(); errno != 0 {
		return errno
	}
	return f.(fs.FileAllocater).Allocate(ctx, off, size, mode)
}

// Unlink fails on a read-only disk.
func (n *diskNode) Unlink(ctx context.Context, name string) syscall.Errno {
	if errno := n.disk.checkWritable(); errno != 0 {
		return errno
	}
	return n.LoopbackNode.Unlink(ctx, name)
}

// Rename fails on a read-only disk.
func (n *diskNode) Rename(ctx context.Context, name string, to fs.InodeEmbedder, as string, flags uint32) syscall.Errno {
	if errno := n.disk.checkWritable(); errno != 0 {
		return errno
	}
	return n.LoopbackNode.Rename(ctx, name, to, as, flags)
}

// Statfs reports the free space.
func (n *diskNode) Statfs(ctx context.Context, out *fuse.StatfsOut) syscall.Errno {
	errno := n.LoopbackNode.Statfs(ctx, out)
	if free := n.disk.reportedFree(); errno == 0 && free != nil {
		out.Bavail = *free / uint64(out.Bsize)
		out.Bfree = out.Bavail
	}
	return errno
}

// diskFile is an open file without the methods for passthrough.
type diskFile struct{ file }

type file interface {
	fs.FileReader
	fs.FileWriter
	fs.FileFsyncer
	fs.FileFlusher
	fs.FileReleaser
	fs.FileAllocater
	fs.FileLseeker
	fs.FileGetattrer
	fs.FileSetattrer
}

func withoutPassthrough(f fs.FileHandle) fs.FileHandle {
	if open, ok := f.(file); ok {
		return diskFile{open}
	}
	return f
}
