package harness

import (
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Disk is a file system whose syncs can be slowed down and which can be made full while a server uses it. It
// is a FUSE mount that passes all operations to an underlying directory, so it works with every server.
type Disk struct {
	Dir string // mount point, for the servers' data

	mu    sync.Mutex
	delay time.Duration // additional time for each sync
	hang  chan struct{} // not nil while syncs hang; closed to let them continue
	full  bool          // operations that need space fail
	syncs int           // number of syncs so far

	readOnly bool    // operations that change anything fail
	free     *uint64 // the free bytes that it reports; nil for those of the underlying directory
}

// NewDisk mounts a disk and unmounts it when the test ends. Without the permission to mount, the test is
// skipped.
func NewDisk(t testing.TB) *Disk {
	t.Helper()
	d := &Disk{Dir: t.TempDir()}
	if err := d.mount(t, t.TempDir()); err != nil {
		t.Skipf("NOT TESTED HERE: a disk that can be slow needs root and /dev/fuse: %v", err)
	}
	return d
}

// DelaySync adds a delay to every sync from now on; 0 ends it.
func (d *Disk) DelaySync(by time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay = by
}

// Hang makes all syncs hang until Resume.
func (d *Disk) Hang() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hang == nil {
		d.hang = make(chan struct{})
	}
}

// Resume ends a Hang.
func (d *Disk) Resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hang != nil {
		close(d.hang)
		d.hang = nil
	}
}

// Fill makes the disk full or ends that. While it is full, operations that need space fail with ENOSPC.
func (d *Disk) Fill(full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full = full
}

// SetReadOnly makes the disk read-only or ends that, as the kernel does after an error. Open files are affected too.
func (d *Disk) SetReadOnly(readOnly bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readOnly = readOnly
}

// ReportFree makes the disk report that many free bytes until ReportTruth. Only Fill makes writes fail.
func (d *Disk) ReportFree(bytes uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.free = &bytes
}

// ReportTruth makes the disk report the free space of the underlying directory.
func (d *Disk) ReportTruth() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.free = nil
}

// reportedFree returns the argument of ReportFree, or nil.
func (d *Disk) reportedFree() *uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.free
}

// Syncs returns the number of syncs so far.
func (d *Disk) Syncs() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.syncs
}

// Path returns the path of a file on the disk.
func (d *Disk) Path(name string) string { return filepath.Join(d.Dir, name) }

// sync waits for the delay and the end of a Hang.
func (d *Disk) sync() {
	d.mu.Lock()
	d.syncs++
	delay, stuck := d.delay, d.hang
	d.mu.Unlock()
	if delay > 0 {
		<-time.After(delay)
	}
	if stuck != nil {
		<-stuck
	}
}

// checkWritable returns EROFS if the disk is read-only.
func (d *Disk) checkWritable() unix.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.readOnly {
		return unix.EROFS
	}
	return 0
}

// checkSpace returns ENOSPC if the disk is full, and EROFS if it is read-only.
func (d *Disk) checkSpace() unix.Errno {
	if errno := d.checkWritable(); errno != 0 {
		return errno
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		return unix.ENOSPC
	}
	return 0
}
