//go:build unix

package etcddir

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// readInOrder enables the kernel's read-ahead for the database's memory map until the returned function is called.
// bbolt disables it when it opens a file, which makes every page of a sequential read a disk access of its own.
func (d *Database) readInOrder() (done func() error, err error) {
	done = func() error { return errors.Join(d.advise(unix.MADV_RANDOM), d.releasePages()) }
	return done, d.advise(unix.MADV_NORMAL)
}

// releasePages drops the mapped pages from this process's resident memory. The next access faults them in again.
func (d *Database) releasePages() error { return d.advise(unix.MADV_DONTNEED) }

func (d *Database) advise(advice int) error {
	start := *(*unsafe.Pointer)(unsafe.Pointer(&d.mappedAt))
	if err := unix.Madvise(unsafe.Slice((*byte)(start), d.mapped), advice); err != nil {
		return fmt.Errorf("advise the kernel on the map of %s: %w", d.path, err)
	}
	return nil
}
