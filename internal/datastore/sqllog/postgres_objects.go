package sqllog

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// exec runs a statement in the background, and returns how many rows it has changed.
func (l *postgresLog) exec(ctx context.Context, bytes int, sql string, args ...any) (changed int64, err error) {
	err = l.background.do(ctx, bytes, func(ctx context.Context, conn *pgx.Conn) error {
		tag, err := conn.Exec(ctx, sql, args...)
		changed = tag.RowsAffected()
		return err
	})
	return changed, err
}

// createObject implements objectTables.
func (l *postgresLog) createObject(ctx context.Context, id int64) error {
	_, err := l.exec(ctx, 0, "INSERT INTO object (id, size, created) VALUES ($1, 0, "+now+") ON CONFLICT DO NOTHING", id)
	return err
}

// writeChunk implements objectTables.
func (l *postgresLog) writeChunk(ctx context.Context, id int64, number int, data []byte) error {
	// A statement that removes the object waits for this lock.
	return checkKept(l.exec(ctx, len(data), `INSERT INTO object_chunk (object, number, data)
		SELECT id, $2::bigint, $3::bytea FROM object WHERE id = $1 AND created > 0 FOR SHARE
		ON CONFLICT (object, number) DO UPDATE SET data = excluded.data`, id, number, data))
}

// findObject implements objectTables.
func (l *postgresLog) findObject(ctx context.Context, name string) (id, size int64, err error) {
	err = l.background.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, "SELECT id, size FROM object WHERE name = $1", name).Scan(&id, &size)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		err = blob.ErrNotFound
	}
	return id, size, err
}

// readChunk implements objectTables.
func (l *postgresLog) readChunk(ctx context.Context, id int64, number int) (data []byte, err error) {
	err = l.background.do(ctx, chunkBytes, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, "SELECT data FROM object_chunk WHERE object = $1 AND number = $2", id, number).Scan(&data)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		err = nil
	}
	return data, err
}

// listObjects implements objectTables.
func (l *postgresLog) listObjects(ctx context.Context, prefix, after string) (list []blob.Object, err error) {
	err = l.background.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, "SELECT name, size FROM object WHERE starts_with(name, $1) AND name > $2 ORDER BY name", prefix, after)
		if err == nil {
			list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[blob.Object])
		}
		return err
	})
	return list, err
}

// purgeObjects implements objectTables.
func (l *postgresLog) purgeObjects(ctx context.Context, age time.Duration) (more bool, err error) {
	_, err = l.exec(ctx, 0, "UPDATE object SET created = 0 WHERE name IS NULL AND created > 0 AND created < "+now+" - $1", age.Milliseconds())
	if err != nil {
		return false, err
	}
	chunks, err := l.exec(ctx, 0, `DELETE FROM object_chunk WHERE (object, number) IN (
		SELECT object, number FROM object_chunk JOIN object ON id = object WHERE created = 0 LIMIT $1)`, purgeRows)
	if err != nil || chunks > 0 {
		return true, err
	}
	_, err = l.exec(ctx, 0, "DELETE FROM object WHERE created = 0 AND NOT EXISTS (SELECT FROM object_chunk WHERE object = id)")
	return false, err
}
