package sqllog

import (
	"context"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// exec implements objectTables.
func (l *sqliteLog) exec(ctx context.Context, _ int, sql string, args ...any) (changed int64, err error) {
	err = l.writer.write(ctx, func() error {
		err := l.writer.query(sql, nil, args...)
		changed = l.writer.conn.Changes()
		return err
	})
	return changed, err
}

// createObject implements objectTables.
func (l *sqliteLog) createObject(ctx context.Context, id int64) error {
	_, err := l.exec(ctx, 0, "INSERT INTO object (id, size, created) VALUES (?, 0, ?)", id, time.Now().UnixMilli())
	return err
}

// writeChunk implements objectTables.
func (l *sqliteLog) writeChunk(ctx context.Context, id int64, number int, data []byte) error {
	const insert = "INSERT INTO object_chunk (object, number, data) " +
		"SELECT id, ?2, ?3 FROM object WHERE id = ?1 AND created > 0"
	return checkKept(l.exec(ctx, len(data), insert, id, int64(number), data))
}

// findObject implements objectTables.
func (l *sqliteLog) findObject(ctx context.Context, name string) (id, size int64, err error) {
	err = l.reader.do(ctx, func() error {
		return l.reader.query("SELECT id, size FROM object WHERE name = ?", into(&id, &size), name)
	})
	if err == nil && id == 0 {
		err = blob.ErrNotFound
	}
	return id, size, err
}

// readChunk implements objectTables.
func (l *sqliteLog) readChunk(ctx context.Context, id int64, number int) (data []byte, err error) {
	err = l.reader.do(ctx, func() error {
		return l.reader.query("SELECT data FROM object_chunk WHERE object = ? AND number = ?", func(s *sqlite3.Stmt) error {
			data = s.ColumnBlob(0, nil)
			return nil
		}, id, int64(number))
	})
	return data, err
}

// listObjects implements objectTables.
func (l *sqliteLog) listObjects(ctx context.Context, prefix, after string) (list []blob.Object, err error) {
	err = l.reader.do(ctx, func() error {
		return l.reader.query("SELECT name, size FROM object WHERE substr(name, 1, length(?1)) = ?1 AND name > ?2 ORDER BY name",
			func(s *sqlite3.Stmt) error {
				list = append(list, blob.Object{Name: s.ColumnText(0), Size: s.ColumnInt64(1)})
				return nil
			}, prefix, after)
	})
	return list, err
}

// purgeObjects implements objectTables.
func (l *sqliteLog) purgeObjects(ctx context.Context, age time.Duration) (more bool, err error) {
	before := time.Now().Add(-age).UnixMilli()
	err = l.reader.do(ctx, func() error {
		return l.reader.query("SELECT 1 FROM object WHERE name IS NULL AND created < ? LIMIT 1",
			func(*sqlite3.Stmt) error { more = true; return nil }, before)
	})
	if err != nil || !more {
		return false, err
	}
	err = l.writer.write(ctx, func() error {
		if err := l.writer.query("UPDATE object SET created = 0 WHERE name IS NULL AND created < ?", nil, before); err != nil {
			return err
		}
		err := l.writer.query(`DELETE FROM object_chunk WHERE rowid IN (
			SELECT object_chunk.rowid FROM object_chunk JOIN object ON id = object WHERE created = 0 LIMIT ?)`, nil, int64(purgeRows))
		if err != nil || l.writer.conn.Changes() > 0 {
			return err
		}
		return l.writer.query("DELETE FROM object WHERE created = 0", nil)
	})
	return true, err
}
