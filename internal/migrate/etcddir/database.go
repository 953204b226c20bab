package etcddir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
)

// lockTimeout is how long opening waits for the lock on the database. An etcd that is shutting down may still
// hold it.
const lockTimeout = 3 * time.Second

// Errors of Open, always wrapped with the path of the file.
var (
	// ErrInUse reports that a process has the directory open.
	ErrInUse = errors.New("a process has it open, most likely an etcd that still runs: stop it first")
	// ErrDamaged reports that a file does not have the content that etcd writes.
	ErrDamaged = errors.New("the file is damaged")
	// ErrVersion reports that the directory was written by a release of etcd that this package cannot read.
	ErrVersion = errors.New("it was written by a release of etcd that cannot be imported")
)

// Database is etcd's database file, open in one read transaction. The caller must close it.
type Database struct {
	*Metadata

	path string
	db   *bbolt.DB
	tx   *bbolt.Tx

	file     *os.File // opened for bbolt, which also closes it
	mappedAt uintptr  // the address of the file's map
	mapped   int64    // bytes of the database in the map: less than Size if the file is cut short
	copied   []byte   // values with a Ref that are not in the map
}

// OpenDatabase opens the database file of a server or a backup snapshot and reads its small tables. The error
// may wrap ErrInUse, ErrDamaged or ErrVersion.
func OpenDatabase(path string) (_ *Database, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("open etcd's database: %w", err)
	}
	if info.IsDir() {
		return nil, fmt.Errorf("%s is a directory, not a database file; if it is the state of a member of Keelson, "+
			"\"etcdctl snapshot save FILE\" writes its data to such a file", path)
	}
	d := &Database{path: path}
	err = d.guard(func() error {
		// A read-only bbolt takes a shared lock, which excludes etcd's exclusive one.
		db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout, OpenFile: d.openFile})
		if err != nil {
			return err
		}
		d.db, d.mappedAt = db, db.Info().Data
		if d.tx, err = db.Begin(false); err != nil {
			return err
		}
		locked, err := d.file.Stat()
		if err == nil {
			d.mapped = min(d.Size(), locked.Size())
		}
		return err
	})
	if errors.Is(err, bbolterrors.ErrTimeout) {
		err = ErrInUse
	} else if _, system := errors.AsType[syscall.Errno](err); err != nil && !system && !errors.Is(err, ErrDamaged) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err) // bbolt has found no database in the file
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open etcd's database %s: %w", path, err), d.Close())
	}
	if d.Metadata, err = d.readMetadata(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (d *Database) openFile(path string, flag int, mode os.FileMode) (_ *os.File, err error) {
	d.file, err = os.OpenFile(path, flag, mode)
	return d.file, err
}

// Close closes the file and releases the lock.
func (d *Database) Close() error {
	var errs []error
	if d.tx != nil {
		errs = append(errs, d.tx.Rollback())
	}
	if d.db != nil {
		errs = append(errs, d.db.Close())
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("close etcd's database %s: %w", d.path, err)
	}
	return nil
}

// guard runs a function that reads pages and turns a panic into ErrDamaged. bbolt does not check pages: a
// damaged one can make it panic or read outside the mapped file, which the runtime then also reports as a
// panic.
func (d *Database) guard(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if why := recover(); why != nil {
			err = fmt.Errorf("%w: reading %s failed with: %v", ErrDamaged, d.path, why)
		}
	}()
	return read()
}

// each yields the rows of a bucket in the order of their keys until yield returns an error, which it returns.
// Keys and values are valid until the database is closed and must not be changed. A bucket that does not
// exist has no rows.
func (d *Database) each(bucket string, yield func(key, value []byte) error) error {
	return d.guard(func() error {
		b := d.tx.Bucket([]byte(bucket))
		if b == nil {
			return nil
		}
		c := b.Cursor()
		for key, value := c.First(); key != nil; key, value = c.Next() {
			if err := yield(key, value); err != nil {
				return err
			}
		}
		return nil
	})
}

// get returns a copy of one row's value, or nil if there is none.
func (d *Database) get(bucket, key string) (value []byte, err error) {
	err = d.guard(func() error {
		if b := d.tx.Bucket([]byte(bucket)); b != nil {
			value = append(value, b.Get([]byte(key))...)
		}
		return nil
	})
	return value, err
}

// Size returns the size of the database in bytes.
func (d *Database) Size() int64 { return d.tx.Size() }

// exists reports whether a file or directory exists.
func exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return false, nil
	}
	return err == nil, err
}
