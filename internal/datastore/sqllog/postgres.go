package sqllog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

const (
	// maxReadRows is how many entries one statement looks at.
	maxReadRows = 1000
	// pollInterval is how often Run wakes the caller without a notification.
	pollInterval = time.Second
	// notifyInterval is the minimum time between two notifications. Each makes every other server read the log, so the cost of many
	// writes would otherwise grow with the number of servers.
	notifyInterval = 5 * time.Millisecond
	// uniqueViolation is PostgreSQL's code for a second row with the same key.
	uniqueViolation = "23505"
	// protocolViolation is the code that PgBouncer uses for all its errors.
	protocolViolation = "08P01"
)

// now is the time of the database in milliseconds. Unlike the function now, it does not stand still during a statement.
const now = `(extract(epoch FROM clock_timestamp()) * 1000)::bigint`

// postgresLog implements Log in PostgreSQL. Each statement is a transaction of its own.
type postgresLog struct {
	logState
	schema  string
	channel string // of notifications
	db      *postgresDatabase
	clock   clock
	changed notify.Wakeup // the other servers do not know of the last change yet

	// Appends take the lock of the row head, which lasts until the commit. Another connection answers questions meanwhile. That for
	// the background has snapshots, truncation and notifications.
	appends, questions, reads, background, listener *postgresConn
}

func openPostgres(ctx context.Context, text string, logger *slog.Logger) (Log, error) {
	config, schema, err := parsePostgresURL(text)
	if err != nil {
		return nil, err
	}
	l := &postgresLog{logState: newLogState(withoutPassword(text)), schema: schema, changed: notify.NewWakeup()}
	report := func(err error) {
		if err != nil {
			logger.Warn("the database does not answer: requests wait until it does", "database", l.url, "error", err)
		} else {
			logger.Info("the database answers again", "database", l.url)
		}
	}
	l.db = &postgresDatabase{
		url: text, config: config, schema: schema, warnings: postgresWarnings{logger: logger},
		timeout: statementTimeout, report: report,
	}
	for _, c := range []**postgresConn{&l.appends, &l.questions, &l.reads, &l.background, &l.listener} {
		*c = l.db.newConn()
	}
	if err := l.open(ctx, logger); err != nil {
		return nil, fmt.Errorf("open the datastore %s: %w", l.url, errors.Join(l.db.explain(err), l.Close()))
	}
	return l, nil
}

func (l *postgresLog) open(ctx context.Context, logger *slog.Logger) error {
	// The first connection must succeed at once: the URL may be wrong.
	if err := l.appends.connect(ctx); err != nil {
		return err
	}
	if err := l.appends.do(ctx, 0, l.createTables); err != nil {
		return err
	}
	err := l.appends.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		var h head
		var at int64
		asked := time.Now()
		err := conn.QueryRow(ctx, "SELECT id, "+lastSQL+", "+now+" FROM head").Scan(&h.id, &h.last, &at)
		if err != nil {
			return err
		}
		l.clock.adjust(at, asked)
		l.id = uint64(h.id)
		l.known.saw(h.last)
		return nil
	})
	if err != nil {
		return err
	}
	l.channel = fmt.Sprintf("keelson_%x", l.id)
	err = l.appends.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		return l.addPrimaryKeys(ctx, conn, logger)
	})
	if err != nil {
		return err
	}
	return l.appends.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error { return warnOfSettings(ctx, conn, logger) })
}

// Objects implements Log.
func (l *postgresLog) Objects() blob.Store { return objects{tables: l, url: l.url} }

// Now implements Log.
func (l *postgresLog) Now() time.Time { return l.clock.now() }

// Close implements Log.
func (l *postgresLog) Close() error {
	for _, c := range []*postgresConn{l.appends, l.questions, l.reads, l.background, l.listener} {
		c.close()
	}
	return nil
}

// lastSQL is the last index of the log.
const lastSQL = `(SELECT coalesce(max(idx), 0) FROM log)`

// lockSQL makes all transactions that append take turns. The lock lasts until the commit, also while that waits for standbys. It
// leaves the row as it is: new versions of a row would pile up while any old transaction is open in the database.
const lockSQL = `SELECT FROM head FOR UPDATE`

// appendSQL calls the function that postgresAppend creates. Its statements begin after the lock was granted, so in READ COMMITTED they
// see everything that was appended before.
const appendSQL = `SELECT stored_idx, stored_term FROM append($1, $2, $3, $4, $5, $6, $7)`

// locked runs a short statement that changes the log, in the same round trip and transaction as lockSQL. It begins after the lock was granted, so in
// READ COMMITTED it sees everything that was appended before. The results count only if locked returns nil: an error can also come
// from the commit. Without a row, the error is pgx.ErrNoRows.
func locked(ctx context.Context, conn *pgx.Conn, sql string, args []any, results ...any) error {
	var batch pgx.Batch
	batch.Queue(lockSQL)
	batch.Queue(sql, args...).QueryRow(func(row pgx.Row) error { return row.Scan(results...) })
	return conn.SendBatch(ctx, &batch).Close()
}

// notifySQL wakes the other servers, in a transaction of its own that waits for no disk and no standby: a commit with a notification
// makes every other one on the server wait, in all databases.
//
// The payload is the ID of the writer, or resignedPayload.
const notifySQL = `SELECT set_config('synchronous_commit', 'off', true), pg_notify($1, $2) IS NULL`

// resignedPayload is the payload of the notification that the leader has resigned.
const resignedPayload = ""

// Append implements Log.
func (l *postgresLog) Append(ctx context.Context, b Batch) (Position, error) {
	if err := b.check(); err != nil {
		return Position{}, err
	}
	if b.Data == nil {
		b.Data = []byte{} // nil would be NULL
	}
	base := l.known.attempt(b.Sequence)
	p := Position{Writer: l.writerID, Sequence: b.Sequence}
	err := l.appends.do(ctx, len(b.Data), func(ctx context.Context, conn *pgx.Conn) error {
		var index, term int64
		args := []any{int64(l.id), base, int64(b.Term), int32(b.Type), int64(l.writerID), int64(b.Sequence), b.Data}
		err := conn.QueryRow(ctx, appendSQL, args...).Scan(&index, &term)
		duplicate := (*pgconn.PgError)(nil)
		if errors.Is(err, pgx.ErrNoRows) || errors.As(err, &duplicate) && duplicate.Code == uniqueViolation {
			index, term, err = l.find(ctx, conn, b, base)
		}
		p.Index, p.Term = uint64(index), uint64(term)
		return err
	})
	if err == nil || errors.Is(err, ErrTermChanged) {
		l.known.resolve(b.Sequence)
	}
	if err != nil {
		return Position{}, fmt.Errorf("append to %s: %w", l.url, err)
	}
	l.known.saw(int64(p.Index))
	l.changed.Wake()
	return p, nil
}

// find returns index and term of a batch that an earlier attempt has stored, or why the log did not accept it.
func (l *postgresLog) find(ctx context.Context, conn *pgx.Conn, b Batch, base int64) (index, term int64, err error) {
	const query = `SELECT id, first, ` + lastSQL + `, head.term, coalesce(idx, 0), coalesce(log.term, 0), ` + confirmed + `
FROM head LEFT JOIN log ON writer = $1 AND sequence = $2`
	var h head
	row := conn.QueryRow(ctx, query, int64(l.writerID), int64(b.Sequence))
	err = row.Scan(&h.id, &h.first, &h.last, &h.term, &index, &term, nil)
	if err != nil || index != 0 {
		return index, term, err
	}
	if err := h.refuses(l.id, b.Term, base); err != nil {
		return 0, 0, err
	}
	return 0, 0, errors.New("the tables head and log do not fit together: " +
		"keep a copy of the database, and restore it from a backup")
}

// readSQL returns the row of head, with the entry $1 and the following ones. The size of all data before an entry decides
// whether it is among them.
const readSQL = `
SELECT id, first, ` + lastSQL + `, head.term, e.*, CASE WHEN idx > $1 THEN ` + confirmed + ` END
FROM head LEFT JOIN (
	SELECT idx, term, type, writer, sequence, CASE WHEN idx > $1 THEN data END,
		sum(CASE WHEN idx > $1 THEN octet_length(data) + 1 END) OVER (ORDER BY idx) - octet_length(data) - 1 AS before
	FROM (SELECT * FROM log WHERE idx >= $1 ORDER BY idx LIMIT $3) l
) e ON idx = $1 OR before < $2
ORDER BY idx`

// Read implements Log.
func (l *postgresLog) Read(ctx context.Context, after Position, maxBytes int) ([]Entry, error) {
	var entries []Entry
	err := l.reads.do(ctx, maxBytes, func(ctx context.Context, conn *pgx.Conn) error {
		entries = nil
		rows, err := conn.Query(ctx, readSQL, int64(after.Index), int64(max(maxBytes, 1)), maxReadRows)
		if err != nil {
			return err
		}
		defer rows.Close()
		var h head
		var stored *Position
		for rows.Next() {
			var index, term, writer, sequence *int64 // NULL if there is no entry
			var kind *int32
			var data []byte
			if err := rows.Scan(&h.id, &h.first, &h.last, &h.term, &index, &term, &kind, &writer, &sequence, &data, nil, nil); err != nil {
				return err
			}
			if index == nil {
				continue
			}
			p := Position{Index: uint64(*index), Term: uint64(*term), Writer: uint64(*writer), Sequence: uint64(*sequence)}
			if p.Index == after.Index {
				stored = &p
				continue
			}
			entries = append(entries, Entry{Position: p, Type: raftpb.EntryType(*kind), Data: data})
		}
		if err := rows.Err(); err != nil {
			return err
		}
		return h.compare(l.id, after, stored)
	})
	if err != nil {
		return nil, fmt.Errorf("read the log in %s: %w", l.url, err)
	}
	if len(entries) > 0 {
		l.known.saw(int64(entries[len(entries)-1].Index))
	}
	return entries, nil
}

// Last implements Log.
func (l *postgresLog) Last(ctx context.Context) (Position, error) {
	var h head
	base := l.known.base() // an Append may raise it after the question
	err := l.questions.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		err := conn.QueryRow(ctx, "SELECT id, first, "+lastSQL+", term, "+confirmed+" FROM head").Scan(&h.id, &h.first, &h.last, &h.term, nil)
		if err != nil {
			return err
		}
		return h.reaches(l.id, base)
	})
	if err != nil {
		return Position{}, fmt.Errorf("read the last index in %s: %w", l.url, err)
	}
	l.known.saw(h.last)
	return Position{Index: uint64(h.last), Term: uint64(h.term)}, nil
}

// Bytes implements Log.
func (l *postgresLog) Bytes(ctx context.Context, after uint64) (n int64, err error) {
	err = l.background.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, "SELECT coalesce(sum(octet_length(data)), 0) FROM log WHERE idx > $1", int64(after)).Scan(&n)
	})
	if err != nil {
		return 0, fmt.Errorf("read the size of the log in %s: %w", l.url, err)
	}
	return n, nil
}

// Truncate implements Log.
func (l *postgresLog) Truncate(ctx context.Context, first uint64) error {
	removed := int64(1)
	for removed > 0 {
		const advance = "UPDATE head SET first = least(" + lastSQL + ", $1) WHERE first < least(" + lastSQL + ", $1)"
		_, err := l.exec(ctx, 0, advance, int64(first))
		if err == nil {
			const remove = "DELETE FROM log " +
				"WHERE idx < (SELECT least(first, (SELECT min(idx) FROM log) + $1) FROM head)"
			removed, err = l.exec(ctx, 0, remove, purgeRows)
		}
		if err != nil {
			return fmt.Errorf("truncate the log in %s: %w", l.url, err)
		}
	}
	return nil
}

// Run implements Log. It also tells the other servers what this one appends.
func (l *postgresLog) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return l.repeat(ctx, l.listenOnce) })
	group.Go(func() error { return l.repeat(ctx, l.notifyOnce) })
	return group.Wait()
}

// repeat calls f until the context ends.
func (l *postgresLog) repeat(ctx context.Context, f func(ctx context.Context) error) error {
	for ctx.Err() == nil {
		if err := f(ctx); err != nil && ctx.Err() == nil {
			return fmt.Errorf("exchange notifications through %s: %w", l.url, err)
		}
	}
	return nil
}

// notifyOnce waits for a change and notifies the other servers.
func (l *postgresLog) notifyOnce(ctx context.Context) error {
	select {
	case <-l.changed:
	case <-ctx.Done():
		return nil
	}
	if _, err := l.exec(ctx, 0, notifySQL, l.channel, fmt.Sprint(l.writerID)); err != nil {
		return err
	}
	ctxtime.Sleep(ctx, notifyInterval)
	return nil
}

// listenOnce wakes the caller, and then for each notification of another server, until there is none for pollInterval.
func (l *postgresLog) listenOnce(ctx context.Context) error {
	return l.listener.do(ctx, 0, func(attempt context.Context, conn *pgx.Conn) error {
		// This also detects a connection that has died without a sign.
		if _, err := conn.Exec(attempt, "LISTEN "+pgx.Identifier{l.channel}.Sanitize()); err != nil {
			return err
		}
		l.wakeup.Wake()
		l.resigned.Wake()
		own := fmt.Sprint(l.writerID)
		for {
			wait, cancel := context.WithTimeout(ctx, pollInterval)
			n, err := conn.WaitForNotification(wait)
			cancel()
			switch {
			case ctx.Err() != nil:
				return context.Cause(ctx)
			case pgconn.Timeout(err):
				return nil
			case err != nil:
				return err
			case n.Payload == resignedPayload:
				l.resigned.Wake()
			case n.Payload != own:
				l.wakeup.Wake()
			}
		}
	})
}
