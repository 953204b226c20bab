package raftlog

import (
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/storage"
)

// repair makes durable what recovery has read, and makes sure that records which it cut off are never read
// again. It can be interrupted at any point and repeated with the same result.
func (r *recovery) repair() error {
	tail := r.segments[len(r.segments)-1]
	// The bytes after the last known durable offset may be only in the page cache: the process may have died
	// without the machine, or a failed sync may have left pages that are marked clean. Writing them again makes
	// the following sync effective.
	if err := rewrite(tail.segment, r.end.synced, r.end.off); err != nil {
		return fmt.Errorf("rewrite the last batch: %w", err)
	}
	if r.end.trailing.count > 0 {
		r.opts.Logger.Warn("removed an unfinished write from the end of the raft log; it had not been acknowledged",
			"file", r.path(tail.name), "offset", r.end.off, "records", r.end.trailing.count)
		if err := wipe(tail.segment, r.end.off, r.end.trailing.end); err != nil {
			return fmt.Errorf("cut off an unfinished write: %w", err)
		}
	}
	if err := tail.file.SyncData(); err != nil {
		return fmt.Errorf("sync segment %s: %w", tail.name, err)
	}
	if r.unused != nil && r.unusedTrailing.count > 0 {
		if err := wipe(r.unused.segment, headerBlock, r.unusedTrailing.end); err != nil {
			return fmt.Errorf("cut off an unfinished write: %w", err)
		}
		if err := r.unused.file.SyncData(); err != nil {
			return fmt.Errorf("sync segment %s: %w", r.unused.name, err)
		}
	}
	if err := r.removeExposed(); err != nil {
		return fmt.Errorf("remove a prepared segment without encryption: %w", err)
	}
	return storage.SyncDir(r.opts.FS, r.opts.Dir)
}

// removeExposed removes the segment that was prepared before the encryption was switched on. Otherwise it would be used next.
func (r *recovery) removeExposed() error {
	s := r.unused
	if s == nil || s.cipher != nil || !r.opts.files.Encrypts() {
		return nil
	}
	r.unused = nil
	return errors.Join(s.file.Close(), r.opts.FS.Remove(r.path(s.name)))
}

// rewrite reads and writes the bytes between two offsets.
func rewrite(s *segment, from, to int64) error {
	buf := make([]byte, min(readChunk, max(0, to-from)))
	for from < to {
		b := buf[:min(int64(len(buf)), to-from)]
		if _, err := s.file.ReadAt(b, from); err != nil {
			return err
		}
		if _, err := s.file.WriteAt(b, from); err != nil {
			return err
		}
		from += int64(len(b))
	}
	return nil
}

// wipe writes zeros between two offsets.
func wipe(s *segment, from, to int64) error {
	zeros := make([]byte, min(readChunk, max(0, to-from)))
	for from < to {
		b := zeros[:min(int64(len(zeros)), to-from)]
		if _, err := s.file.WriteAt(b, from); err != nil {
			return err
		}
		from += int64(len(b))
	}
	return nil
}

// newLog returns the Log for the recovered content.
func (r *recovery) newLog(d *directory) *Log {
	active := r.segments[len(r.segments)-1].segment
	l := &Log{
		opts:    r.opts,
		id:      r.logID,
		files:   make(chan *directory, 1),
		wake:    notify.NewWakeup(),
		tail:    tail{seg: active, off: r.end.off, chain: r.end.chain, synced: r.end.off},
		hard:    r.replay.hard,
		retired: r.older,
		durable: r.end.off,
		index:   index{prefix: r.replay.prefix, pos: r.replay.pos, limit: r.opts.CacheBytes},
	}
	for _, s := range r.segments {
		l.segments = append(l.segments, s.segment)
	}
	if r.unused != nil {
		l.next = r.unused.segment
		l.next.used = headerBlock
	}
	l.hasSpare = len(d.spares) > 0
	l.retire()
	l.files <- d
	return l
}
