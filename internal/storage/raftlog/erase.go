package raftlog

import (
	"sort"

	"github.com/keelson-db/keelson/internal/storage"
)

// Erasure describes what remains to be done before no file holds an entry from before BeginErasure.
type Erasure struct {
	Done bool
	// CompactTo is the index up to which the caller must compact the log. If it is 0 and Done is false, the log is
	// waiting for a synced append instead.
	CompactTo uint64
}

// BeginErasure starts removing every file that may hold an entry appended before the call. A recycled file would keep
// old entries after the new ones, so the log removes its spares, switches to a new file with the next appends, and
// removes the earlier segments instead of recycling them. A restart cancels the erasure. Any goroutine may call it.
func (l *Log) BeginErasure() error {
	d := <-l.files
	defer func() { l.files <- d }()
	if err := d.removeSpares(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.segments[len(l.segments)-1]
	if l.next != nil {
		last = l.next
	}
	l.hasSpare, l.eraseBelow, d.eraseBelow = false, last.number+1, last.number+1
	return nil
}

// Erasure removes the segments from before BeginErasure that the log no longer needs, and returns what is left to do.
// Any goroutine may call it.
func (l *Log) Erasure() (Erasure, error) {
	d := <-l.files
	defer func() { l.files <- d }()
	e := l.erasure() // first, so that everything that it counts as obsolete is removed below
	if err := d.recycle(l.takeRetired()); err != nil {
		return Erasure{}, l.fail(err)
	}
	if !e.Done {
		return e, nil
	}
	return e, storage.SyncDir(d.opts.FS, d.opts.Dir)
}

func (l *Log) erasure() (e Erasure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Done = l.segments[0].number >= l.eraseBelow
	old := sort.Search(len(l.index.pos), func(i int) bool { return l.index.pos[i].segment >= l.eraseBelow })
	if old > 0 && l.segments[len(l.segments)-1].number >= l.eraseBelow {
		e.CompactTo = l.index.prefix.index + uint64(old)
	}
	return e
}
