package storage

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

const (
	// scratchPrefix is the prefix of the names of scratch files. Pebble uses other names and ignores unknown
	// files.
	scratchPrefix = "scratch-"
	// DiskReserve is the disk space that scratch files and snapshots must leave free on the disk of a member
	// (bytes), for the log and the engine. CheckDiskSpace demands less of a small disk.
	DiskReserve = diskspace.MaxShortBytes
	// scratchSyncBytes is how much of a scratch file is written between two syncs (bytes). The file need not be
	// durable, but a sync of the log must not wait for a gigabyte of unwritten data.
	scratchSyncBytes = 1 << 20
)

// ErrDiskSpace is returned (wrapped) if there is not enough disk space.
var ErrDiskSpace = errors.New("the disk has no room for it")

// ScratchPrefix returns the prefix of the paths of the scratch files of the engine in dir.
func ScratchPrefix(disk vfs.FS, dir string) string { return disk.PathJoin(dir, scratchPrefix) }

// Scratch is a temporary file for data that does not fit into memory. Its name is removed immediately after
// creation if the system allows that; otherwise the next start removes a file that was left by a crash. Its
// errors do not affect the engine. It belongs to one goroutine and must be closed.
type Scratch struct {
	engine *Engine
	f      vfs.File
	path   string // empty after the name was removed
	need   int64
	size   int64
}

// Scratch creates a temporary file of up to need bytes in the engine's directory.
func (v *View) Scratch(need int64) (*Scratch, error) { return v.engine.Scratch(need) }

// Scratch creates a temporary file of up to need bytes in the engine's directory.
func (e *Engine) Scratch(need int64) (*Scratch, error) {
	if e.readOnly {
		return nil, errors.New("create scratch file: the storage is open for reading only")
	}
	if err := CheckDiskSpace(e.fs, e.dir, e.scratchReserved.Add(need), DiskReserve); err != nil {
		e.scratchReserved.Add(-need)
		return nil, fmt.Errorf("create scratch file: %w", err)
	}
	path := e.fs.PathJoin(e.dir, fmt.Sprintf("%s%d", scratchPrefix, e.scratchCount.Add(1)))
	f, err := e.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		e.scratchReserved.Add(-need)
		return nil, fmt.Errorf("create scratch file: %w", err)
	}
	s := &Scratch{engine: e, path: path, need: need}
	if e.fs.Remove(path) == nil {
		s.path = ""
	}
	s.f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: scratchSyncBytes, NoSyncOnClose: true})
	return s, nil
}

// CheckDiskSpace checks whether need bytes fit on the disk of dir and leave reserve bytes free, or as much as keeps the
// disk from being short if that is less. If not, the error wraps ErrDiskSpace. It returns nil if the system does not
// report the free space.
func CheckDiskSpace(disk vfs.FS, dir string, need, reserve int64) error {
	usage, err := disk.GetDiskUsage(dir)
	if errors.Is(err, vfs.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the free disk space: %w", err)
	}
	if usage.TotalBytes > 0 {
		reserve = min(reserve, diskspace.ShortBelow(int64(min(usage.TotalBytes, math.MaxInt64))))
	}
	if wanted := uint64(need + reserve); usage.AvailBytes < wanted {
		return fmt.Errorf("%w: it has %d bytes and should have %d", ErrDiskSpace, usage.AvailBytes, wanted)
	}
	return nil
}

// Append writes b to the end of the file.
func (s *Scratch) Append(b []byte) error {
	n, err := s.f.Write(b)
	s.size += int64(n)
	if err != nil {
		return fmt.Errorf("write scratch file: %w", err)
	}
	return nil
}

// Size returns the number of appended bytes.
func (s *Scratch) Size() int64 { return s.size }

// ReadAt fills b with the data at offset at.
func (s *Scratch) ReadAt(b []byte, at int64) error {
	if _, err := s.f.ReadAt(b, at); err != nil {
		return fmt.Errorf("read scratch file: %w", err)
	}
	return nil
}

// Close deletes the file.
func (s *Scratch) Close() error {
	s.engine.scratchReserved.Add(-s.need)
	err := s.f.Close()
	if s.path != "" {
		err = errors.Join(err, s.engine.fs.Remove(s.path))
	}
	if err != nil {
		return fmt.Errorf("close scratch file: %w", err)
	}
	return nil
}

// removeScratchFiles deletes scratch files that were left by a crash.
func removeScratchFiles(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return fmt.Errorf("look for scratch files: %w", err)
	}
	for _, name := range names {
		if strings.HasPrefix(name, scratchPrefix) {
			if err := fs.Remove(fs.PathJoin(dir, name)); err != nil {
				return fmt.Errorf("remove scratch file: %w", err)
			}
		}
	}
	return nil
}
