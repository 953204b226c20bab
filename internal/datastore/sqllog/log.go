package sqllog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

var (
	// ErrTermChanged is returned (wrapped) by Append if the batch names a term that has ended. The batch is not stored and never
	// will be.
	ErrTermChanged = errors.New("there is a later term: another server leads")
	// ErrTruncated is returned (wrapped) if the log no longer has an entry that the caller needs. A server then restores its state
	// from a snapshot.
	ErrTruncated = errors.New("the log does not reach back so far")
	// ErrDiverged is returned (wrapped) if the database does not have the entries that this server has read or appended. The server
	// must drop its state, open the log again and restore a snapshot.
	ErrDiverged = errors.New("the database does not have the entries that this server has applied: it was restored from " +
		"a backup, or a standby took over that lacked the last commits")
	// ErrTooLarge is returned (wrapped) by Append for more than maxBatchBytes. The batch is not stored.
	ErrTooLarge = errors.New("the batch is too large for the database")
)

// maxBatchBytes is the size of the largest batch. Both databases accept values of almost 1 GB.
const maxBatchBytes = 512 << 20

// Position identifies an entry of the log.
type Position struct {
	Index uint64 // 1 for the first entry; without gaps
	Term  uint64
	// Writer and Sequence are those of the batch. The empty entry that begins a term has the writer 0 and the term as sequence.
	Writer, Sequence uint64
}

// Entry is a stored batch. Type and Data are those of an entry of raft's log.
type Entry struct {
	Position
	Type raftpb.EntryType
	Data []byte
}

// Batch is what Append stores as one entry.
type Batch struct {
	// Sequence identifies the batch among those of this Log. It must not be 0.
	Sequence uint64
	// Term is the only term in which the batch may be stored; 0 allows any.
	Term uint64
	Type raftpb.EntryType
	Data []byte
}

// check returns an error for a batch that no database accepts.
func (b Batch) check() error {
	if len(b.Data) > maxBatchBytes {
		return fmt.Errorf("%w (%d bytes, and at most %d are possible)", ErrTooLarge, len(b.Data), maxBatchBytes)
	}
	return nil
}

// Leadership says which server leads.
type Leadership struct {
	Leader uint64 // as passed to Campaign; 0 if there was no leader yet, or if the last one has resigned
	Term   uint64
	Leads  bool // this Log leads
	// Age is the time since the leader has renewed its leadership, by the database's clock. It is 0 if this Log leads.
	Age time.Duration
}

// Log is an ordered log in a database, with the leader's row and a store for snapshots beside it.
//
// Methods wait while the database is not available, until the context ends. They return other errors at once.
type Log interface {
	Timelines
	// ID identifies the log. It is chosen at random when the tables are created, and is never 0.
	ID() uint64
	// Writer identifies this Log among all that append. It is chosen at random by Open, and is never 0.
	Writer() uint64
	// Append stores a batch as the next entry. The entry is durable when Append returns, and has been confirmed by the standbys
	// that the database waits for. The caller may apply the entry without reading it, if it has applied all earlier ones.
	//
	// After an error other than ErrTermChanged and ErrTooLarge, the batch may be stored or may still be stored later. Another call with the same
	// batch stores it once in total, and returns its position.
	Append(ctx context.Context, b Batch) (Position, error)
	// Read returns the entries that follow the one that the caller has applied last, in order and without gaps: about maxBytes of
	// data, and at least one entry if there is any. It returns ErrDiverged if the database has another entry at that index. The
	// zero Position stands before the first entry. Without a term, only the index is compared; without writer and sequence, the
	// index and the term.
	Read(ctx context.Context, after Position, maxBytes int) ([]Entry, error)
	// Last returns index and term of the last entry, without writer and sequence. The answer is linearizable: it includes every
	// entry whose Append returned before the call of Last, through whichever server.
	Last(ctx context.Context) (Position, error)
	// Bytes returns the size of the data of the entries behind an index.
	Bytes(ctx context.Context, after uint64) (int64, error)
	// Campaign renews the leadership if this Log leads. Otherwise it takes over if the leader has not renewed for the timeout:
	// that begins a term with an empty entry. server is the ID that others see. The leader calls it several times in each timeout.
	// It may act as leader only for the timeout after it called Campaign, by its own clock.
	Campaign(ctx context.Context, server uint64, timeout time.Duration) (Leadership, error)
	// Resign gives up the leadership, if this Log leads, so that the next server that campaigns takes over at once.
	Resign(ctx context.Context) error
	// Now returns the time by the database's clock, as this Log knows it. It asks nothing.
	Now() time.Time
	// Wakeup returns a channel that has a value after other servers have appended entries, while Run runs. There may be values
	// without a reason.
	Wakeup() <-chan struct{}
	// Resigned returns a channel that has a value after another server has resigned, as Wakeup has one for its entries.
	Resigned() <-chan struct{}
	// Run detects what other servers append, until the context ends.
	Run(ctx context.Context) error
	// Truncate removes the entries before the index first. The last entry always stays.
	Truncate(ctx context.Context, first uint64) error
	// Objects returns the store for snapshots in the same database.
	Objects() blob.Store
	// OpenTables connects to the tables kv and history in the same database, and creates them if they do not exist. The caller must
	// close them before it closes the Log.
	OpenTables(ctx context.Context) (Tables, error)
	// String returns the URL of the database without secrets.
	String() string
	// Close closes the connections. No other method may be running.
	Close() error
}

// Options are the settings of a Log.
type Options struct {
	Logger *slog.Logger // nil discards
}

// sqliteScheme begins the URL of a file.
const sqliteScheme = "sqlite:"

// Open connects to the database at a URL and creates the tables if they do not exist:
//
//	postgres://USER@HOST:PORT/DATABASE    and all settings of pgx, such as sslmode and search_path
//	sqlite:FILE                           a file, which is created if it does not exist
func Open(ctx context.Context, text string, o Options) (Log, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if file, ok := strings.CutPrefix(text, sqliteScheme); ok {
		if file == "" || strings.HasPrefix(file, "//") {
			return nil, fmt.Errorf("%q does not name a file: write %s and its path, such as sqlite:/var/lib/keelson/log.db", text, sqliteScheme)
		}
		return openSQLite(ctx, file, "os")
	}
	switch scheme, _, ok := strings.Cut(text, "://"); {
	case scheme == "postgres", scheme == "postgresql":
		return openPostgres(ctx, text, o.Logger)
	case ok:
		return nil, fmt.Errorf("there is no datastore with the scheme %q: use postgres://… or sqlite:FILE", scheme)
	}
	return nil, errors.New("the datastore is not a URL such as postgres://USER@HOST/DATABASE or sqlite:FILE")
}

// logState is the part of a Log that does not depend on the database.
type logState struct {
	url              string // without secrets
	id, writerID     uint64
	known            known
	wakeup, resigned notify.Wakeup
}

func newLogState(url string) logState {
	return logState{url: url, writerID: newID(), wakeup: notify.NewWakeup(), resigned: notify.NewWakeup()}
}

// ID implements Log.
func (l *logState) ID() uint64 { return l.id }

// Writer implements Log.
func (l *logState) Writer() uint64 { return l.writerID }

// String implements Log.
func (l *logState) String() string { return l.url }

// Wakeup implements Log.
func (l *logState) Wakeup() <-chan struct{} { return l.wakeup }

// Resigned implements Log.
func (l *logState) Resigned() <-chan struct{} { return l.resigned }
