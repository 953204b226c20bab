package sqllog

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// connectTimeout is how long one host may take to accept a connection, unless the URL has connect_timeout.
	connectTimeout = 5 * time.Second
	// statementTimeout is how long a statement may take before it is repeated on another connection: a server that is frozen or
	// cut off does not close its connections.
	statementTimeout = 10 * time.Second
	// slowestNetwork is the bandwidth for which larger statements get more time (bytes per second).
	slowestNetwork = 1 << 20
	// minRetryPause and maxRetryPause limit the pause between attempts, which doubles each time.
	minRetryPause = 10 * time.Millisecond
	maxRetryPause = time.Second
)

// confirmSQL writes a record that the commit waits for. When the standbys have confirmed it, they have everything that was
// visible to the statement, and this server was still the primary. It needs neither a lock nor a table.
const confirmSQL = `SELECT pg_logical_emit_message(true, 'keelson', '')`

// confirmed is an expression that does the same within another query, if the server has synchronous standbys.
const confirmed = `CASE WHEN current_setting('synchronous_standby_names') <> '' THEN (` + confirmSQL + `) END IS NULL`

// postgresDatabase opens connections to a database.
type postgresDatabase struct {
	url      string          // with the password
	config   *pgx.ConnConfig // as parsed at the start; used only for messages
	schema   string
	warnings postgresWarnings
	timeout  time.Duration // statementTimeout, or less in a test
	lost     atomic.Int32  // connections whose last attempt has failed
	// lasting records that report was called with the reason why the database has not come back soon.
	lasting atomic.Bool
	// report is called when the database is no longer available, with the reason, and when it is again, with nil. It is called a second time
	// if it does not come back soon, because the first reason may only be the end of a connection.
	report func(error)
}

// postgresConn is a connection that is opened again when it is lost. One goroutine uses it at a time.
type postgresConn struct {
	db   *postgresDatabase
	turn chan struct{} // holds a value while the connection is in use
	conn *pgx.Conn     // nil before the first use
	lost bool          // the last attempt has failed
}

func (db *postgresDatabase) newConn() *postgresConn {
	return &postgresConn{db: db, turn: make(chan struct{}, 1)}
}

// do calls f until the database has answered, or the context ends. f must be repeatable. bytes is the amount of data that f sends
// or receives.
func (c *postgresConn) do(ctx context.Context, bytes int, f func(ctx context.Context, conn *pgx.Conn) error) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for pause := minRetryPause; ; pause = min(2*pause, maxRetryPause) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		err := c.attempt(ctx, bytes, f)
		if err == nil {
			c.setLost(nil)
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w (%w)", context.Cause(ctx), err)
		}
		if !c.temporary(err) {
			return err
		}
		c.setLost(err)
		if pause == maxRetryPause && c.db.lasting.CompareAndSwap(false, true) {
			c.db.report(c.db.explain(err))
		}
		ctxtime.Sleep(ctx, pause/2+rand.N(pause/2)) // several servers lose their connections at the same moment
	}
}

// setLost records whether the last attempt has failed, and reports the first connection that is lost and the last that is back.
func (c *postgresConn) setLost(err error) {
	if c.lost == (err != nil) {
		return
	}
	c.lost = err != nil
	switch {
	case c.lost && c.db.lost.Add(1) == 1:
		c.db.report(c.db.explain(err))
	case !c.lost && c.db.lost.Add(-1) == 0:
		c.db.lasting.Store(false)
		c.db.report(nil)
	}
}

// attempt calls f once, with a new connection if necessary.
func (c *postgresConn) attempt(ctx context.Context, bytes int, f func(ctx context.Context, conn *pgx.Conn) error) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.db.timeout+time.Duration(bytes)*time.Second/slowestNetwork)
	defer cancel()
	err := f(ctx, c.conn)
	// A commit whose wait for the standbys was cancelled succeeds with a warning: it is stored here, and maybe nowhere else. And a
	// former primary lacks the last entries as a restored database does, but cannot confirm it.
	if err == nil && waitWasCancelled(c.conn.PgConn()) || errors.Is(err, ErrDiverged) {
		if err := c.confirm(ctx); err != nil {
			return err
		}
	}
	return err
}

// confirm waits until the standbys have everything that is visible. If that wait is cancelled too, it closes the
// connection: the next one waits for the standbys before it is used.
func (c *postgresConn) confirm(ctx context.Context) error {
	err := confirmStandbys(ctx, c.conn.PgConn())
	if err != nil {
		_ = c.conn.Close(closedContext()) // the server sees the end in any case
	}
	return err
}

func (c *postgresConn) connect(ctx context.Context) error {
	if c.conn != nil && !c.conn.IsClosed() {
		return nil
	}
	config, _, err := parsePostgresURL(c.db.url)
	if err != nil {
		return err
	}
	config.OnNotice = c.db.warnings.receive
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	c.conn = conn
	return nil
}

// temporary reports whether another attempt may succeed after err.
func (c *postgresConn) temporary(err error) bool {
	if answer := (*pgconn.PgError)(nil); errors.As(err, &answer) {
		switch class := answer.Code[:min(2, len(answer.Code))]; class {
		case "08", "40", "53", "57", "58": // connection, serialization, resources, operator intervention, input and output
			return true
		case "25": // the server has become a standby: another connection may reach the new primary
			c.conn.Close(closedContext())
			return true
		}
	}
	// Anything may happen to a server while it fails over: its name, its certificate and its users may be missing for a moment.
	connecting := (*pgconn.ConnectError)(nil)
	return errors.As(err, &connecting) || c.conn == nil || c.conn.IsClosed()
}

// closedContext returns a context that has ended: closing a connection then waits for nothing.
func closedContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// close closes the connection. Nothing may use it.
func (c *postgresConn) close() error {
	if c.conn == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.conn.Close(ctx) // the server sees the end in any case
	return nil
}
