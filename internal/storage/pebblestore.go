package storage

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/keelson-db/keelson/internal/base/envelope"
)

// pebbleStore is Pebble's database in the directory of an engine.
type pebbleStore struct {
	*pebble.DB
	engine *Engine // for its file system and its failure
	lock   *pebble.Lock
	// readerOptions are the options for reading tables without Pebble's block cache.
	readerOptions sstable.ReaderOptions
	// writerOptions are the options for the tables that a Loader writes.
	writerOptions sstable.WriterOptions
}

// openPebbleStore opens or creates the database and locks its directory.
func openPebbleStore(e *Engine, o Options) (*pebbleStore, error) {
	if !o.ReadOnly {
		if err := o.FS.MkdirAll(o.Dir, 0o700); err != nil {
			return nil, fmt.Errorf("create storage directory: %w", err)
		}
	}
	lock, err := lockDir(o.FS, o.Dir)
	if err != nil {
		return nil, fmt.Errorf("lock storage directory %s: %w", o.Dir, err)
	}
	if !o.ReadOnly {
		if err := removeScratchFiles(o.FS, o.Dir); err != nil {
			return nil, errors.Join(err, lock.Close())
		}
	}
	if err := checkManifestMarker(o.FS, o.Dir); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	p := o.pebbleOptions(e)
	p.Lock = lock
	if !o.ReadOnly {
		p.WithFSDefaults() // with a custom file system, Pebble detects stalled disk operations only after this call
	}
	p.EnsureDefaults()
	s := &pebbleStore{engine: e, lock: lock, readerOptions: p.MakeReaderOptions(), writerOptions: loaderOptions(p)}
	if s.DB, err = openPebble(o.Dir, p, &e.failure); err != nil {
		if missing, ok := errors.AsType[*envelope.NoKeyError](err); ok {
			err = missing // operators need no names of Pebble's files
		} else {
			err = explainOpenError(o, err)
		}
		return nil, errors.Join(fmt.Errorf("open storage in %s: %w", o.Dir, err), lock.Close())
	}
	return s, nil
}

// openPebble opens Pebble's database. It converts a panic into an error, because damaged files should end the
// start with a message instead of a stack trace. It also returns if Pebble reports a fatal error, which
// blocks the goroutine that opens the database forever.
func openPebble(dir string, p *pebble.Options, failed *failure) (*pebble.DB, error) {
	type opened struct {
		db  *pebble.DB
		err error
	}
	done := make(chan opened, 1)
	go func() {
		var o opened
		defer func() {
			if r := recover(); r != nil {
				o.err = fmt.Errorf("the files are damaged or of an unknown kind: %v", r)
			}
			done <- o
		}()
		o.db, o.err = pebble.Open(dir, p)
	}()
	select {
	case o := <-done:
		return o.db, o.err
	case <-failed.ch:
		return nil, failed.get()
	}
}

func (s *pebbleStore) newBatch() *pebble.Batch { return s.DB.NewBatch() }

func (s *pebbleStore) iter(lower, upper []byte) (rowIter, error) {
	return openIter(s.DB, &pebble.IterOptions{LowerBound: lower, UpperBound: upper})
}

func (s *pebbleStore) durable(lower, upper []byte) (rowIter, error) {
	return openIter(s.DB, &pebble.IterOptions{LowerBound: lower, UpperBound: upper, OnlyReadGuaranteedDurable: true})
}

// openIter opens an iterator of Pebble. The result is nil after an error.
func openIter(r pebble.Reader, o *pebble.IterOptions) (rowIter, error) {
	it, err := r.NewIter(o)
	if err != nil {
		return nil, err
	}
	return it, nil
}

// pebbleView is a snapshot of Pebble's database.
type pebbleView struct{ *pebble.Snapshot }

func (s *pebbleStore) view() (closingReader, error) { return pebbleView{s.DB.NewSnapshot()}, nil }

func (v pebbleView) iter(lower, upper []byte) (rowIter, error) {
	return openIter(v.Snapshot, &pebble.IterOptions{LowerBound: lower, UpperBound: upper})
}

func (s *pebbleStore) flush() error {
	return s.unlessFailed(func() error {
		done, err := s.DB.AsyncFlush()
		if err == nil {
			<-done
		}
		return err
	})
}

func (s *pebbleStore) sizes() Stats {
	m := s.DB.Metrics()
	total := m.Total()
	return Stats{DiskBytes: int64(m.DiskSpaceUsage()), LiveBytes: total.TablesSize, CacheBytes: m.BlockCache.Size}
}

// failedCloseTimeout is how long closing a failed database may take.
const failedCloseTimeout = time.Second

// close closes the database and releases the directory. After a failure this may take until the disk works again, and after an
// error that Pebble considers fatal it is not possible.
func (s *pebbleStore) close() error {
	if _, fatal := errors.AsType[fatalError](s.engine.Err()); fatal {
		return s.engine.Err()
	}
	closed := make(chan error, 1)
	go func() { closed <- errors.Join(s.DB.Close(), s.lock.Close()) }()
	select {
	case err := <-closed:
		return err
	case <-s.engine.Failed():
	}
	select {
	case err := <-closed:
		return err
	case <-time.After(failedCloseTimeout):
		return s.engine.Err()
	}
}

// unlessFailed runs f and waits until it returns or the engine fails. After a fatal error, blocked background
// work of Pebble may hold locks that f needs, and f may never return.
func (s *pebbleStore) unlessFailed(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-s.engine.Failed():
		return s.engine.Err()
	}
}
