package sqllog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ncruces/go-sqlite3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

const (
	// sqlitePollInterval is how often Run looks for entries of other processes.
	sqlitePollInterval = 20 * time.Millisecond
)

// sqliteTables creates the tables, which docs/internals/formats.md describes.
const sqliteTables = `
CREATE TABLE head (
	version INTEGER NOT NULL,
	id INTEGER NOT NULL,
	first INTEGER NOT NULL,
	term INTEGER NOT NULL
);
CREATE TABLE leader (
	server INTEGER NOT NULL,
	writer INTEGER NOT NULL,
	renewed INTEGER NOT NULL
);
INSERT INTO leader VALUES (0, 0, 0);
CREATE TABLE log (
	idx INTEGER PRIMARY KEY,
	term INTEGER NOT NULL,
	type INTEGER NOT NULL,
	writer INTEGER NOT NULL,
	sequence INTEGER NOT NULL,
	data BLOB NOT NULL,
	UNIQUE (writer, sequence)
);
CREATE TABLE object (
	id INTEGER PRIMARY KEY,
	name TEXT UNIQUE,
	size INTEGER NOT NULL,
	created INTEGER NOT NULL
);
CREATE TABLE object_chunk (
	object INTEGER NOT NULL,
	number INTEGER NOT NULL,
	data BLOB NOT NULL,
	PRIMARY KEY (object, number)
);`

// sqliteLog implements Log in a file. All processes that use the file run on one machine, whose clock is the database's.
type sqliteLog struct {
	logState
	file           string
	fileSystem     string // as for openSQLiteConn
	reader, writer *sqliteConn
}

func openSQLite(ctx context.Context, file, fileSystem string) (Log, error) {
	l := &sqliteLog{logState: newLogState(sqliteScheme + file), file: file, fileSystem: fileSystem}
	if err := l.open(ctx); err != nil {
		return nil, fmt.Errorf("open the datastore %s: %w", file, errors.Join(err, l.Close()))
	}
	return l, nil
}

func (l *sqliteLog) open(ctx context.Context) (err error) {
	if err := os.MkdirAll(filepath.Dir(l.file), 0o700); err != nil {
		return err
	}
	if l.writer, err = openSQLiteConn(ctx, l.file, l.fileSystem); err != nil {
		return err
	}
	if err := l.writer.write(ctx, l.createTables); err != nil {
		return err
	}
	if l.reader, err = openSQLiteConn(ctx, l.file, l.fileSystem); err != nil {
		return err
	}
	return l.reader.read(ctx, func() error {
		h, err := l.reader.head()
		l.id = uint64(h.id)
		l.known.saw(h.last)
		return err
	})
}

// createTables creates the tables if the file has none.
func (l *sqliteLog) createTables() error {
	var exist, version int64
	if err := l.writer.query("SELECT 1 FROM sqlite_schema WHERE name = 'head'", into(&exist)); err != nil {
		return err
	}
	if exist == 0 {
		if err := l.writer.conn.Exec(sqliteTables); err != nil {
			return fmt.Errorf("create the tables: %w", err)
		}
		return l.writer.query("INSERT INTO head VALUES (?, ?, 1, 0)", nil, tablesVersion, int64(newID()))
	}
	if err := l.writer.query("SELECT version FROM head", into(&version)); err != nil {
		return err
	}
	return checkVersion(version)
}

// head reads the row of the table head.
func (c *sqliteConn) head() (h head, err error) {
	err = c.query("SELECT id, first, (SELECT coalesce(max(idx), 0) FROM log), term FROM head",
		into(&h.id, &h.first, &h.last, &h.term))
	if err == nil && h.id == 0 {
		err = errors.New("the table head is empty: keep a copy of the file, and restore it from a backup")
	}
	return h, err
}

// Objects implements Log.
func (l *sqliteLog) Objects() blob.Store { return objects{tables: l, url: l.String()} }

// Now implements Log. The file is used by one machine only.
func (l *sqliteLog) Now() time.Time { return time.Now().Round(0) }

// Close implements Log.
func (l *sqliteLog) Close() error {
	var err error
	for _, c := range []*sqliteConn{l.reader, l.writer} {
		if c != nil {
			err = errors.Join(err, c.close())
		}
	}
	return err
}

// Append implements Log.
func (l *sqliteLog) Append(ctx context.Context, b Batch) (Position, error) {
	if err := b.check(); err != nil {
		return Position{}, err
	}
	base := l.known.attempt(b.Sequence)
	p := Position{Writer: l.writerID, Sequence: b.Sequence}
	err := l.writer.write(ctx, func() error {
		h, err := l.writer.head()
		if err != nil {
			return err
		}
		err = l.writer.query("SELECT idx, term FROM log WHERE writer = ? AND sequence = ?", func(s *sqlite3.Stmt) error {
			p.Index, p.Term = uint64(s.ColumnInt64(0)), uint64(s.ColumnInt64(1))
			return nil
		}, int64(l.writerID), int64(b.Sequence))
		if err != nil || p.Index != 0 {
			return err
		}
		if err := h.refuses(l.id, b.Term, base); err != nil {
			return err
		}
		p.Index, p.Term = uint64(h.last)+1, uint64(h.term)
		return l.writer.insert(Entry{Position: p, Type: b.Type, Data: b.Data})
	})
	if err == nil || errors.Is(err, ErrTermChanged) {
		l.known.resolve(b.Sequence)
	}
	if err != nil {
		return Position{}, fmt.Errorf("append to %s: %w", l.file, err)
	}
	l.known.saw(int64(p.Index))
	return p, nil
}

// insert stores the next entry of the log.
func (c *sqliteConn) insert(e Entry) error {
	return c.query("INSERT INTO log (idx, term, type, writer, sequence, data) VALUES (?, ?, ?, ?, ?, ?)", nil,
		int64(e.Index), int64(e.Term), int64(e.Type), int64(e.Writer), int64(e.Sequence), e.Data)
}

// beginTerm stores the empty entry with which a term begins.
func (c *sqliteConn) beginTerm(index, term uint64) error {
	if err := c.query("UPDATE head SET term = ?", nil, int64(term)); err != nil {
		return err
	}
	return c.insert(Entry{Position: Position{Index: index, Term: term, Sequence: term}})
}

// Read implements Log.
func (l *sqliteLog) Read(ctx context.Context, after Position, maxBytes int) ([]Entry, error) {
	var entries []Entry
	err := l.reader.read(ctx, func() error {
		h, err := l.reader.head()
		if err != nil {
			return err
		}
		stored, err := l.reader.entries(after.Index, after.Index, 0)
		if err != nil {
			return err
		}
		var at *Position
		if len(stored) > 0 {
			at = &stored[0].Position
		}
		if err := h.compare(l.id, after, at); err != nil {
			return err
		}
		entries, err = l.reader.entries(after.Index+1, uint64(h.last), maxBytes)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the log in %s: %w", l.file, err)
	}
	if len(entries) > 0 {
		l.known.saw(int64(entries[len(entries)-1].Index))
	}
	return entries, nil
}

var errEnough = errors.New("there are enough entries")

// entries returns the entries from one index to another, about maxBytes of data.
func (c *sqliteConn) entries(from, to uint64, maxBytes int) ([]Entry, error) {
	var entries []Entry
	size := 0
	err := c.query("SELECT idx, term, type, writer, sequence, data FROM log WHERE idx BETWEEN ? AND ? ORDER BY idx", func(s *sqlite3.Stmt) error {
		e := Entry{
			Position: Position{
				Index: uint64(s.ColumnInt64(0)), Term: uint64(s.ColumnInt64(1)),
				Writer: uint64(s.ColumnInt64(3)), Sequence: uint64(s.ColumnInt64(4)),
			},
			Type: raftpb.EntryType(s.ColumnInt(2)),
			Data: s.ColumnBlob(5, nil),
		}
		entries = append(entries, e)
		if size += len(e.Data) + 1; size >= maxBytes {
			return errEnough
		}
		return nil
	}, int64(from), int64(to))
	if errors.Is(err, errEnough) {
		err = nil
	}
	return entries, err
}

// Last implements Log.
func (l *sqliteLog) Last(ctx context.Context) (Position, error) {
	var h head
	base := l.known.base() // an Append may raise it after the question
	err := l.reader.do(ctx, func() (err error) { h, err = l.reader.head(); return err })
	if err == nil {
		err = h.reaches(l.id, base)
	}
	if err != nil {
		return Position{}, fmt.Errorf("read the last index in %s: %w", l.file, err)
	}
	l.known.saw(h.last)
	return Position{Index: uint64(h.last), Term: uint64(h.term)}, nil
}

// Bytes implements Log.
func (l *sqliteLog) Bytes(ctx context.Context, after uint64) (n int64, err error) {
	err = l.reader.do(ctx, func() error {
		return l.reader.query("SELECT coalesce(sum(length(data)), 0) FROM log WHERE idx > ?", into(&n), int64(after))
	})
	if err != nil {
		return 0, fmt.Errorf("read the size of the log in %s: %w", l.file, err)
	}
	return n, nil
}

// Campaign implements Log.
func (l *sqliteLog) Campaign(ctx context.Context, server uint64, timeout time.Duration) (Leadership, error) {
	var r Leadership
	base := l.known.base()
	err := l.writer.write(ctx, func() error {
		h, err := l.writer.head()
		if err != nil {
			return err
		}
		if err := h.reaches(l.id, base); err != nil {
			return err
		}
		var leader, writer, renewed int64
		err = l.writer.query("SELECT server, writer, renewed FROM leader", into(&leader, &writer, &renewed))
		if err != nil {
			return err
		}
		now := time.Now().UnixMilli()
		r.Leader, r.Term = uint64(leader), uint64(h.term)
		r.Age = time.Duration(now-renewed) * time.Millisecond
		if writer != int64(l.writerID) {
			// A time in the future was written before the clock was set back.
			if writer != 0 && r.Age.Abs() < timeout {
				return nil
			}
			r.Term = max(r.Term+1, uint64(now))
			if err := l.writer.beginTerm(uint64(h.last)+1, r.Term); err != nil {
				return err
			}
		}
		r.Leader, r.Leads, r.Age = server, true, 0
		return l.writer.query("UPDATE leader SET server = ?, writer = ?, renewed = ?", nil, int64(server), int64(l.writerID), now)
	})
	if err != nil {
		return Leadership{}, fmt.Errorf("campaign in %s: %w", l.file, err)
	}
	return r, nil
}

// Resign implements Log.
func (l *sqliteLog) Resign(ctx context.Context) error {
	_, err := l.exec(ctx, 0, "UPDATE leader SET server = 0, writer = 0 WHERE writer = ?", int64(l.writerID))
	if err != nil {
		return fmt.Errorf("resign in %s: %w", l.file, err)
	}
	return nil
}

// Truncate implements Log.
func (l *sqliteLog) Truncate(ctx context.Context, first uint64) error {
	for {
		removed := int64(0)
		err := l.writer.write(ctx, func() error {
			if err := l.writer.query("UPDATE head SET first = max(first, min((SELECT max(idx) FROM log), ?))", nil, int64(first)); err != nil {
				return err
			}
			err := l.writer.query("DELETE FROM log WHERE idx IN (SELECT idx FROM log WHERE idx < (SELECT first FROM head) ORDER BY idx LIMIT ?)",
				nil, int64(purgeRows))
			removed = l.writer.conn.Changes()
			return err
		})
		if err != nil {
			return fmt.Errorf("truncate the log in %s: %w", l.file, err)
		}
		if removed == 0 {
			return nil
		}
	}
}

// Run implements Log.
func (l *sqliteLog) Run(ctx context.Context) error {
	last := int64(0)
	for range ctxtime.Rounds(ctx, sqlitePollInterval) {
		version, leader := int64(0), int64(0) // the version changes with each commit of another connection
		err := l.writer.do(ctx, func() error {
			err := l.writer.query("PRAGMA data_version", into(&version))
			if err != nil || version == last {
				return err
			}
			return l.writer.query("SELECT server FROM leader", into(&leader))
		})
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("poll %s: %w", l.file, err)
		}
		if version != last {
			last = version
			l.wakeup.Wake()
			if leader == 0 {
				l.resigned.Wake()
			}
		}
	}
	return nil
}
