package raftlog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	segmentSuffix = ".log"
	sparePrefix   = "spare-"
	tempSuffix    = ".tmp"

	// MaxSpares is the number of recycled or prepared files that are kept as future segments. Further ones are
	// removed.
	MaxSpares = 8
	// preallocatePause is the pause between two steps of filling a spare with zeros, which leaves disk time for
	// appends.
	preallocatePause = 5 * time.Millisecond
	// category identifies the raft log in the write statistics of the file system.
	category = vfs.DiskWriteCategory("raft-log")
)

// Exists reports whether the directory contains a log. A directory that does not exist contains none.
func Exists(fs vfs.FS, dir string) (bool, error) {
	found, err := list(fs, dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, fmt.Errorf("check for a raft log: %w", err)
	}
	return len(found.segments) > 0, nil
}

func segmentName(number uint64) string { return fmt.Sprintf("%016x%s", number, segmentSuffix) }

func spareName(id uint64) string { return fmt.Sprintf("%s%016x", sparePrefix, id) }

// parseNumber parses the 16 hexadecimal digits between prefix and suffix of a file name.
func parseNumber(name, prefix, suffix string) (uint64, bool) {
	name, ok := strings.CutPrefix(name, prefix)
	if !ok {
		return 0, false
	}
	name, ok = strings.CutSuffix(name, suffix)
	if !ok || len(name) != 16 || strings.ToLower(name) != name {
		return 0, false
	}
	n, err := strconv.ParseUint(name, 16, 64)
	return n, err == nil
}

// spare is a file that can become a segment.
type spare struct {
	name string
	size int64
}

// directory creates, renames and removes the log's files. The goroutine that has received it from Log.files owns it.
type directory struct {
	opts   Options
	logID  uint64
	lastID uint64 // highest ID of a spare
	spares []spare
	// renameUnsynced is set while the new name of a recycled segment is not durable. Until then the file must keep
	// its content, because after a crash it may have its old name again.
	renameUnsynced bool
	eraseBelow     uint64 // segments with lower numbers are not recycled; see Log.BeginErasure
}

func (d *directory) path(name string) string { return d.opts.FS.PathJoin(d.opts.Dir, name) }

// newSpareName returns a name that has not been used since the log was opened.
func (d *directory) newSpareName() string {
	d.lastID++
	return spareName(d.lastID)
}

// preallocate creates a file and fills it with zeros up to size. With a pause it syncs after every step, because a
// large number of dirty pages would delay the sync of the next append; without one the caller syncs. The file
// has a temporary name of its own, so the caller need not own the directory.
func preallocate(ctx context.Context, o Options, name string, size int64, pause time.Duration) (_ *segment, err error) {
	s := &segment{name: name + tempSuffix}
	path := o.FS.PathJoin(o.Dir, s.name)
	if s.file, err = o.FS.Create(path, category); err != nil {
		return nil, fmt.Errorf("create spare segment: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("fill spare segment: %w", err), s.file.Close(), o.FS.Remove(path))
		}
	}()
	zeros := make([]byte, o.step())
	for s.size < size {
		n := min(int64(len(zeros)), size-s.size)
		if _, err := s.file.WriteAt(zeros[:n], s.size); err != nil {
			return nil, err
		}
		s.size += n
		if pause == 0 {
			continue
		}
		if err := s.file.SyncData(); err != nil {
			return nil, err
		}
		if !ctxtime.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
	return s, nil
}

// activate turns a file into segment number. The header is durable before the file gets its name, so a file
// with a segment's name always has a header.
func (d *directory) activate(s *segment, number uint64) (_ *segment, err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, s.file.Close())
		}
	}()
	if d.renameUnsynced {
		if err := storage.SyncDir(d.opts.FS, d.opts.Dir); err != nil {
			return nil, err
		}
		d.renameUnsynced = false
	}
	block := make([]byte, headerBlock)
	active := &segment{number: number, name: segmentName(number), file: s.file, size: s.size, used: headerBlock}
	active.base = putSegmentHeader(block, d.opts.version(), d.logID, number)
	if d.opts.files.Encrypts() {
		key, err := d.opts.files.DataKey()
		if err == nil {
			active.cipher, err = putWrappedKey(block, key)
		}
		if err != nil {
			return nil, fmt.Errorf("encrypt segment: %w", err)
		}
	}
	if _, err := s.file.WriteAt(block, 0); err != nil {
		return nil, fmt.Errorf("write segment header: %w", err)
	}
	if err := s.file.SyncData(); err != nil {
		return nil, fmt.Errorf("sync segment header: %w", err)
	}
	if err := d.opts.FS.Rename(d.path(s.name), d.path(active.name)); err != nil {
		return nil, fmt.Errorf("name segment: %w", err)
	}
	if err := storage.SyncDir(d.opts.FS, d.opts.Dir); err != nil {
		return nil, err
	}
	return active, nil
}

// prepare creates segment number from a spare or, if there is none, from a new file of one step's length, so
// that its first append does not wait for a whole segment of zeros.
func (d *directory) prepare(number uint64) (*segment, error) {
	if n := len(d.spares); n > 0 {
		sp := d.spares[n-1]
		d.spares = d.spares[:n-1]
		f, err := d.opts.FS.OpenReadWrite(d.path(sp.name), category)
		if err != nil {
			return nil, fmt.Errorf("open spare segment: %w", err)
		}
		return d.activate(&segment{name: sp.name, file: f, size: sp.size}, number)
	}
	s, err := preallocate(context.Background(), d.opts, d.newSpareName(), d.opts.step(), 0)
	if err != nil {
		return nil, err
	}
	return d.activate(s, number)
}

// recycle turns obsolete segments into spares. It removes those above MaxSpares and those larger than the
// configured segment size, and those from before the encryption.
func (d *directory) recycle(retired []*segment) error {
	for _, s := range retired {
		if s.file != nil {
			if err := s.file.Close(); err != nil {
				return fmt.Errorf("close obsolete segment: %w", err)
			}
		}
		exposed := s.cipher == nil && d.opts.files.Encrypts()
		if exposed || s.number < d.eraseBelow || len(d.spares) >= MaxSpares || s.size > d.opts.SegmentSize {
			if err := d.opts.FS.Remove(d.path(s.name)); err != nil {
				return fmt.Errorf("remove obsolete segment: %w", err)
			}
			continue
		}
		if err := d.addSpare(s.name, d.newSpareName(), s.size); err != nil {
			return err
		}
		d.renameUnsynced = true
	}
	return nil
}

// addSpare renames a closed file and adds it to the spares.
func (d *directory) addSpare(from, to string, size int64) error {
	if err := d.opts.FS.Rename(d.path(from), d.path(to)); err != nil {
		return fmt.Errorf("keep spare segment: %w", err)
	}
	d.spares = append(d.spares, spare{name: to, size: size})
	return nil
}
