package replica

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/base/pause"
	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// Options configure a replica. All fields without a default are required.
type Options struct {
	Log       *raftlog.Log
	Machine   *state.Machine
	Heartbeat time.Duration // one tick of raft
	Election  time.Duration // a multiple of Heartbeat
	// MaxRequestBytes bounds one encoded command.
	MaxRequestBytes int
	// WarnApply is the duration from which on applying a command is logged as slow.
	WarnApply time.Duration
	// DiskStall returns how long the current write to the state's files has taken, 0 if it is not slow. It may
	// be nil.
	DiskStall func() time.Duration
	// Pauses tells which part of a duration is not the disk's. It may be nil.
	Pauses *pause.Monitor
	Seed   uint64 // random; identifies this run and its proposals
	// Priority, LeaseReads and TickAdvance are described in consensus.Config.
	Priority    int
	LeaseReads  bool
	TickAdvance bool
	Metrics     *metrics.Set
	Logger      *slog.Logger
}

// Types of package consensus that other packages meet here.
type (
	// Progress is the leader's knowledge of another member's position.
	Progress = consensus.Progress
	// Greeting is what a member sends about itself at the start of every connection.
	Greeting = consensus.Greeting
	// NeededSnapshot says which snapshot transfer a member needs.
	NeededSnapshot = consensus.NeededSnapshot
)

// Replica is one member of the replicated log: the core that decides, and the goroutines that carry data between the
// core, the disk, the state machine and the other members.
type Replica struct {
	opts    Options
	id      uint64
	core    *consensus.Core // owned by Run
	log     *raftlog.Log
	machine *state.Machine
	logger  *slog.Logger

	// To Run.
	proposals *mailbox[*consensus.Proposal]
	reads     *mailbox[*consensus.Read]
	events    *mailbox[event]
	// From Run to RunAppend and RunApply.
	appends *mailbox[*consensus.Append]
	applies *mailbox[*consensus.Apply]
	syncLog notify.Wakeup // from SyncLog to RunAppend

	view           atomic.Pointer[consensus.View]
	leaderChanged  notify.Notifier
	neededSnapshot atomic.Pointer[NeededSnapshot]
	snapshotNeeded notify.Wakeup
	outboxes       *outboxes
	stopped        chan struct{} // closed when Run returns

	intake    *replication.Intake
	applier   *replication.Applier // owned by RunApply
	workTimer workTimer
}

// New returns a replica for an open log and the state that belongs to it. It starts no goroutine.
func New(o Options) (*Replica, error) {
	if err := CheckLog(o.Log, o.Machine); err != nil {
		return nil, err
	}
	now := time.Now()
	r := &Replica{
		opts: o, id: uint64(o.Machine.Members().LocalID()), log: o.Log, machine: o.Machine, logger: o.Logger,
		proposals: newMailbox[*consensus.Proposal](), reads: newMailbox[*consensus.Read](), events: newMailbox[event](),
		appends: newMailbox[*consensus.Append](), applies: newMailbox[*consensus.Apply](),
		syncLog: notify.NewWakeup(), snapshotNeeded: notify.NewWakeup(), outboxes: newOutboxes(o.Metrics.Network.PeerSentFailures),
		stopped: make(chan struct{}), workTimer: workTimer{base: now},
		intake:  replication.NewIntake(o.Machine, o.MaxRequestBytes, o.Seed),
		applier: replication.NewApplier(o.Machine, o.WarnApply, o.Metrics, o.Logger),
	}
	var err error
	r.core, err = consensus.New(now, consensus.Config{
		ID: r.id, Log: o.Log, Applied: o.Machine.Applied(), Members: o.Machine.Members(), Level: o.Machine.Level, Incarnation: o.Log.ID(), Seed: o.Seed,
		Heartbeat: o.Heartbeat, Election: o.Election, Priority: o.Priority, LeaseReads: o.LeaseReads, TickAdvance: o.TickAdvance,
		Metrics: o.Metrics, Logger: o.Logger,
	})
	if err != nil {
		return nil, err
	}
	r.view.Store(r.core.View())
	return r, nil
}

// Machine returns the state that commands are applied to.
func (r *Replica) Machine() *state.Machine { return r.machine }

// Status returns the current status. It never waits for replication.
func (r *Replica) Status() replication.Status {
	applied := r.machine.Applied().Index // read first, so that Applied never exceeds Commit
	s := r.view.Load().Status
	s.Applied = applied
	s.Pending = r.intake.Pending()
	return s
}

// Progress returns the progress of the other members by ID. It is nil on a member that does not lead.
func (r *Replica) Progress() map[uint64]Progress { return r.view.Load().Progress }

// LeaderChanged returns a channel that is closed when this member sees another leader, and when it has itself
// become able to act as the leader by applying an entry of its own term.
func (r *Replica) LeaderChanged() <-chan struct{} { return r.leaderChanged.Receive() }

// SnapshotNotify returns a channel that holds a token when this member has learned that it needs a snapshot transfer.
func (r *Replica) SnapshotNotify() <-chan struct{} { return r.snapshotNeeded }

// NeededSnapshot returns which snapshot transfer this member needs, nil if none.
func (r *Replica) NeededSnapshot() *NeededSnapshot { return r.neededSnapshot.Load() }

// CompactableIndex returns the index up to which raft does not read the log any more, except for other members.
func (r *Replica) CompactableIndex() (index uint64) {
	r.ask(func(time.Time) { index = r.core.CompactableIndex() })
	return index
}
