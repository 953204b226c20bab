package sqllog

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

// busyTimeout is how long a call waits for other processes that write to the file, unless its context ends before.
const busyTimeout = time.Hour

// busyPause is the pause before a call is repeated for which SQLite does not wait.
const busyPause = 5 * time.Millisecond

// sqliteConn is a connection to a file. One goroutine uses it at a time.
type sqliteConn struct {
	turn       chan struct{} // holds a value while the connection is in use
	conn       *sqlite3.Conn
	statements map[string]*sqlite3.Stmt
}

// openSQLiteConn opens a file through a registered file system; "os" is that of the operating system.
func openSQLiteConn(ctx context.Context, file, fileSystem string) (*sqliteConn, error) {
	name := "file:" + (&url.URL{Path: filepath.Clean(file)}).EscapedPath() + "?vfs=" + fileSystem
	conn, err := sqlite3.OpenFlags(name, sqlite3.OPEN_READWRITE|sqlite3.OPEN_CREATE|sqlite3.OPEN_URI)
	if err != nil {
		return nil, err
	}
	c := &sqliteConn{turn: make(chan struct{}, 1), conn: conn, statements: map[string]*sqlite3.Stmt{}}
	err = c.do(ctx, func() error {
		if err := conn.BusyTimeout(busyTimeout); err != nil {
			return err
		}
		// With a write-ahead log, readers do not block the writer. The driver's default would not sync at each commit: a power
		// failure could take back everything since the last checkpoint.
		for _, pragma := range []string{"journal_mode = WAL", "synchronous = FULL", "fullfsync = ON", "checkpoint_fullfsync = ON"} {
			if err := c.set(ctx, pragma); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return c, nil
}

// set carries out a pragma. Servers that start at the same moment all switch a new file to the write-ahead log. SQLite does not wait
// then, in spite of the timeout, so the pragma is repeated.
func (c *sqliteConn) set(ctx context.Context, pragma string) error {
	for {
		err := c.conn.Exec("PRAGMA " + pragma)
		if !errors.Is(err, sqlite3.BUSY) {
			return err
		}
		if !ctxtime.Sleep(ctx, busyPause) {
			return err
		}
	}
}

// do calls f, which uses the connection. SQLite stops when the context ends.
func (c *sqliteConn) do(ctx context.Context, f func() error) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c.conn.SetInterrupt(ctx)
	err := f()
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w (%w)", context.Cause(ctx), err)
	}
	return err
}

// read calls f in a transaction, in which all queries see the same state.
func (c *sqliteConn) read(ctx context.Context, f func() error) error {
	return c.do(ctx, func() (err error) {
		defer c.conn.Begin().End(&err)
		return f()
	})
}

// write calls f in a transaction that no other one that writes can overlap. The changes are durable when write returns nil.
func (c *sqliteConn) write(ctx context.Context, f func() error) error {
	return c.do(ctx, func() (err error) {
		tx, err := c.conn.BeginImmediate()
		if err != nil {
			return err
		}
		defer tx.End(&err)
		return f()
	})
}

// query runs a statement and calls row for each row of the result; row may be nil. Arguments are int64, string, []byte or nil.
func (c *sqliteConn) query(sql string, row func(s *sqlite3.Stmt) error, args ...any) (err error) {
	s := c.statements[sql]
	if s == nil {
		if s, _, err = c.conn.Prepare(sql); err != nil {
			return err
		}
		c.statements[sql] = s
	}
	defer func() { err = errors.Join(err, s.Reset(), s.ClearBindings()) }()
	for i, a := range args {
		switch a := a.(type) {
		case nil: // arguments without a value are NULL
		case int64:
			err = s.BindInt64(i+1, a)
		case string:
			err = s.BindText(i+1, a)
		case []byte:
			if len(a) == 0 {
				err = s.BindZeroBlob(i+1, 0) // a nil slice would be NULL
			} else {
				err = s.BindBlob(i+1, a)
			}
		default:
			err = fmt.Errorf("an argument has the type %T", a)
		}
		if err != nil {
			return err
		}
	}
	for s.Step() {
		if row != nil {
			if err := row(s); err != nil {
				return err
			}
		}
	}
	return s.Err()
}

func (c *sqliteConn) close() error {
	var err error
	for _, s := range c.statements {
		err = errors.Join(err, s.Close())
	}
	return errors.Join(err, c.conn.Close())
}

// into returns a function for query that stores the first columns of a row.
func into(columns ...*int64) func(*sqlite3.Stmt) error {
	return func(s *sqlite3.Stmt) error {
		for i, to := range columns {
			*to = s.ColumnInt64(i)
		}
		return nil
	}
}
