package raftlog

import (
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/storage"
)

// ErrLocked is returned (wrapped) by Open, OpenReadOnly and Create when another process, or another Log of this
// process, holds the directory's lock.
var ErrLocked = errors.New("the raft log's directory is locked by another running process; " +
	"two servers on one log would corrupt it, so this one does not start: " +
	"stop the other process or choose another directory with --wal-dir")

// lockName is the file that is locked. It remains after the lock is released.
const lockName = "LOCK"

// openLocked locks the directory and calls start. The returned log keeps the lock until Close; after an error the
// lock is released at once. The operating system releases it when the process ends in any way.
func openLocked(o Options, start func() (*Log, error)) (*Log, error) {
	lock, err := o.FS.Lock(o.FS.PathJoin(o.Dir, lockName))
	if storage.IsLocked(err) {
		return nil, fmt.Errorf("%w (%w)", ErrLocked, err)
	}
	if err != nil {
		return nil, fmt.Errorf("lock the directory: %w", err)
	}
	l, err := start()
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	l.lock = lock
	warnPermissions(o)
	return l, nil
}
