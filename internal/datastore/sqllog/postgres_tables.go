package sqllog

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// postgresKeyTables creates the tables of Tables. The order of the bytes lets an index find the keys with a prefix.
const postgresKeyTables = `
CREATE TABLE kv (
	key text COLLATE "C" PRIMARY KEY,
	key_bytes bytea,
	value text,
	value_bytes bytea,
	create_revision bigint NOT NULL,
	mod_revision bigint NOT NULL,
	version bigint NOT NULL,
	lease bigint,
	changed_at timestamptz
);
CREATE TABLE history (
	revision bigint,
	number integer,
	deleted boolean NOT NULL,
	key text COLLATE "C" NOT NULL,
	key_bytes bytea,
	value text,
	value_bytes bytea,
	create_revision bigint,
	version bigint,
	lease bigint,
	changed_at timestamptz,
	PRIMARY KEY (revision, number)
);
CREATE TABLE kv_status (
	revision bigint,
	compacted bigint NOT NULL,
	log_id bigint PRIMARY KEY,
	batch bigint NOT NULL
);
INSERT INTO kv_status VALUES (NULL, 0, 0, 0);`

// compressValuesLZ4 is what compressLZ4 is for the table log.
const compressValuesLZ4 = `
ALTER TABLE kv ALTER COLUMN value SET COMPRESSION lz4, ALTER COLUMN value_bytes SET COMPRESSION lz4;
ALTER TABLE history ALTER COLUMN value SET COMPRESSION lz4, ALTER COLUMN value_bytes SET COMPRESSION lz4;`

// statusRowSQL updates the row of kv_status, and returns it only if the tables and the log are as the caller believes. Another
// transaction that writes to the tables waits for this row. Nothing here locks the row of head.
const statusRowSQL = `
UPDATE kv_status SET revision = nullif($2::bigint, 0), compacted = $3, log_id = head.id, batch = batch + 1
FROM head
WHERE batch = $1 AND EXISTS (
	SELECT FROM log WHERE idx = $4 AND term = $5 AND ($7::bigint = 0 OR writer = $6 AND sequence = $7))
RETURNING batch`

// storeSQL writes changes in one statement, which is a transaction. $8 says whether they belong into history.
const storeSQL = `
WITH s AS (` + statusRowSQL + `
), c AS (
	SELECT c.* FROM s, unnest($9::bigint[], $10::integer[], $11::boolean[], $12::boolean[], $13::text[], $14::bytea[], $15::text[], $16::bytea[],
		$17::bigint[], $18::bigint[], $19::bigint[], $20::bigint[])
	AS c (revision, number, deleted, newest, key, key_bytes, value, value_bytes, create_revision, version, lease, time)
), h AS (
	INSERT INTO history (revision, number, deleted, key, key_bytes, value, value_bytes, create_revision, version, lease, changed_at)
	SELECT revision, number, deleted, key, key_bytes, value, value_bytes, nullif(create_revision, 0), nullif(version, 0), nullif(lease, 0),
		to_timestamp(nullif(time, 0) / 1000.0)
	FROM c WHERE $8::boolean
), d AS (
	DELETE FROM kv USING c WHERE kv.key = c.key AND newest AND deleted
), k AS (
	INSERT INTO kv (key, key_bytes, value, value_bytes, create_revision, mod_revision, version, lease, changed_at)
	SELECT key, key_bytes, value, value_bytes, create_revision, revision, version, nullif(lease, 0), to_timestamp(nullif(time, 0) / 1000.0)
	FROM c WHERE newest AND NOT deleted
	ON CONFLICT (key) DO UPDATE SET value = excluded.value, value_bytes = excluded.value_bytes, create_revision = excluded.create_revision,
		mod_revision = excluded.mod_revision, version = excluded.version, lease = excluded.lease, changed_at = excluded.changed_at
)
SELECT count(*) FROM s`

// removeSQL removes history up to the revision $8, and keys if $9 is not 0, some rows of each.
const removeSQL = `
WITH s AS (` + statusRowSQL + `
), h AS (
	DELETE FROM history WHERE EXISTS (SELECT FROM s) AND revision <= (SELECT least(min(revision) + $10, $8) FROM history)
	RETURNING revision
), k AS (
	DELETE FROM kv WHERE key IN (SELECT key FROM kv, s LIMIT $9) RETURNING mod_revision
)
SELECT (SELECT count(*) FROM s), (SELECT count(*) FROM h) + (SELECT count(*) FROM k)`

// postgresTableWriter implements Tables.
type postgresTableWriter struct {
	log  *postgresLog
	conn *postgresConn
	text textColumns
}

// OpenTables implements Log.
func (l *postgresLog) OpenTables(ctx context.Context) (Tables, error) {
	t := &postgresTableWriter{log: l, conn: l.db.newConn()}
	if err := t.conn.do(ctx, 0, t.create); err != nil {
		t.conn.close()
		return nil, fmt.Errorf("create the tables kv and history in %s: %w", l.url, l.db.explain(err))
	}
	return t, nil
}

func (t *postgresTableWriter) create(ctx context.Context, conn *pgx.Conn) error {
	encoding := ""
	if err := conn.QueryRow(ctx, "SHOW server_encoding").Scan(&encoding); err != nil {
		return err
	}
	t.text.onlyASCII = encoding != "UTF8" && encoding != "SQL_ASCII"
	return t.log.createOnce(ctx, conn, "kv_status", func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, postgresKeyTables); err != nil {
			return err
		}
		yes, err := exists(ctx, tx, hasLZ4)
		if err == nil && yes {
			_, err = tx.Exec(ctx, compressValuesLZ4)
		}
		return err
	})
}

// Status implements Tables.
func (t *postgresTableWriter) Status(ctx context.Context) (s TablesStatus, err error) {
	err = t.conn.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, "SELECT batch, CASE WHEN log_id = id THEN coalesce(revision, 0) ELSE 0 END, compacted FROM kv_status, head").
			Scan(&s.Batch, &s.Revision, &s.Compacted)
	})
	if err != nil {
		return s, fmt.Errorf("read the table kv_status in %s: %w", t.log.url, err)
	}
	return s, nil
}

// Keys implements Tables.
func (t *postgresTableWriter) Keys(ctx context.Context, after []byte) (keys [][]byte, err error) {
	column, _ := t.text.key(after)
	err = t.conn.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, "SELECT key, key_bytes FROM kv WHERE key > $1 ORDER BY key LIMIT $2",
			column, listedKeys)
		if err != nil {
			return err
		}
		keys, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (key []byte, err error) {
			var text string
			err = row.Scan(&text, &key)
			if key == nil {
				key = []byte(text)
			}
			return key, err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the table kv in %s: %w", t.log.url, err)
	}
	return keys, nil
}

func statusArgs(at Position, next TablesStatus) []any {
	return []any{next.Batch, next.Revision, next.Compacted, int64(at.Index), int64(at.Term), int64(at.Writer), int64(at.Sequence)}
}

// Apply implements Tables.
func (t *postgresTableWriter) Apply(ctx context.Context, at Position, next TablesStatus, changes []KeyChange) error {
	return t.store(ctx, at, next, changes, true)
}

// Load implements Tables.
func (t *postgresTableWriter) Load(ctx context.Context, at Position, next TablesStatus, versions []KeyChange) error {
	return t.store(ctx, at, next, versions, false)
}

func (t *postgresTableWriter) store(ctx context.Context, at Position, next TablesStatus, changes []KeyChange, history bool) error {
	n, size := len(changes), 0
	keys, rawKeys, values, rawValues := make([]string, n), make([][]byte, n), make([]*string, n), make([][]byte, n)
	deleted, numbers := make([]bool, n), make([]int32, n)
	revisions, created, versions, leases, times := make([]int64, n), make([]int64, n), make([]int64, n), make([]int64, n), make([]int64, n)
	for i, c := range changes {
		keys[i], rawKeys[i] = t.text.key(c.Key)
		if deleted[i] = c.Deleted; !c.Deleted {
			values[i], rawValues[i] = t.text.value(c.Value)
		}
		revisions[i], numbers[i], created[i], versions[i], leases[i], times[i] = c.Revision, c.Number, c.CreateRevision, c.Version, c.Lease, c.Time
		size += len(c.Key) + len(c.Value)
	}
	args := append(statusArgs(at, next), history, revisions, numbers, deleted, newest(changes), keys, rawKeys, values, rawValues,
		created, versions, leases, times)
	return t.write(ctx, size, storeSQL, args)
}

// Remove implements Tables.
func (t *postgresTableWriter) Remove(ctx context.Context, at Position, next TablesStatus) (more bool, err error) {
	keys, removed := 0, 0
	if next.Revision == 0 {
		keys = removedKeys
	}
	err = t.write(ctx, 0, removeSQL, append(statusArgs(at, next), next.removedUpTo(), keys, removedRevisions), &removed)
	return removed > 0, err
}

// write runs a statement whose first result is 0 if it has done nothing.
func (t *postgresTableWriter) write(ctx context.Context, bytes int, sql string, args []any, results ...any) error {
	err := t.conn.do(ctx, bytes, func(ctx context.Context, conn *pgx.Conn) error {
		done := 0
		err := conn.QueryRow(ctx, sql, args...).Scan(append([]any{&done}, results...)...)
		if err == nil && done == 0 {
			err = ErrTablesChanged
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("write to the tables kv and history in %s: %w", t.log.url, err)
	}
	return nil
}

// Close implements Tables.
func (t *postgresTableWriter) Close() error { return t.conn.close() }
