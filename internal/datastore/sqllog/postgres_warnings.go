package sqllog

import (
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// syncRepFile is the PostgreSQL source file that warns when a wait for the standbys is cancelled. It is the only
	// way to recognize that warning, which has no code of its own and whose text is localized.
	syncRepFile = "syncrep.c"
	// cancelledKey is the key in the custom data of a connection that records such a warning.
	cancelledKey = "keelson: wait cancelled"
	// warningInterval is the minimum time between two log lines for warnings from the same PostgreSQL function. Some
	// warnings, such as the one about transaction ID wraparound, come with every transaction and would flood the log.
	warningInterval = 10 * time.Minute
)

// postgresWarnings receives the warnings of all connections to a database.
type postgresWarnings struct {
	logger *slog.Logger

	mu     sync.Mutex
	logged map[string]time.Time // by the function of PostgreSQL that warns
}

// receive records a cancelled wait for waitWasCancelled, and logs warnings.
func (w *postgresWarnings) receive(conn *pgconn.PgConn, n *pgconn.Notice) {
	if n.SeverityUnlocalized != "WARNING" {
		return
	}
	if n.File == syncRepFile {
		conn.CustomData()[cancelledKey] = true
	}
	if w.due(n.Routine) {
		w.logger.Warn("the database warns", "warning", n.Message, "detail", n.Detail, "hint", n.Hint)
	}
}

// due reports whether a warning of a function is to be logged now.
func (w *postgresWarnings) due(routine string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if at, ok := w.logged[routine]; ok && time.Since(at) < warningInterval {
		return false
	}
	if w.logged == nil {
		w.logged = map[string]time.Time{}
	}
	w.logged[routine] = time.Now()
	return true
}

// waitWasCancelled reports whether a commit has stopped waiting for the standbys since the last call.
func waitWasCancelled(conn *pgconn.PgConn) bool {
	data := conn.CustomData()
	_, ok := data[cancelledKey]
	delete(data, cancelledKey)
	return ok
}
