package diskspace

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// reserveFiles is the number of files that make up a reserve. They are released one by one, because a program that
// fills the disk takes whatever becomes free. The first one is kept for the next start.
const reserveFiles = 4

// volume is the file system of one directory, with the reserve in that directory.
type volume struct {
	disk vfs.FS
	dir  string

	free, total atomic.Int64 // as last measured (bytes); total is 0 while it is unknown
	level       atomic.Int32 // from free and total alone
	// exhausted is set when a write finds no space, and cleared when the reserve is complete again. The free space
	// alone does not reveal that a user's disk quota or the inodes have run out.
	exhausted atomic.Bool
	// reserved is the number of files of the reserve that are known to be allocated.
	reserved atomic.Int32
}

// noSpace reports whether an error says that the disk is full, or that the user's disk quota is used up.
func noSpace(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// measure reads the free space. If the system does not report it, the last values stay.
func (v *volume) measure() {
	usage, err := v.disk.GetDiskUsage(v.dir)
	if err != nil || usage.TotalBytes == 0 {
		return
	}
	free, total := int64(min(usage.AvailBytes, math.MaxInt64/2)), int64(min(usage.TotalBytes, math.MaxInt64/2))
	v.free.Store(free)
	v.total.Store(total)
	v.level.Store(int32(levelOf(free, total, Level(v.level.Load()))))
}

func (v *volume) reservePath(i int32) string {
	return v.disk.PathJoin(v.dir, fmt.Sprintf("reserve-%d", i))
}

// release removes one file of the reserve, unless only keep are left. It reports whether it has removed one.
func (v *volume) release(keep int32) bool {
	v.exhausted.Store(true)
	v.reserved.Store(0)
	for i := int32(reserveFiles - 1); i >= keep; i-- {
		if v.disk.Remove(v.reservePath(i)) == nil {
			return true
		}
	}
	return false
}

// refill allocates the files of the reserve, as far as that does not make the volume Full. Files that exist are
// allocated again, because a copy of a directory does not keep their space.
func (v *volume) refill() error {
	total := v.total.Load()
	size := reserveBytes(total) / reserveFiles
	for i := v.reserved.Load(); size > 0 && i < reserveFiles; i++ {
		needed := leaveAbove(FullBelow(total)) + size
		if i == 0 {
			needed = 2 * size // being able to start again matters more than accepting writes
		}
		if v.free.Load() < needed {
			return nil
		}
		err := v.allocate(v.reservePath(i), size)
		if err != nil && i > 0 {
			_ = v.disk.Remove(v.reservePath(i)) // it may not exist; a part of it would only keep space from writes
		}
		if noSpace(err) {
			v.exhausted.Store(true)
			return nil
		}
		if !v.reserved.CompareAndSwap(i, i+1) {
			return nil // a write has released a file meanwhile
		}
		if err != nil {
			return err
		}
		v.measure()
	}
	v.exhausted.Store(false)
	return nil
}

// allocate makes a file occupy size bytes. Where the system can, the file keeps the length 0, so that copies and
// archives of the directory do not grow. Otherwise it gets random bytes, which no file system compresses.
func (v *volume) allocate(path string, size int64) error {
	f, err := v.disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	err = f.Preallocate(0, size)
	if errors.Is(err, errors.ErrUnsupported) {
		var info vfs.FileInfo
		info, err = f.Stat()
		if err == nil && info.Size() < size {
			_, err = io.CopyN(f, rand.Reader, size)
		}
	}
	return errors.Join(err, f.Close())
}
