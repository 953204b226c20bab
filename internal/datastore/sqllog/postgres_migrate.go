package sqllog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// lacksPrimaryKey returns a row if the table $1 exists and has no primary key.
	lacksPrimaryKey = `SELECT FROM pg_catalog.pg_class c WHERE oid = to_regclass($1)
		AND NOT EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = c.oid AND indisprimary)`
	// migrationLockTimeout limits the wait for a table that pg_dump is reading. It is short because the writes of all
	// servers queue behind that wait, whereas giving up only postpones the change to the next start.
	migrationLockTimeout = "SET LOCAL lock_timeout = '1s'"
	// multiplePrimaryKeys is PostgreSQL's code for a second primary key.
	multiplePrimaryKeys = "42P16"
)

// addPrimaryKeys adds primary keys to the single-row tables if they were created without them. PostgreSQL refuses to
// update a table without a primary key once it is part of a publication. The columns and the version do not change, so
// servers of every release can still use the tables. If the database refuses, the server starts anyway and logs the
// statement to run.
func (l *postgresLog) addPrimaryKeys(ctx context.Context, conn *pgx.Conn, logger *slog.Logger) error {
	keys := []struct{ table, column string }{{"head", "id"}, {"leader", "writer"}, {"kv_status", "log_id"}}
	for _, key := range keys {
		table := pgx.Identifier{l.schema, key.table}.Sanitize()
		lacks, err := exists(ctx, conn, lacksPrimaryKey, table)
		if err != nil {
			return err
		}
		if !lacks {
			continue
		}
		alter := fmt.Sprintf("ALTER TABLE %s ADD PRIMARY KEY (%s)", table, key.column)
		_, err = conn.Exec(ctx, migrationLockTimeout+"; "+alter) // one transaction
		answer := (*pgconn.PgError)(nil)
		switch {
		case err == nil:
			logger.Info("added a primary key to a table of the datastore", "table", key.table)
		case !errors.As(err, &answer):
			return err
		case answer.Code != multiplePrimaryKeys: // otherwise another server was faster
			logger.Warn("could not add a primary key to a table of the datastore: "+
				"no server can lead while it is part of a publication; "+
				"the next start tries again, or run the statement as the table's owner",
				"statement", alter, "error", answer.Message)
		}
	}
	return nil
}
