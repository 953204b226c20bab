package sqllog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ncruces/go-sqlite3"
)

// sqliteKeyTables creates the tables of Tables.
const sqliteKeyTables = `
CREATE TABLE kv (
	key TEXT PRIMARY KEY,
	key_bytes BLOB,
	value TEXT,
	value_bytes BLOB,
	create_revision INTEGER NOT NULL,
	mod_revision INTEGER NOT NULL,
	version INTEGER NOT NULL,
	lease INTEGER,
	changed_at TEXT
);
CREATE TABLE history (
	revision INTEGER,
	number INTEGER,
	deleted INTEGER NOT NULL,
	key TEXT NOT NULL,
	key_bytes BLOB,
	value TEXT,
	value_bytes BLOB,
	create_revision INTEGER,
	version INTEGER,
	lease INTEGER,
	changed_at TEXT,
	PRIMARY KEY (revision, number)
);
CREATE TABLE kv_status (
	revision INTEGER,
	compacted INTEGER NOT NULL,
	log_id INTEGER NOT NULL,
	batch INTEGER NOT NULL
);
INSERT INTO kv_status VALUES (NULL, 0, 0, 0);`

// sqliteTimeFormat is one that SQLite's functions for times accept.
const sqliteTimeFormat = "2006-01-02 15:04:05.000"

// sqliteTableWriter implements Tables.
type sqliteTableWriter struct {
	log  *sqliteLog
	conn *sqliteConn
	text textColumns
}

// OpenTables implements Log.
func (l *sqliteLog) OpenTables(ctx context.Context) (Tables, error) {
	t := &sqliteTableWriter{log: l}
	var err error
	if t.conn, err = openSQLiteConn(ctx, l.file, l.fileSystem); err != nil {
		return nil, fmt.Errorf("open the datastore %s: %w", l.file, err)
	}
	// A commit need not wait for the disk, because the tables can be filled from the log again. Appends wait for the end of the transaction.
	err = t.conn.do(ctx, func() error { return t.conn.conn.Exec("PRAGMA synchronous = NORMAL") })
	if err == nil {
		err = t.conn.write(ctx, func() error {
			exist := false
			err := t.conn.query("SELECT 1 FROM sqlite_schema WHERE name = 'kv_status'", func(*sqlite3.Stmt) error { exist = true; return nil })
			if err != nil || exist {
				return err
			}
			return t.conn.conn.Exec(sqliteKeyTables)
		})
	}
	if err != nil {
		return nil, fmt.Errorf("create the tables kv and history in %s: %w", l.file, errors.Join(err, t.conn.close()))
	}
	return t, nil
}

// Status implements Tables.
func (t *sqliteTableWriter) Status(ctx context.Context) (s TablesStatus, err error) {
	err = t.conn.do(ctx, func() error {
		return t.conn.query("SELECT batch, CASE WHEN log_id = id THEN coalesce(revision, 0) ELSE 0 END, compacted FROM kv_status, head",
			into(&s.Batch, &s.Revision, &s.Compacted))
	})
	if err != nil {
		return s, fmt.Errorf("read the table kv_status in %s: %w", t.log.file, err)
	}
	return s, nil
}

// Keys implements Tables.
func (t *sqliteTableWriter) Keys(ctx context.Context, after []byte) (keys [][]byte, err error) {
	column, _ := t.text.key(after)
	err = t.conn.do(ctx, func() error {
		keys = nil
		const query = "SELECT coalesce(key_bytes, key) FROM kv WHERE key > ? ORDER BY key LIMIT ?"
		return t.conn.query(query, func(row *sqlite3.Stmt) error {
			keys = append(keys, row.ColumnBlob(0, nil))
			return nil
		}, column, int64(listedKeys))
	})
	if err != nil {
		return nil, fmt.Errorf("read the table kv in %s: %w", t.log.file, err)
	}
	return keys, nil
}

// Apply implements Tables.
func (t *sqliteTableWriter) Apply(ctx context.Context, at Position, next TablesStatus, changes []KeyChange) error {
	return t.store(ctx, at, next, changes, true)
}

// Load implements Tables.
func (t *sqliteTableWriter) Load(ctx context.Context, at Position, next TablesStatus, versions []KeyChange) error {
	return t.store(ctx, at, next, versions, false)
}

func (t *sqliteTableWriter) store(ctx context.Context, at Position, next TablesStatus, changes []KeyChange, history bool) error {
	last := newest(changes)
	return t.write(ctx, at, next, func() error {
		for i, c := range changes {
			if err := t.storeOne(c, last[i], history); err != nil {
				return err
			}
		}
		return nil
	})
}

// storeOne writes a change. newest says whether it is the last one of its key in this transaction.
func (t *sqliteTableWriter) storeOne(c KeyChange, newest, history bool) error {
	orNull := func(n int64) any {
		if n == 0 {
			return nil
		}
		return n
	}
	key, rawKey := t.text.key(c.Key)
	var value, rawValue, keyBytes, deleted, changed any = nil, nil, nil, int64(0), nil
	if rawKey != nil {
		keyBytes = rawKey
	}
	if c.Deleted {
		deleted = int64(1)
	} else if text, raw := t.text.value(c.Value); text != nil {
		value = *text
	} else {
		rawValue = raw
	}
	if c.Time != 0 {
		changed = time.UnixMilli(c.Time).UTC().Format(sqliteTimeFormat)
	}
	if history {
		err := t.conn.query("INSERT INTO history VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", nil, c.Revision, int64(c.Number), deleted, key, keyBytes,
			value, rawValue, orNull(c.CreateRevision), orNull(c.Version), orNull(c.Lease), changed)
		if err != nil {
			return err
		}
	}
	switch {
	case !newest:
		return nil
	case c.Deleted:
		return t.conn.query("DELETE FROM kv WHERE key = ?", nil, key)
	}
	return t.conn.query("INSERT OR REPLACE INTO kv VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", nil, key, keyBytes, value, rawValue,
		c.CreateRevision, c.Revision, c.Version, orNull(c.Lease), changed)
}

// Remove implements Tables.
func (t *sqliteTableWriter) Remove(ctx context.Context, at Position, next TablesStatus) (more bool, err error) {
	err = t.write(ctx, at, next, func() error {
		err := t.conn.query("DELETE FROM history WHERE revision <= (SELECT min(min(revision) + ?, ?) FROM history)", nil,
			int64(removedRevisions), next.removedUpTo())
		more = t.conn.conn.Changes() > 0
		if err != nil || next.Revision != 0 {
			return err
		}
		err = t.conn.query("DELETE FROM kv WHERE rowid IN (SELECT rowid FROM kv LIMIT ?)", nil, int64(removedKeys))
		more = more || t.conn.conn.Changes() > 0
		return err
	})
	return more, err
}

// write updates the status and calls f, in one transaction.
func (t *sqliteTableWriter) write(ctx context.Context, at Position, next TablesStatus, f func() error) error {
	err := t.conn.write(ctx, func() error {
		err := t.conn.query(`UPDATE kv_status SET revision = nullif(?2, 0), compacted = ?3, log_id = (SELECT id FROM head), batch = batch + 1
			WHERE batch = ?1 AND EXISTS (SELECT 1 FROM log WHERE idx = ?4 AND term = ?5 AND (?7 = 0 OR writer = ?6 AND sequence = ?7))`,
			nil, next.Batch, next.Revision, next.Compacted, int64(at.Index), int64(at.Term), int64(at.Writer), int64(at.Sequence))
		if err != nil {
			return err
		}
		if t.conn.conn.Changes() == 0 {
			return ErrTablesChanged
		}
		return f()
	})
	if err != nil {
		return fmt.Errorf("write to the tables kv and history in %s: %w", t.log.file, err)
	}
	return nil
}

// Close implements Tables.
func (t *sqliteTableWriter) Close() error { return t.conn.close() }
