package storage

import (
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// failure holds the error that stopped the engine.
type failure struct {
	mu  sync.Mutex    // guards err
	err error         // set once, before ch is closed
	ch  chan struct{} // closed when err is set
}

func (f *failure) set(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = err
		close(f.ch)
	}
}

func (f *failure) get() error {
	select {
	case <-f.ch:
	default:
		return nil // the common case needs no lock
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// Failed returns a channel that is closed when a final error occurs. Err returns the error.
func (e *Engine) Failed() <-chan struct{} { return e.failure.ch }

// Err returns the error that closed Failed, or nil.
func (e *Engine) Err() error { return e.failure.get() }

// fail records an error of background work, with advice for the operator.
func (e *Engine) fail(err error) {
	if errors.Is(err, pebble.ErrCancelledCompaction) || errors.Is(err, pebble.ErrClosed) ||
		errors.Is(err, diskspace.ErrDeferred) {
		return
	}
	e.failure.set(fmt.Errorf("storage stopped: %w (%s)", err, failureHint(err)))
}

// failureHint returns advice for an error of background work. In all cases, acknowledged writes are in the
// raft log.
func failureHint(err error) string {
	switch {
	case IsDamage(err):
		return "a file is damaged; keep the directory as it is and restore a backup, or replace the member"
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "the disk is full, or this user's disk quota is used up; free some space, then start again: acknowledged writes are in the log and nothing is lost"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return "too many files are open; raise the limit (ulimit -n), then start again: acknowledged writes are in the log and nothing is lost"
	case errors.Is(err, syscall.EROFS):
		return "the file system takes no writes, as after a disk error; look at the system's log and mount it for writing, then start again: " +
			"acknowledged writes are in the log and nothing is lost"
	}
	return "the disk refused a write or a read; check the disk, then start again: acknowledged writes are in the log and nothing is lost"
}

// eventListener returns the handlers for Pebble's events.
func (e *Engine) eventListener() *pebble.EventListener {
	l := &pebble.EventListener{
		BackgroundError: e.fail,
		// Without this handler, Pebble treats a damaged block as a fatal error and blocks the reader forever.
		DataCorruption: func(i pebble.DataCorruptionInfo) { e.fail(i.Details) },
		FlushEnd: func(i pebble.FlushInfo) {
			e.statsStale.Store(true)
			if i.Err == nil {
				e.flushedFiles.Add(int64(len(i.Output)))
				e.flushDone(int64(i.InputBytes))
			}
		},
		CompactionEnd: func(i pebble.CompactionInfo) {
			e.statsStale.Store(true)
			e.countWaste(i)
		},
		TableDeleted: func(pebble.TableDeleteInfo) { e.statsStale.Store(true) },
		WriteStallBegin: func(i pebble.WriteStallBeginInfo) {
			e.log.Warn("storage makes writes wait", "reason", i.Reason)
		},
		DiskSlow:      e.diskSlow,
		WriteStallEnd: func() { e.log.Info("storage accepts writes again") },
	}
	return l
}

func (e *Engine) flushDone(bytes int64) {
	if e.unflushed.Add(-bytes) < 0 {
		e.unflushed.Store(0)
	}
	e.flushed.Notify()
}

// pebbleLogger passes Pebble's log messages on at debug level. They are about tables and levels, which are of
// no use to an operator.
type pebbleLogger struct{ e *Engine }

// Infof logs at debug level.
func (l pebbleLogger) Infof(format string, args ...any) {
	l.e.log.Debug(fmt.Sprintf(format, args...))
}

// Errorf logs at debug level; errors that stop the engine are also reported to its listener.
func (l pebbleLogger) Errorf(format string, args ...any) {
	l.e.log.Debug(fmt.Sprintf(format, args...))
}

// Fatalf records the failure and blocks the goroutine forever, because Pebble relies on Fatalf not returning.
// The server detects the failure by Failed, logs it and exits.
func (l pebbleLogger) Fatalf(format string, args ...any) {
	err := fatalError{text: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if cause, ok := arg.(error); ok {
			err.cause = cause
		}
	}
	l.e.fail(err)
	select {}
}

// fatalError is the text that Pebble passed to Fatalf, with the error that the text contains.
type fatalError struct {
	text  string
	cause error
}

func (e fatalError) Error() string { return e.text }

func (e fatalError) Unwrap() error { return e.cause }
