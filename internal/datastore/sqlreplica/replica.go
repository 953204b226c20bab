package sqlreplica

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
)

// retryPause is the time between two attempts after an error of the database.
const retryPause = time.Second

// Options configure a Replica. All fields are required.
type Options struct {
	Log     sqllog.Log
	Machine *state.Machine // LogID must be that of the log
	// Election is the time between two renewals of the leadership.
	Election time.Duration
	// MaxRequestBytes bounds one encoded command.
	MaxRequestBytes int
	// WarnApply is the duration from which on applying a command is logged as slow.
	WarnApply time.Duration
	Seed      uint64 // random; identifies this run and its proposals
	// DiskStall returns how long the current write to the state's files has taken, 0 if it is not slow.
	DiskStall func() time.Duration
	Metrics   *metrics.Set
	Logger    *slog.Logger
}

// Replica implements replication.Replica with a log in a SQL database.
type Replica struct {
	opts    Options
	id      uint64
	log     sqllog.Log
	machine *state.Machine
	logger  *slog.Logger
	intake  *replication.Intake
	applier *observer // owned by apply

	// Each wakes one of the goroutines of Run.
	commandsQueued, readsQueued, entriesStored, termBegun, leaderUnknown notify.Wakeup

	position      atomic.Pointer[sqllog.Position]
	known         atomic.Uint64 // the highest index that the log is known to have
	appliedBytes  atomic.Uint64 // data of the entries that were applied since the last snapshot
	leadership    atomic.Pointer[leadership]
	leaderChanged notify.Notifier
	resigned      atomic.Bool // this server stops and does not campaign any more
	lifetime      context.Context
	end           context.CancelFunc // ends lifetime, when Run ends

	mu       sync.Mutex
	stopped  bool               // Run has ended, or is about to
	queue    []*pendingProposal // in no log yet, in the order of their arrival
	wanted   int                // runAppend waits until the queue has as many commands
	batches  map[uint64]*batch  // may be stored and have no result yet, by sequence
	stored   []storedBatch      // this server's entries that are not applied yet, in the order of the log
	reads    []*pendingRead     // queued for the next question
	asking   []*pendingRead     // the last index is being asked for them
	applying []readRound        // wait until their index is applied
}

// New returns a Replica. It starts no goroutine.
func New(o Options) *Replica {
	r := &Replica{
		opts: o, id: uint64(o.Machine.Members().LocalID()), log: o.Log, machine: o.Machine, logger: o.Logger,
		intake:         replication.NewIntake(o.Machine, o.MaxRequestBytes, o.Seed),
		applier:        newObserver(replication.NewApplier(o.Machine, o.WarnApply, o.Metrics, o.Logger), o.Log.Now),
		commandsQueued: notify.NewWakeup(), readsQueued: notify.NewWakeup(), entriesStored: notify.NewWakeup(),
		termBegun: notify.NewWakeup(), leaderUnknown: notify.NewWakeup(),
		batches: map[uint64]*batch{},
	}
	r.lifetime, r.end = context.WithCancel(context.Background())
	r.leadership.Store(new(leadership))
	applied := o.Machine.Applied()
	r.setPosition(sqllog.Position{Index: applied.Index, Term: applied.Term})
	r.known.Store(applied.Index)
	return r
}

// Machine returns the state that commands are applied to.
func (r *Replica) Machine() *state.Machine { return r.machine }

// Run replicates commands until the context is done. It returns an error if the log does not continue the state of this server
// (sqllog.ErrDiverged, sqllog.ErrTruncated), if an entry cannot be applied, if this server was removed from the member list
// (replication.ErrRemoved), or if its ID is in use (ErrDuplicateID).
func (r *Replica) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, run := range []func(context.Context) error{
		r.runAppend, r.runApply, r.runReads, r.runLeadership, r.runExpiry, r.runServers, r.runSnapshots, r.log.Run,
	} {
		group.Go(func() error {
			if err := run(ctx); ctx.Err() == nil {
				return err
			}
			return nil
		})
	}
	err := group.Wait()
	r.end()
	r.stop()
	return err
}

// Status returns the current status. It does not use the database.
func (r *Replica) Status() replication.Status {
	applied := r.machine.Applied() // read first, so that Applied never exceeds Commit
	l := r.leadership.Load()
	s := replication.Status{
		ID: r.id, Leader: l.leader(time.Now()), Term: l.term, Commit: max(r.known.Load(), applied.Index), Applied: applied.Index,
		Role: raft.StateFollower.String(), Pending: r.intake.Pending(),
	}
	if applied.Term > l.term {
		s.Leader, s.Term = 0, applied.Term // another server has taken over, and this one does not know it yet
	}
	if s.Leader == s.ID {
		s.Role = raft.StateLeader.String()
	}
	return s
}

// Stalled returns an error if a write to the state's files has taken too long.
func (r *Replica) Stalled() error {
	return replication.StateStalled(r.opts.DiskStall(), r.opts.Election)
}

// saw records that the log has an entry with an index.
func (r *Replica) saw(index uint64) {
	for {
		known := r.known.Load()
		if index <= known || r.known.CompareAndSwap(known, index) {
			return
		}
	}
}

// isFinal reports whether an error of the log means that this server's state does not belong to it any more. After all other
// errors, the call is repeated.
func isFinal(err error) bool {
	return errors.Is(err, sqllog.ErrDiverged) || errors.Is(err, sqllog.ErrTruncated)
}

// pause logs an error of the database and waits before the next attempt.
func (r *Replica) pause(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	r.logger.Warn("the datastore refuses a statement: trying again", "datastore", r.log.String(), "error", err.Error())
	ctxtime.Sleep(ctx, retryPause)
}
