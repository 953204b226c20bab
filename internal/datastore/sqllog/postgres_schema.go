package sqllog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5"
)

// postgresTables creates the tables, which docs/internals/formats.md describes. Chunks of objects are compressed
// already.
const postgresTables = `
CREATE TABLE head (
	version bigint NOT NULL,
	id bigint PRIMARY KEY,
	first bigint NOT NULL,
	term bigint NOT NULL
);
CREATE TABLE leader (
	server bigint NOT NULL,
	writer bigint PRIMARY KEY,
	renewed bigint NOT NULL
);
INSERT INTO leader VALUES (0, 0, 0);
CREATE TABLE log (
	idx bigint PRIMARY KEY,
	term bigint NOT NULL,
	type integer NOT NULL,
	writer bigint NOT NULL,
	sequence bigint NOT NULL,
	data bytea NOT NULL,
	UNIQUE (writer, sequence)
);
CREATE TABLE object (
	id bigint PRIMARY KEY,
	name text COLLATE "C" UNIQUE,
	size bigint NOT NULL,
	created bigint NOT NULL
);
CREATE TABLE object_chunk (
	object bigint NOT NULL,
	number bigint NOT NULL,
	data bytea NOT NULL,
	PRIMARY KEY (object, number)
);
ALTER TABLE object_chunk ALTER COLUMN data SET STORAGE EXTERNAL;`

// postgresAppend creates the function that appends a batch. It returns no row if the log does not accept the batch. The database
// calls it when it has received the whole batch. If a client sent the lock's statement before the batch, all other servers would wait
// while it transmits, and without end if it is frozen or cut off meanwhile.
const postgresAppend = `
CREATE FUNCTION append(log_id bigint, base bigint, required_term bigint, type integer, writer bigint, sequence bigint, data bytea)
RETURNS TABLE (stored_idx bigint, stored_term bigint) LANGUAGE plpgsql AS $$
BEGIN
	PERFORM FROM head FOR UPDATE;
	RETURN QUERY INSERT INTO log (idx, term, type, writer, sequence, data)
		SELECT last + 1, term, $4, $5, $6, $7 FROM head, ` + lastSQL + ` AS l (last)
		WHERE id = $1 AND last >= $2 AND first <= $2 + 1 AND ($3 = 0 OR term = $3)
		RETURNING idx, term;
END $$`

// How entries are stored is decided when the table is created. LZ4 makes an append faster, because less is written, but a server may
// have been built without it. PostgreSQL's own compression would take twice the time, while the row head is locked.
const (
	hasLZ4         = "SELECT FROM pg_catalog.pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY (enumvals)"
	compressLZ4    = "ALTER TABLE log ALTER COLUMN data SET COMPRESSION lz4"
	storeUnchanged = "ALTER TABLE log ALTER COLUMN data SET STORAGE EXTERNAL"
)

// exists reports whether a query has a result.
func exists(ctx context.Context, conn interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}, query string, args ...any) (yes bool, err error) {
	err = conn.QueryRow(ctx, "SELECT EXISTS ("+query+")", args...).Scan(&yes)
	return yes, err
}

// createOnce calls create in a transaction if the schema does not have a table. Several servers may start at the same moment.
func (l *postgresLog) createOnce(ctx context.Context, conn *pgx.Conn, table string, create func(tx pgx.Tx) error) error {
	const query = "SELECT FROM pg_catalog.pg_tables WHERE schemaname = $1 AND tablename = $2"
	if yes, err := exists(ctx, conn, query, l.schema, table); err != nil || yes {
		return err
	}
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		// This lock ends with the transaction.
		if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock(hashtextextended($1, 0))", "keelson "+l.schema); err != nil {
			return err
		}
		if yes, err := exists(ctx, tx, query, l.schema, table); err != nil || yes {
			return err
		}
		return create(tx)
	})
}

// createTables creates the schema and the tables if they do not exist. It needs no right to do so if they do.
func (l *postgresLog) createTables(ctx context.Context, conn *pgx.Conn) error {
	err := l.createOnce(ctx, conn, "head", func(tx pgx.Tx) error {
		if yes, err := exists(ctx, tx, "SELECT FROM pg_catalog.pg_namespace WHERE nspname = $1", l.schema); err != nil {
			return err
		} else if !yes {
			if _, err := tx.Exec(ctx, "CREATE SCHEMA "+pgx.Identifier{l.schema}.Sanitize()); err != nil {
				return fmt.Errorf("create the schema: %w", err)
			}
		}
		if _, err := tx.Exec(ctx, postgresTables); err != nil {
			return fmt.Errorf("create the tables: %w", err)
		}
		if _, err := tx.Exec(ctx, postgresAppend); err != nil {
			return fmt.Errorf("create the function append: %w", err)
		}
		storage := storeUnchanged
		if yes, err := exists(ctx, tx, hasLZ4); err != nil {
			return err
		} else if yes {
			storage = compressLZ4
		}
		if _, err := tx.Exec(ctx, storage); err != nil {
			return fmt.Errorf("set how entries are stored: %w", err)
		}
		_, err := tx.Exec(ctx, "INSERT INTO head VALUES ($1, $2, 1, 0)", tablesVersion, int64(newID()))
		return err
	})
	if err != nil {
		return err
	}
	version := int64(0)
	// Without the right to use the schema, PostgreSQL does not look for tables there. With its name, the error says so.
	if err := conn.QueryRow(ctx, "SELECT version FROM "+pgx.Identifier{l.schema, "head"}.Sanitize()).Scan(&version); err != nil {
		return err
	}
	return checkVersion(version)
}

// warnOfSettings warns of settings with which acknowledged writes can be lost.
func warnOfSettings(ctx context.Context, conn *pgx.Conn, logger *slog.Logger) error {
	var fsync, fullPages, standbys string
	var followers int
	err := conn.QueryRow(ctx, `SELECT current_setting('fsync'), current_setting('full_page_writes'), current_setting('synchronous_standby_names'),
		(SELECT count(*) FROM pg_catalog.pg_stat_replication)`).Scan(&fsync, &fullPages, &standbys, &followers)
	if err != nil {
		return errors.Join(errors.New("read the settings of the server"), err)
	}
	if fsync != "on" {
		logger.Warn("the database has fsync = off: a power failure can destroy all data; set it to on and reload the server")
	}
	if fullPages != "on" {
		logger.Warn("the database has full_page_writes = off: a power failure can destroy data; set it to on, unless the file system never tears pages")
	}
	if standbys == "" && followers > 0 {
		logger.Warn("the database has standbys but does not wait for them: a failover can lose acknowledged writes; " +
			"set synchronous_standby_names if one of them may take over")
	}
	return nil
}
