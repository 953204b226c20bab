package snaptransfer

import (
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

const (
	// spareBytes is the disk space that even the smallest form of a snapshot leaves free (bytes). It lets the member
	// start on the snapshot and write its log. More would refuse states that fit.
	spareBytes = 8 << 20
	// diskCheckBytes is how much is received between two checks of the free space (bytes), because the size that the
	// source has announced is an estimate. It must be well below spareBytes.
	diskCheckBytes = 1 << 20
)

// form is what a snapshot holds. A member fetches the first form that its disk has room for.
type form int

const (
	// asFiles is fastest, but the files include deleted data.
	asFiles form = iota
	// asRows has the state and its history.
	asRows
	// asLiveRows leaves the history out. Only this form may make the disk short: a member can do without history,
	// but not without the state.
	asLiveRows
)

// NoRoomError reports that not even the state without its history fits on the disk.
type NoRoomError struct {
	Need int64 // the free space with which it should fit (bytes)
}

// Error implements error.
func (e *NoRoomError) Error() string {
	return fmt.Sprintf("%v: about %s must be free", storage.ErrDiskSpace, units.FormatSize(e.Need))
}

// Unwrap returns storage.ErrDiskSpace.
func (e *NoRoomError) Unwrap() error { return storage.ErrDiskSpace }

// Missing returns how much space has to be freed beside the state in dir (bytes), or 0 if there is enough by now.
func (e *NoRoomError) Missing(disk vfs.FS, dir string) int64 {
	usage, err := disk.GetDiskUsage(disk.PathDir(dir))
	if err != nil {
		return e.Need
	}
	return e.Need - int64(min(usage.AvailBytes, uint64(e.Need)))
}

// checkSpace returns a *NoRoomError unless the disk has room for so many more bytes of a snapshot in this form. A
// system that does not report its free space is taken to have room.
func (f form) checkSpace(o FetchOptions, bytes int64) error {
	usage, err := o.FS.GetDiskUsage(o.FS.PathDir(o.Dir))
	if errors.Is(err, vfs.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the free disk space: %w", err)
	}
	spare := uint64(diskspace.ShortBelow(int64(min(usage.TotalBytes, math.MaxInt64))))
	if f == asLiveRows {
		spare = min(spare, spareBytes)
	}
	if need := uint64(bytes) + spare; usage.AvailBytes < need {
		return &NoRoomError{Need: int64(min(need, math.MaxInt64))}
	}
	return nil
}

// checkDiskSpace checks the free space after every diskCheckBytes bytes.
func (t *transfer) checkDiskSpace() error {
	if t.received.bytes < t.diskCheckedAt+diskCheckBytes {
		return nil
	}
	t.diskCheckedAt = t.received.bytes
	err := t.form.checkSpace(t.o, 0)
	if errors.Is(err, storage.ErrDiskSpace) {
		return t.ranOutOfSpace()
	}
	return err
}

// ranOutOfSpace returns the error for a transfer that did not fit although the source's estimate did. It asks for
// room for the uncompressed rows, so that the next attempt does not fail in the same way.
func (t *transfer) ranOutOfSpace() error {
	return &NoRoomError{Need: max(t.info.bytes, int64(t.received.bytes)) + spareBytes}
}
