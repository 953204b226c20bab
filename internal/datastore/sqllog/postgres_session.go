package sqllog

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// sessionSQL overrides the defaults of the role and the database. It uses SET statements because PgBouncer refuses or
// drops most connection parameters. client_min_messages must be low enough for the warning that a wait for the standbys
// was cancelled.
const sessionSQL = `SET statement_timeout = 0; SET lock_timeout = 0; SET client_min_messages = warning;
SET default_transaction_isolation = 'read committed'; SET search_path = %s; SET synchronous_commit = %s;
SELECT current_setting('transaction_read_only'), current_setting('synchronous_standby_names')`

// poolerRounds is how many times exclusive compares the backend processes of two connections. More rounds make it
// likelier to catch a pooler that shares them, but slow down each new connection through a pooler.
const poolerRounds = 3

// session holds the settings with which a new connection is prepared.
type session struct {
	schema      string
	remoteApply bool           // commits wait until the standbys have applied them
	config      *pgconn.Config // of the connection
}

// begin prepares a connection and checks that its server can keep the log. If not, the next host of the URL is tried.
func (s session) begin(ctx context.Context, conn *pgconn.PgConn) error {
	pid, err := backendPID(ctx, conn, "")
	if err != nil {
		return err
	}
	if pid != strconv.FormatUint(uint64(conn.PID()), 10) { // a pooler announces process IDs of its own
		if err := s.exclusive(ctx, conn, pid); err != nil {
			return err
		}
	}
	commit := "on"
	if s.remoteApply {
		commit = "remote_apply"
	}
	results, err := conn.Exec(ctx, fmt.Sprintf(sessionSQL, pgx.Identifier{s.schema}.Sanitize(), commit)).ReadAll()
	if err != nil {
		return err
	}
	switch row := results[len(results)-1].Rows[0]; {
	case string(row[0]) != "off":
		return errReadOnly
	case len(row[1]) == 0:
		return nil
	}
	return confirmStandbys(ctx, conn)
}

// exclusive returns errPooler unless the pooler reserves the backend process pid for conn. It opens a second connection
// to find out: a pooler that shares processes either gives it conn's idle process, or moves conn to another one.
func (s session) exclusive(ctx context.Context, conn *pgconn.PgConn, pid string) (err error) {
	config, pooler := s.config.Copy(), conn.Conn().RemoteAddr()
	config.ValidateConnect = nil
	config.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return s.config.DialFunc(ctx, pooler.Network(), pooler.String())
	}
	other, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, other.Close(ctx)) }()
	for range poolerRounds {
		for _, step := range []struct {
			conn *pgconn.PgConn
			sql  string
		}{{conn, ""}, {other, "BEGIN;"}, {conn, ""}, {other, "ROLLBACK;"}, {conn, ""}} {
			found, err := backendPID(ctx, step.conn, step.sql)
			answer := (*pgconn.PgError)(nil)
			if errors.As(err, &answer) && step.sql != "" && answer.Code == protocolViolation {
				return errPooler // it shares sessions after each statement, and so forbids transactions
			}
			if err != nil {
				return err
			}
			if (found == pid) != (step.conn == conn) {
				return errPooler
			}
		}
	}
	return nil
}

// backendPID runs statements, which may be empty, and returns the ID of the server's process.
func backendPID(ctx context.Context, conn *pgconn.PgConn, sql string) (string, error) {
	results, err := conn.Exec(ctx, sql+"SELECT pg_backend_pid()").ReadAll()
	if err != nil {
		return "", err
	}
	return string(results[len(results)-1].Rows[0][0]), nil
}

// confirmStandbys waits once until the standbys have everything that is visible.
func confirmStandbys(ctx context.Context, conn *pgconn.PgConn) error {
	waitWasCancelled(conn) // this wait replaces earlier ones
	if _, err := conn.Exec(ctx, confirmSQL).ReadAll(); err != nil {
		return fmt.Errorf("%w (%w)", errUnconfirmed, err)
	}
	if waitWasCancelled(conn) {
		return errUnconfirmed
	}
	return nil
}
