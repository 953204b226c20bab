package raftlog

import (
	"sort"

	"github.com/keelson-db/keelson/internal/storage"
)

// Erasure says what is missing until no file holds an entry from before BeginErasure.
type Erasure struct {
	Done bool
	// CompactTo is the index up to which the caller has to compact the log; 0 if it need not. Otherwise the log waits for a
	// synced append.
	CompactTo uint64
}

// BeginErasure starts to remove every file that may hold an entry that was appended up to now. A recycled file keeps old
// entries behind the new ones, so the log removes its spares, moves to a new file with the next appends, and removes the earlier
// segments instead of recycling them. A restart cancels it. Any goroutine may call it.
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

// Erasure removes the segments that BeginErasure has condemned and that the log does not need any more, and returns what is left
// to do. Any goroutine may call it.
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
