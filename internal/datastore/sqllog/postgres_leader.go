package sqllog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	renewSQL = `
UPDATE leader SET server = $1, renewed = ` + now + ` FROM head
WHERE leader.writer = $2 AND id = $3 AND $4 <= ` + lastSQL + ` RETURNING term, ` + now

	leaderSQL = `SELECT id, ` + lastSQL + `, term, server, writer, renewed, ` + now + ` FROM head, leader`

	// takeOverSQL begins a term, named after the present time, with an empty entry. It returns no row if the leader has renewed its
	// leadership, or has changed.
	// A time in the future was written before the clock was set back.
	takeOverSQL = `
WITH l AS (
	UPDATE leader SET server = $1, writer = $2, renewed = ` + now + `
	WHERE writer <> $2 AND (writer = 0 OR abs(` + now + ` - renewed) >= $3)
	RETURNING writer
), h AS (
	UPDATE head SET term = greatest(term + 1, ` + now + `) WHERE EXISTS (SELECT FROM l) RETURNING term
)
INSERT INTO log (idx, term, type, writer, sequence, data)
SELECT ` + lastSQL + ` + 1, term, 0, 0, term, '' FROM h RETURNING term`
)

// maxTakeOvers is how many times one campaign tries to take over. An attempt normally fails only because another server
// was faster, and the next one then finds that leader. The limit ends the loop if the database ignores the update.
const maxTakeOvers = 10

var errNoTakeOver = errors.New("no server leads, and the database ignores updates of the table leader: " +
	"remove triggers, rules and row security policies from it")

// Campaign implements Log.
func (l *postgresLog) Campaign(ctx context.Context, server uint64, timeout time.Duration) (Leadership, error) {
	r, err := l.campaign(ctx, server, timeout)
	if err != nil {
		return Leadership{}, fmt.Errorf("campaign in %s: %w", l.url, err)
	}
	return r, nil
}

func (l *postgresLog) campaign(ctx context.Context, server uint64, timeout time.Duration) (Leadership, error) {
	for range maxTakeOvers {
		r, err := l.leadership(ctx, server)
		if err != nil || r.Leads || r.Leader != 0 && r.Age.Abs() < timeout {
			return r, err
		}
		err = l.appends.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
			args := []any{int64(server), int64(l.writerID), timeout.Milliseconds()}
			return locked(ctx, conn, takeOverSQL, args, &r.Term)
		})
		if err == nil {
			l.changed.Wake()
			l.wakeup.Wake() // the caller has not read the empty entry yet
			return Leadership{Leader: server, Term: r.Term, Leads: true}, nil
		}
		if !errors.Is(err, pgx.ErrNoRows) {
			return Leadership{}, err
		}
	}
	return Leadership{}, errNoTakeOver
}

// leadership renews the leadership if this Log leads, and returns who leads. Renewing does not wait for appends.
func (l *postgresLog) leadership(ctx context.Context, server uint64) (r Leadership, err error) {
	base := l.known.base()
	err = l.questions.do(ctx, 0, func(ctx context.Context, conn *pgx.Conn) error {
		var term, at int64
		asked := time.Now()
		err := conn.QueryRow(ctx, renewSQL, int64(server), int64(l.writerID), int64(l.id), base).Scan(&term, &at)
		if err == nil {
			l.clock.adjust(at, asked)
			r = Leadership{Leader: server, Term: uint64(term), Leads: true}
			return nil
		}
		if !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		var h head
		var leader, writer, renewed int64
		asked = time.Now()
		if err := conn.QueryRow(ctx, leaderSQL).Scan(&h.id, &h.last, &h.term, &leader, &writer, &renewed, &at); err != nil {
			return err
		}
		l.clock.adjust(at, asked)
		r = Leadership{Leader: uint64(leader), Term: uint64(h.term), Age: time.Duration(at-renewed) * time.Millisecond}
		return h.reaches(l.id, base)
	})
	return r, err
}

// Resign implements Log.
func (l *postgresLog) Resign(ctx context.Context) error {
	_, err := l.exec(ctx, 0, "UPDATE leader SET server = 0, writer = 0 WHERE writer = $1", int64(l.writerID))
	if err == nil {
		_, err = l.exec(ctx, 0, notifySQL, l.channel, resignedPayload) // Run may have ended already, as this server stops
	}
	if err != nil {
		return fmt.Errorf("resign in %s: %w", l.url, err)
	}
	return nil
}
