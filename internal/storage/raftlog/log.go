package raftlog

import (
	"context"
	"crypto/cipher"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/base/notify"
)

const (
	// DefaultSegmentSize is the default of Options.SegmentSize in bytes. Every new segment is written twice, once with
	// zeros. Smaller segments are recycled sooner, so fewer of them are created.
	DefaultSegmentSize = 4 << 20
	// MinSegmentSize is the smallest segment size in bytes. Tests use it.
	MinSegmentSize = 2 * headerBlock
	// MaxSegmentSize is the largest segment size in bytes. Together with MaxBatchBytes it ensures that offsets
	// fit into 32 bits.
	MaxSegmentSize = 1 << 30
	// MaxBatchBytes is the largest encoded size of one batch.
	MaxBatchBytes = 1 << 30
	// DefaultCacheBytes is the default of Options.CacheBytes.
	DefaultCacheBytes = 4 << 20

	// extendSteps is the number of steps in which a segment is filled with zeros: 512 KiB each for the default size.
	extendSteps = 8
	// minStep is the smallest such step in bytes.
	minStep = 4096
)

// Options configure a log.
type Options struct {
	FS          vfs.FS       // the file system for all I/O; if it is an envelope.FS that encrypts, new segments are encrypted
	Dir         string       // the log's directory; it should contain nothing else
	SegmentSize int64        // bytes; 0 means DefaultSegmentSize
	CacheBytes  int64        // bytes of recent entries kept in memory; 0 means DefaultCacheBytes
	Logger      *slog.Logger // nil discards

	files *envelope.FS // FS, with the keys for entries
}

func (o Options) withDefaults() (Options, error) {
	if o.SegmentSize == 0 {
		o.SegmentSize = DefaultSegmentSize
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	o.files = envelope.FSOf(o.FS)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.SegmentSize < MinSegmentSize || o.SegmentSize > MaxSegmentSize {
		return o, fmt.Errorf("check raft log options: a segment of %d bytes is not between %d and %d", o.SegmentSize, MinSegmentSize, MaxSegmentSize)
	}
	return o, nil
}

// version returns the version of new segments.
func (o Options) version() uint8 {
	if o.files.Encrypts() {
		return encryptedVersion
	}
	return segmentVersion
}

// step returns the number of bytes by which a segment grows if it was not filled in advance.
func (o Options) step() int64 { return max(minStep, o.SegmentSize/extendSteps) }

// Origin is the starting point of a new log: it behaves as if entries up to Index, the last one with Term, had
// been appended and compacted. ID is stored in every segment, so that a file of another log is detected. The
// caller chooses it at random.
type Origin struct {
	ID    uint64
	Index uint64
	Term  uint64
}

// segment is one file of the log. Any goroutine may read the file. number, name, file, base and cipher never change;
// the comments say what guards the other fields.
type segment struct {
	number uint64
	name   string
	file   vfs.File // nil for an obsolete segment that was never opened
	base   uint32
	cipher cipher.AEAD // for the data of entries; nil if it is not encrypted
	size   int64       // length of the file, all of it written; owned by the appender
	used   int64       // offset after the last record; guarded by Log.mu
	reads  int         // reads in progress, which keep the file from being recycled; guarded by Log.mu
}

// Log is a durable raft log. The package comment says which goroutines may call what.
type Log struct {
	opts Options
	id   uint64
	lock io.Closer // lock on the directory, held until Close
	tail tail      // owned by the appender

	// files passes the ownership of the directory, and with it the right to create, rename and remove files,
	// from one goroutine to the next.
	files chan *directory
	// wake notifies Run that there may be a segment to prepare or to recycle.
	wake notify.Wakeup

	mu       sync.Mutex // guards the fields below; never held during I/O
	index    index
	hard     hardState
	snapshot *raftpb.SnapshotMetadata
	segments []*segment // in use, oldest first; the last one is active
	next     *segment   // prepared to become active, or nil
	retired  []*segment // obsolete, to be recycled
	hasSpare bool       // the next segment can be prepared without filling a file with zeros
	durable  int64      // bytes of the active segment that are synced
	// prefixPending is set while the prefix in the index is not written to the log.
	prefixPending bool
	eraseBelow    uint64 // appends leave the segments with lower numbers; see BeginErasure
	failed        error
	closed        bool
}

// ID returns the ID from the log's Origin. A state that belongs to this log stores it and so detects another log.
func (l *Log) ID() uint64 { return l.id }

// InitialState implements raft.Storage.
func (l *Log) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// The commit index is written after entries were applied, and without a sync. Entries that are compacted or
	// covered by the caller's snapshot were committed, even if the last durable record has a lower commit index.
	commit := max(l.hard.commit, l.index.prefix.index, min(l.snapshot.GetIndex(), l.index.last()))
	return &raftpb.HardState{Term: new(l.hard.term), Vote: new(l.hard.vote), Commit: new(commit)},
		raftpb.EnsureConfState(l.snapshot.GetConfState()), nil
}

// Compact removes the entries up to and including to. Their effects must be durable in the state. It does no
// I/O: the next synced Append writes the new prefix with its batch, and after that obsolete segments are
// recycled. It does nothing if the index is already compacted.
func (l *Log) Compact(to uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if to <= l.index.prefix.index {
		return nil
	}
	if to > l.index.last() {
		return fmt.Errorf("compact raft log: index %d is above the last entry, %d", to, l.index.last())
	}
	l.index.compact(to)
	l.prefixPending = true
	return nil
}

// EvictEntries removes the recent entries from memory. They are read from their file when they are needed.
func (l *Log) EvictEntries() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index.evictAll()
}

// Size returns the total size of the records and headers in the segments in use, without the space that is
// filled in advance.
func (l *Log) Size() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	var n int64
	for _, s := range l.segments {
		n += s.used
	}
	return n
}

// SizeAfter returns what Size would be after Compact(index), once the obsolete segments are recycled.
func (l *Log) SizeAfter(index uint64) (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.segments[len(l.segments)-1].number
	index = max(index, l.index.prefix.index)
	if index < l.index.last() {
		first = l.index.lookup(index + 1).segment
	}
	for _, s := range l.segments {
		if s.number >= first {
			bytes += s.used
		}
	}
	return bytes
}

// fail records err as the log's final error and returns that error.
func (l *Log) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed == nil {
		l.failed = fmt.Errorf("the raft log has failed and accepts no more writes; restart this member to recover from the disk: %w", err)
	}
	return l.failed
}

// retire moves segments without needed entries to the list for recycling. The prefix must be durable. The
// caller holds Log.mu.
func (l *Log) retire() {
	active := l.segments[len(l.segments)-1].number
	needed := l.index.firstSegment(active)
	n := 0
	for n < len(l.segments)-1 && l.segments[n].number < needed && l.segments[n].reads == 0 {
		n++
	}
	if n == 0 {
		return
	}
	l.retired = append(l.retired, l.segments[:n]...)
	l.segments = slices.Clone(l.segments[n:])
}

// Close writes a mark record after the last batch, so that later damage to that batch is detected, closes the files
// and releases the lock, also after an error. Run must have returned, and no other call may be in progress.
func (l *Log) Close() error {
	var err error
	l.mu.Lock()
	failed, closed := l.failed, l.closed
	l.mu.Unlock()
	if closed {
		return nil
	}
	if failed == nil {
		err = l.writeMark()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	open := slices.Concat(l.segments, l.retired)
	if l.next != nil {
		open = append(open, l.next)
	}
	for _, s := range open {
		if s.file != nil {
			err = errors.Join(err, s.file.Close())
		}
	}
	// Release the lock last: no other process may write while a file is still open here.
	err = errors.Join(err, l.lock.Close())
	if err != nil {
		return fmt.Errorf("close raft log: %w", err)
	}
	return nil
}

// Create creates a log that starts at origin, and opens it. A crash meanwhile leaves no log or a complete one.
// Create also creates missing directories; only their owner has access to them.
func Create(o Options, origin Origin) (*Log, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	invariant.Check(origin.Term > 0 || origin.Index == 0, "a log that starts after an entry has the term of that entry")
	l, err := createAndOpen(o, origin)
	if err != nil {
		return nil, fmt.Errorf("create raft log in %s: %w", o.Dir, err)
	}
	return l, nil
}

func createAndOpen(o Options, origin Origin) (*Log, error) {
	if err := mkdirAllSync(o.FS, o.Dir); err != nil {
		return nil, err
	}
	return openLocked(o, func() (*Log, error) {
		if err := create(o, origin); err != nil {
			return nil, err
		}
		return open(o, false)
	})
}

// create writes the first segment. The caller holds the directory's lock.
func create(o Options, origin Origin) error {
	exists, err := Exists(o.FS, o.Dir)
	if err != nil {
		return err
	}
	if exists {
		return ErrExists
	}
	d := &directory{opts: o, logID: origin.ID}
	// An earlier process that died here may have left a temporary file of the same name. It is replaced.
	s, err := preallocate(context.Background(), o, d.newSpareName(), o.step(), 0)
	if err != nil {
		return err
	}
	var e encoder
	e.reset(putSegmentHeader(make([]byte, segmentHeaderBytes), o.version(), origin.ID, 1), headerBlock, 0, headerBlock, 1)
	e.chain = e.base
	at := entryID{origin.Index, origin.Term}
	e.putBegin(beginRecord{last: at.index, prefix: at, hard: hardState{term: at.term, commit: at.index}})
	if _, err = s.file.WriteAt(e.buf, headerBlock); err != nil {
		return errors.Join(err, s.file.Close())
	}
	s, err = d.activate(s, 1)
	if err != nil {
		return err
	}
	return s.file.Close()
}
