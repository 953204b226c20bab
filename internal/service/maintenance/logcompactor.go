package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

const (
	// MaxLogBytes is the size of the raft log above which the state is flushed early, so that the log can be
	// truncated (bytes). The log exceeds it by what is appended meanwhile.
	MaxLogBytes = 128 << 20
	// shortLogBytes takes the place of MaxLogBytes while disk space is short (bytes).
	shortLogBytes = 8 << 20
	// logCheckInterval is the time between two checks of the log's size.
	logCheckInterval = time.Second
)

// Log is the part of the raft log that the LogCompactor uses.
type Log interface {
	Compact(to uint64) error
	Size() int64
}

// Engine is the part of the storage engine that the LogCompactor uses.
type Engine interface {
	Flush() error
	Flushes() <-chan struct{} // returns a channel that is closed when the next flush has finished
}

// LogReader needs the log of this member: other members, or a continuous backup.
type LogReader interface {
	// CompactableIndex returns the highest index up to which it does not need the log any more.
	CompactableIndex() uint64
}

// LogCompactorOptions are the settings of a LogCompactor.
type LogCompactorOptions struct {
	Log     Log
	Engine  Engine
	Machine *state.Machine
	// KeepAfter returns the index after which others still need the log: see package retention.
	KeepAfter func() uint64
	// Disk is the guard of the disk, or nil. While space is short, SyncLog is called after each truncation: segments are
	// freed by the next synced append, and a member that refuses writes has none.
	Disk    *diskspace.Guard
	SyncLog func()
	Logger  *slog.Logger // may be nil
}

// LogCompactor truncates the raft log up to the last entry that the state machine holds durably, and that nobody else
// needs.
type LogCompactor struct {
	opts      LogCompactorOptions
	truncated uint64 // the last entry that this run has dropped
}

// NewLogCompactor returns a LogCompactor with the given options.
func NewLogCompactor(o LogCompactorOptions) *LogCompactor { return &LogCompactor{opts: o} }

// Run truncates the log after each flush of the engine and once a second, until the context is done. When the
// log exceeds MaxLogBytes because of unflushed entries, it requests a flush. It returns an error if the disk
// fails.
func (c *LogCompactor) Run(ctx context.Context) error {
	ticker := time.NewTicker(logCheckInterval)
	defer ticker.Stop()
	for {
		flushed := c.opts.Engine.Flushes()
		unflushed, err := c.compact()
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-flushed:
		case <-ticker.C:
			if unflushed && c.opts.Log.Size() > c.flushAbove() {
				if err := c.opts.Engine.Flush(); err != nil {
					return fmt.Errorf("flush the state to truncate the raft log: %w", err)
				}
			}
		}
	}
}

func (c *LogCompactor) short() bool { return c.opts.Disk.Level() >= diskspace.Short }

// flushAbove returns the size of the log above which the state is flushed (bytes).
func (c *LogCompactor) flushAbove() int64 {
	if c.short() {
		return shortLogBytes
	}
	return MaxLogBytes
}

// compact truncates the log as far as possible, and reports whether a flush of the engine would allow more.
func (c *LogCompactor) compact() (unflushed bool, err error) {
	durable, err := c.opts.Machine.DurableApplied()
	if err != nil {
		return false, fmt.Errorf("truncate the raft log: %w", err)
	}
	to := c.opts.KeepAfter()
	last := min(to, durable.Index)
	if err := c.opts.Log.Compact(last); err != nil {
		return false, fmt.Errorf("truncate the raft log: %w", err)
	}
	if last > c.truncated && c.opts.Logger != nil {
		c.opts.Logger.Debug("truncated the raft log", "index", last)
	}
	c.truncated = max(c.truncated, last)
	if c.short() {
		c.opts.SyncLog()
	}
	return to > durable.Index, nil
}
