package server

import (
	"context"
	"log/slog"

	"github.com/keelson-db/keelson/internal/api/rpc"
	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/pause"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/state"
)

// base is what all parts of a server use.
type base struct {
	config  *config.Config
	env     Env
	log     *slog.Logger
	metrics *metrics.Set
	pauses  *pause.Monitor
	budget  *budget.Budget
	ready   chan struct{} // closed when the server serves clients
}

// backend owns the data directory and the replica, and runs them: members for a member of a raft cluster, datastore for a
// server whose log is in a SQL database.
type backend interface {
	// wire builds what the backend needs of the server, and tells the gRPC services how to reach the leader.
	wire(s *Server, d *rpc.Deps)
	// goroutines returns the goroutines that replicate commands.
	goroutines(ctx context.Context) []func() error
	// enter waits until the log can be read and this server is in the member list. It fails only if ctx is done.
	enter(ctx context.Context) error
	// entries returns the log of the applied commands, for the continuous backup.
	entries() backup.Log
	// evictRecent removes the copies of recent writes from memory.
	evictRecent()
	// recover prepares the data for another start in this process after Run has returned err. It returns an error, with
	// advice for the operator, if the server has to end.
	recover(ctx context.Context, err error) error
	// closeData closes the data directory.
	closeData() error
}

// leadership implements the Leadership interfaces of packages lessor and maintenance.
type leadership struct {
	replication.Replica
	machine *state.Machine
}

// Leading returns the current term, and true if this server leads and has applied an entry of that term. Before that,
// lease changes of earlier terms may not be applied yet.
func (l leadership) Leading() (term uint64, ok bool) {
	st := l.Status()
	return st.Term, st.Leader == st.ID && l.machine.Applied().Term == st.Term
}

// waitForLeader waits until a linearizable read succeeds.
func waitForLeader(ctx context.Context, r replication.Replica) error {
	for {
		err := r.LinearizableReadNotify(ctx)
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
	}
}
