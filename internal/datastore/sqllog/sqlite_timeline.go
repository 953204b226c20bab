package sqllog

import (
	"context"
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// Seal implements Timelines.
func (l *sqliteLog) Seal(ctx context.Context) error {
	var h head
	err := l.writer.write(ctx, func() (err error) {
		const seal = "UPDATE head SET id = -id, version = -version WHERE id = ?"
		if err := l.writer.query(seal, nil, int64(Unsealed(l.id))); err != nil {
			return err
		}
		if h, err = l.writer.head(); err != nil {
			return err
		}
		return h.checkSealed(l.id)
	})
	if err != nil {
		return fmt.Errorf("seal the log in %s: %w", l.file, err)
	}
	l.id = uint64(h.id)
	return nil
}

// BeginTimeline implements Timelines.
func (l *sqliteLog) BeginTimeline(ctx context.Context, next, last uint64, fill func(blob.Store) error) error {
	return objects{tables: l, url: l.String()}.replace(ctx, fill, func(staged []stagedObject) error {
		return l.writer.write(ctx, func() error {
			h, err := l.writer.head()
			if err != nil {
				return err
			}
			if err := h.checkEnd(l.id, last); err != nil {
				return err
			}
			err = errors.Join(
				l.writer.query("UPDATE head SET id = ?, version = -version, first = max(?, 1)",
					nil, int64(next), int64(last)),
				l.writer.query("UPDATE leader SET server = 0, writer = 0", nil),
				l.writer.query("UPDATE object SET name = NULL, created = 0 WHERE name IS NOT NULL", nil))
			for i := 0; i < len(staged) && err == nil; i++ {
				s := staged[i]
				err = l.writer.query(nameSQL, nil, s.name, s.size, s.id)
				err = checkKept(l.writer.conn.Changes(), err)
			}
			return err
		})
	})
}

// Replaced implements Timelines.
func (l *sqliteLog) Replaced(context.Context) (bool, error) { return false, nil }

// RecordInstance implements Timelines.
func (l *sqliteLog) RecordInstance(context.Context) error { return nil }
