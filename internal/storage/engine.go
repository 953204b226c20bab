package storage

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// Engine is an open key-value engine. It is safe for concurrent use.
type Engine struct {
	store    store
	log      *slog.Logger
	readOnly bool
	fs       vfs.FS // has the scratch files
	dir      string
	space    *diskspace.Guard

	scratchCount    atomic.Int64 // number of scratch files ever created
	scratchReserved atomic.Int64 // reserved size of the open scratch files (bytes)

	// unflushed estimates the bytes committed since the last finished flush, for Stats.
	unflushed atomic.Int64
	// dirty says that there may have been a commit since the last call of Flush.
	dirty atomic.Bool
	// statsStale says that tables were added or removed since sizes was updated.
	statsStale atomic.Bool

	slowReads atomic.Int64 // see SlowReads

	// For Settle: the bytes that countWaste has counted, and the number of flushed files.
	waste, flushedFiles atomic.Int64

	failure failure
	stall   stall

	flushed notify.Notifier // notified when a flush finishes

	mu     sync.Mutex // guards sizes and closed
	sizes  Stats      // as of the last update
	closed bool
}

// Open opens or creates the engine in a directory and holds the directory's lock until Close. The error wraps
// ErrLocked if the directory is already in use.
func Open(o Options) (*Engine, error) {
	invariant.Check(o.Memory != nil || o.FS != nil && o.Dir != "", "an engine is opened on a file system and in a directory")
	o = o.withDefaults()
	e := &Engine{log: o.Logger, readOnly: o.ReadOnly, fs: o.FS, dir: o.Dir, space: o.Space}
	e.failure.ch = make(chan struct{})
	e.statsStale.Store(true)
	var err error
	if o.Memory != nil {
		e.store, err = o.Memory.open(e)
	} else {
		e.store, err = openPebbleStore(e, o)
	}
	if err != nil {
		return nil, err
	}
	return e, nil
}

// Commit applies a batch atomically. The batch survives a crash only after a later flush. An error is final
// for the process.
func (e *Engine) Commit(b *Batch) error {
	if err := e.Err(); err != nil {
		return fmt.Errorf("commit batch: %w", err)
	}
	e.unflushed.Add(int64(b.Len()))
	if err := e.store.Apply(b.merge(), pebble.NoSync); err != nil {
		e.fail(err)
		return fmt.Errorf("commit batch: %w", err)
	}
	e.dirty.Store(true)
	return nil
}

// Get appends the value of key to dst. ok is false if the key does not exist.
func (e *Engine) Get(key, dst []byte) (val []byte, ok bool, err error) {
	v, closer, err := e.store.Get(key)
	return appendValue(dst, v, closer, err)
}

// appendValue appends to dst the value that a Get of Pebble has returned, and releases it.
func appendValue(dst, v []byte, closer io.Closer, err error) (val []byte, ok bool, _ error) {
	if errors.Is(err, pebble.ErrNotFound) {
		return dst, false, nil
	}
	if err != nil {
		return dst, false, fmt.Errorf("read key: %w", err)
	}
	dst = append(dst, v...)
	if err := closer.Close(); err != nil {
		return dst, false, fmt.Errorf("read key: %w", err)
	}
	return dst, true, nil
}

// GetPadded returns the value of key after pad bytes, which the caller may fill. Both are in one allocation,
// so that a response with a frame header needs no second copy.
func (e *Engine) GetPadded(key []byte, pad int) (buf []byte, ok bool, err error) {
	v, closer, err := e.store.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("read key: %w", err)
	}
	buf = make([]byte, pad+len(v))
	copy(buf[pad:], v)
	if err := closer.Close(); err != nil {
		return nil, false, fmt.Errorf("read key: %w", err)
	}
	return buf, true, nil
}

// GetDurable returns the value that key would have after a crash now. The applied index that it returns is the
// one up to which the raft log may be truncated.
func (e *Engine) GetDurable(key []byte) ([]byte, bool, error) {
	upper := append(append([]byte(nil), key...), 0)
	it, err := e.store.durable(key, upper)
	if err != nil {
		return nil, false, fmt.Errorf("read durable key: %w", err)
	}
	var val []byte
	ok := it.First()
	if ok {
		val = append(val, it.Value()...)
	}
	if err := it.Close(); err != nil {
		return nil, false, fmt.Errorf("read durable key: %w", err)
	}
	return val, ok, nil
}

// Flush makes all committed data durable. If the engine has failed, it returns that error.
func (e *Engine) Flush() error {
	if err := e.Err(); err != nil {
		return fmt.Errorf("flush storage: %w", err)
	}
	if !e.dirty.Swap(false) {
		return nil
	}
	if err := e.store.flush(); err != nil {
		e.dirty.Store(true)
		return fmt.Errorf("flush storage: %w", err)
	}
	return nil
}

// Flushes returns a channel that is closed when the next flush finishes.
func (e *Engine) Flushes() <-chan struct{} { return e.flushed.Receive() }

// Close flushes all committed data, so that the next start has nothing to apply again, and releases the
// directory. After a failure it does not flush, and returns the error. It then waits for background work for a second at
// most: some failures block that forever, and the lock is released when the process exits.
func (e *Engine) Close() error { return e.close(!e.readOnly) }

// Discard closes the engine like Close, but does not flush. It is for a temporary directory that the caller removes
// afterwards: a flush would only need disk space.
func (e *Engine) Discard() error { return e.close(false) }

func (e *Engine) close(flush bool) error {
	e.mu.Lock()
	again := e.closed
	e.closed = true
	e.mu.Unlock()
	if again {
		return nil
	}
	err := e.Err()
	if err == nil && flush {
		err = e.Flush()
	}
	if closed := e.store.close(); err == nil {
		err = closed
	}
	if err != nil {
		return fmt.Errorf("close storage: %w", err)
	}
	return nil
}
