package sqllog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// Seal implements Timelines.
func (l *postgresLog) Seal(ctx context.Context) error {
	var h head
	err := l.appends.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		const seal = "UPDATE head SET id = -id, version = -version WHERE id = $1"
		if _, err := conn.Exec(ctx, seal, int64(Unsealed(l.id))); err != nil {
			return err
		}
		if err := conn.QueryRow(ctx, "SELECT id FROM head").Scan(&h.id); err != nil {
			return err
		}
		return h.checkSealed(l.id)
	})
	if err != nil {
		return fmt.Errorf("seal the log in %s: %w", l.url, err)
	}
	l.id = uint64(h.id)
	return nil
}

// BeginTimeline implements Timelines.
func (l *postgresLog) BeginTimeline(ctx context.Context, next, last uint64, fill func(blob.Store) error) error {
	return objects{tables: l, url: l.url}.replace(ctx, fill, func(staged []stagedObject) error {
		return l.appends.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
			return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
				return l.commitTimeline(ctx, tx, next, last, staged)
			})
		})
	})
}

func (l *postgresLog) commitTimeline(ctx context.Context, tx pgx.Tx, next, last uint64, staged []stagedObject) error {
	if _, err := tx.Exec(ctx, lockSQL); err != nil {
		return err
	}
	var h head
	if err := tx.QueryRow(ctx, "SELECT id, "+lastSQL+" FROM head").Scan(&h.id, &h.last); err != nil {
		return err
	}
	if h.id == int64(next) {
		return nil // an earlier attempt has succeeded
	}
	if err := h.checkEnd(l.id, last); err != nil {
		return err
	}
	var batch pgx.Batch
	batch.Queue("UPDATE head SET id = $1, version = -version, first = greatest($2::bigint, 1)",
		int64(next), int64(last))
	batch.Queue("UPDATE leader SET server = 0, writer = 0")
	batch.Queue("UPDATE object SET name = NULL, created = 0 WHERE name IS NOT NULL")
	for _, s := range staged {
		batch.Queue(nameSQL, s.name, s.size, s.id).Exec(func(tag pgconn.CommandTag) error {
			return checkKept(tag.RowsAffected(), nil)
		})
	}
	return tx.SendBatch(ctx, &batch).Close()
}

// instancePrefix is the prefix of the name of the empty object that RecordInstance stores.
const instancePrefix = "instance/"

const (
	// tableSQL returns the OID of the table head, which changes when a dump is restored, and whether a leader has
	// renewed its leadership since this PostgreSQL server became the primary.
	tableSQL = `SELECT 'head'::regclass::oid::text,
	renewed > extract(epoch FROM coalesce(pg_last_xact_replay_timestamp(), pg_postmaster_start_time())) * 1000 + 1
	FROM leader`
	// serverSQL returns the system identifier of the database cluster, and PostgreSQL's own timeline, which changes
	// with each promotion.
	serverSQL = `SELECT system_identifier::text, left(pg_walfile_name(pg_current_wal_lsn()), 8)
	FROM pg_control_system()`
)

// instance identifies one copy of the tables.
type instance struct {
	system, table, timeline string // system and timeline are empty if the server does not tell
	attended                bool   // a server has led since the last promotion
}

// lineage returns the part of the name that a promotion does not change.
func (i instance) lineage() string { return instancePrefix + i.system + "-" + i.table + "-" }

func (i instance) name() string { return i.lineage() + i.timeline }

// instances returns the present instance and the objects that RecordInstance has stored.
func (l *postgresLog) instances(ctx context.Context) (present instance, recorded []blob.Object, err error) {
	err = l.background.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		if err := conn.QueryRow(ctx, tableSQL).Scan(&present.table, &present.attended); err != nil {
			return err
		}
		err := conn.QueryRow(ctx, serverSQL).Scan(&present.system, &present.timeline)
		if refused := (*pgconn.PgError)(nil); errors.As(err, &refused) && !l.background.temporary(err) {
			return nil // hosted services restrict these functions
		}
		return err
	})
	if err != nil {
		return present, nil, fmt.Errorf("identify the database %s: %w", l.url, err)
	}
	recorded, err = l.Objects().List(ctx, instancePrefix, "")
	return present, recorded, err
}

// Replaced implements Timelines.
func (l *postgresLog) Replaced(ctx context.Context) (bool, error) {
	present, recorded, err := l.instances(ctx)
	return len(recorded) > 0 && !slices.ContainsFunc(recorded, func(o blob.Object) bool {
		return o.Name == present.name() || present.attended && strings.HasPrefix(o.Name, present.lineage())
	}), err
}

// RecordInstance implements Timelines.
func (l *postgresLog) RecordInstance(ctx context.Context) error {
	present, recorded, err := l.instances(ctx)
	if err != nil || len(recorded) == 1 && recorded[0].Name == present.name() {
		return err
	}
	store := l.Objects()
	err = store.Create(ctx, present.name(), func(io.Writer) error { return nil })
	if err != nil && !errors.Is(err, blob.ErrExists) {
		return err
	}
	for _, o := range recorded {
		if o.Name == present.name() {
			continue
		}
		if err := store.Remove(ctx, o.Name); err != nil {
			return err
		}
	}
	return nil
}
