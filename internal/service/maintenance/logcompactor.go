package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

const (
	// MaxLogBytes is the size of the raft log above which the state is flushed early, so that the log can be
	// truncated (bytes). The log exceeds it by what is appended meanwhile.
	MaxLogBytes = 128 << 20
	// MaxRetainedLogBytes is the size of the raft log up to which it is kept for members that still need it:
	// followers that have stopped, and continuous backups whose store does not accept anything (bytes). Above
	// it, these members need a new snapshot transfer, and the backups have a gap.
	MaxRetainedLogBytes = 1 << 30
	// MaxHeldLogBytes takes the place of MaxRetainedLogBytes while a member is catching up (bytes). Above MaxRetainedLogBytes, the
	// log takes at most half of the space that its volume has for it, so that it never makes the disk short.
	MaxHeldLogBytes = 64 << 30
	// MaxReplicaLogBytes is the size of the raft log up to which it is kept for read replicas (bytes). It is below
	// MaxRetainedLogBytes, so that a slow replica costs no voter and no backup its part of the log.
	MaxReplicaLogBytes = MaxRetainedLogBytes / 2
	// holdGrace is how long MaxHeldLogBytes still applies after a member has caught up. The log shrinks meanwhile, so that its
	// size does not count against the other readers.
	holdGrace = time.Minute
	// MaxCatchUpLogBytes is the size of the raft log up to which entries are kept for members that are behind and not
	// active (bytes). One entry can hold hundreds of commands, so their number alone is no limit for the disk space.
	MaxCatchUpLogBytes = 32 << 20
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
	Log       Log
	Engine    Engine
	Machine   *state.Machine
	Followers LogReader
	Backups   []LogReader
	// Replicas returns the indexes after which read replicas need the log. It may be nil.
	Replicas func() []uint64
	// CatchingUp reports whether Followers includes a member that is catching up and makes progress. It may be nil.
	CatchingUp func() bool
	// StartDelay is how long the log of a member with peers is left alone after a start, until it has heard who needs it.
	StartDelay time.Duration
	Logger     *slog.Logger // required with CatchingUp or StartDelay
	// CatchUp is how many applied entries are kept for members that are behind and not active, while the log has at most
	// MaxCatchUpLogBytes. The log of a single member keeps none: a member that is added gets a snapshot.
	CatchUp uint64
	// Disk is the guard of the disk, or nil. While space is short, the log is kept only for members and backups that are
	// less than MaxCatchUpLogBytes behind, and SyncLog is called after each truncation: segments are freed by the next synced
	// append, and a member that refuses writes has none.
	Disk    *diskspace.Guard
	SyncLog func()
}

// LogCompactor truncates the raft log up to the last entry that the state machine holds durably, and that neither
// another member nor a backup needs.
type LogCompactor struct {
	opts                       LogCompactorOptions
	maxBytes, maxRetainedBytes int64
	heldAt                     time.Time // when a member was last catching up
	truncated                  uint64    // the last index that was dropped; 0 before the first truncation
	warned                     bool      // the log exceeds the limit for such members
}

// NewLogCompactor returns a LogCompactor with the given options.
func NewLogCompactor(o LogCompactorOptions) *LogCompactor {
	return &LogCompactor{opts: o, maxBytes: MaxLogBytes, maxRetainedBytes: MaxRetainedLogBytes}
}

// Run truncates the log after each flush of the engine and once a second, until the context is done. When the
// log exceeds MaxLogBytes because of unflushed entries, it requests a flush. It returns an error if the disk
// fails.
func (c *LogCompactor) Run(ctx context.Context) error {
	if c.opts.StartDelay > 0 && c.hasPeers() && !c.short() {
		if !ctxtime.Sleep(ctx, c.opts.StartDelay) {
			return nil
		}
		if _, err := c.compact(); err != nil {
			return err
		}
		c.opts.Logger.Debug("truncated the raft log after the start")
	}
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
			if unflushed && c.opts.Log.Size() > c.limit(c.maxBytes, shortLogBytes) {
				if err := c.opts.Engine.Flush(); err != nil {
					return fmt.Errorf("flush the state to truncate the raft log: %w", err)
				}
			}
		}
	}
}

func (c *LogCompactor) short() bool { return c.opts.Disk.Level() >= diskspace.Short }

// limit returns the one of two limits that applies to the free disk space.
func (c *LogCompactor) limit(ample, short int64) int64 {
	if c.short() {
		return min(ample, short)
	}
	return ample
}

// hasPeers reports whether the cluster has other members.
func (c *LogCompactor) hasPeers() bool {
	conf := c.opts.Machine.ConfState()
	return len(conf.Voters)+len(conf.Learners) > 1
}

// retains reports whether a log of this size is kept for those who need it.
func (c *LogCompactor) retains(size int64) bool {
	limit := c.maxRetainedBytes
	catchingUp := c.opts.CatchingUp != nil && c.opts.CatchingUp()
	if catchingUp {
		c.heldAt = time.Now()
	}
	if time.Since(c.heldAt) < holdGrace {
		held := int64(MaxHeldLogBytes)
		if surplus, known := c.opts.Disk.LogSurplus(); known {
			held = min(held, (surplus+size)/2)
		}
		limit = max(limit, held)
	}
	limit = c.limit(limit, MaxCatchUpLogBytes)
	if catchingUp && size > limit && !c.warned {
		c.opts.Logger.Warn("the raft log has reached the limit for members that are catching up, so such a member may have to fetch another snapshot: "+
			"free disk space here, lower the write rate, or give that member a faster disk or network", "log-bytes", size, "limit", limit)
	}
	c.warned = catchingUp && (c.warned || size > limit)
	return size <= limit
}

// spareReplicas lowers the index up to which a log of this size is truncated to what read replicas need. Above their limit it gives
// up those in the older half, so that one slow replica does not cost the others a snapshot.
func (c *LogCompactor) spareReplicas(to uint64, size int64) uint64 {
	if c.opts.Replicas == nil {
		return to
	}
	oldest := c.truncated
	if size > c.limit(MaxReplicaLogBytes, MaxCatchUpLogBytes/2) {
		oldest = (oldest + c.opts.Machine.Applied().Index + 1) / 2
	}
	for _, index := range c.opts.Replicas() {
		if index >= oldest {
			to = min(to, index)
		}
	}
	return to
}

// compact truncates the log as far as possible, and reports whether a flush of the engine would allow more.
func (c *LogCompactor) compact() (unflushed bool, err error) {
	durable, err := c.opts.Machine.DurableApplied()
	if err != nil {
		return false, fmt.Errorf("truncate the raft log: %w", err)
	}
	to, size := c.opts.Machine.Applied().Index, c.opts.Log.Size()
	if size <= c.limit(MaxCatchUpLogBytes, shortLogBytes) && c.hasPeers() {
		to -= min(to, c.opts.CatchUp)
	}
	if c.retains(size) {
		to = min(to, c.opts.Followers.CompactableIndex())
		for _, b := range c.opts.Backups {
			to = min(to, b.CompactableIndex())
		}
	}
	to = c.spareReplicas(to, size)
	unflushed, c.truncated = to > durable.Index, max(c.truncated, min(to, durable.Index))
	if err := c.opts.Log.Compact(min(to, durable.Index)); err != nil {
		return false, fmt.Errorf("truncate the raft log: %w", err)
	}
	if c.short() {
		c.opts.SyncLog()
	}
	return unflushed, nil
}
