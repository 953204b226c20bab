package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// Limits of raft itself.
const (
	maxMessageBytes     = 1 << 20  // bytes of entries in one message to another member
	maxInflightMessages = 512      // unacknowledged messages to one member
	maxUncommittedBytes = 64 << 20 // bytes of entries that no quorum has acknowledged
	// maxInflightBytes bounds the entries in the unacknowledged messages to one member. For a member that is behind, raft reads that
	// much of the log in one step, while all clients wait. It must be well below what the member's outbox holds, or the overflow
	// makes raft read everything again.
	maxInflightBytes = 8 << 20
)

// Config configures a core. All fields without a default are required.
type Config struct {
	ID uint64
	// Log is the raft log. The core reads it; the caller writes the entries of each Append. At the start it must reach back
	// to Applied, and its InitialState must have the voters of the state at that position.
	Log     raft.Storage
	Applied state.Position // of the state at the start
	// Members is the member table of the state. The core reads it.
	Members     *membership.Table
	Level       func() uint32 // returns the cluster's feature level
	Incarnation uint64        // identifies the data directory: the ID of the raft log
	// Seed identifies this run. All random choices depend on it: the same seed and the same events have the same effects.
	// In production it must be random.
	Seed      uint64
	Heartbeat time.Duration // one tick
	Election  time.Duration // a multiple of Heartbeat
	// Priority ranks this member as a leader. A leader transfers leadership to a voter that has a higher priority and is
	// up to date.
	Priority int
	// LeaseReads lets a leader serve linearizable reads by its lease, without a ReadIndex round; lease.go has the
	// conditions. It takes effect only if all voters have it.
	LeaseReads bool
	// TickAdvance starts the first election early, as soon as a quorum is connected.
	TickAdvance bool
	Metrics     *metrics.Set // the core only writes to it
	Logger      *slog.Logger
}

// Core is one member's part in the consensus. Only one goroutine may use it, except where a method says otherwise.
type Core struct {
	config Config
	logger *slog.Logger
	node   *raft.RawNode
	now    time.Time // of the latest event
	failed error     // why this member has to stop; Advance returns it

	effects, returned *Effects // collected for the next call of Advance; returned by the last one
	view              View     // Effects.View is a copy of it
	viewChanged       bool

	proposals   proposals
	batchDelay  batchDelay
	writeDelay  writeDelay
	proposedAt  time.Time   // when this member last proposed commands
	unreachable uint64      // the leader, if it could not be reached since the last tick; 0 otherwise
	changes     []*Proposal // membership changes that are not proposed yet

	queuedReads  []*Read // reads that belong to no round yet
	readRounds   []*readRound
	lastRoundID  uint64 // starts at a random number, so that a response to an earlier run of this process matches no round
	transferTerm uint64 // the last term in which this leader has sent MsgTimeoutNow
	vote         uint64 // in this term; 0 if there is none

	hardState       *raftpb.HardState // of the last Append
	durableCommit   uint64            // commit index of the last durable write
	hold            hold
	lastAck         lastAck        // the last acknowledgement that this member has sent
	inflightAppends int            // appends of entries in flight
	inflightBytes   int64          // of their entries
	appendedIndex   uint64         // index of the last entry in an Append
	appendTimes     []appendTime   // of entries that are not committed yet
	lastChangeIndex uint64         // index of the last membership change in an Append under this leader
	committed       state.Position // of the last entry in an Apply
	applied         state.Position
	conf            *raftpb.ConfState // of the applied membership changes

	ticks            int       // since the start
	lastTick         time.Time // time of the last tick
	elections        elections
	leaderSince      time.Time // when this member learned of the current leader
	leaderHeardAt    time.Time // when a leader's last message arrived, or an earlier process may have received one
	leaderReady      bool      // this member leads and has applied an entry of its term
	leaderReadyIndex uint64    // applied index when leaderReady last changed
	stepDown         stepDownMonitor
	peers            map[uint64]*peerInfo
	holding          []*feed // of read replicas for which appends are held
	lag              lag
	stopAt           time.Time // when this member stops because it was removed; zero while it is a member
}

// New returns a core that starts at the given time. After a snapshot transfer the caller starts a new core on the new log
// and state, as after a crash.
func New(now time.Time, o Config) (*Core, error) {
	hard, conf, err := o.Log.InitialState()
	if err != nil {
		return nil, fmt.Errorf("read the initial state of the raft log: %w", err)
	}
	c := &Core{
		config: o, logger: o.Logger, now: now, effects: new(Effects), returned: new(Effects),
		view: View{Status: replication.Status{ID: o.ID}}, viewChanged: true,
		proposals: proposals{waiting: make(map[uint64]*Proposal)}, lastRoundID: o.Seed,
		hardState: hard, durableCommit: hard.GetCommit(), conf: conf, committed: o.Applied, applied: o.Applied,
		elections:     elections{random: rand.New(rand.NewPCG(o.Seed, o.ID))},
		leaderHeardAt: now, peers: make(map[uint64]*peerInfo),
		lag: lag{notified: make(map[uint64]time.Time)},
	}
	c.node, err = raft.NewRawNode(&raft.Config{
		ID:                        o.ID,
		ElectionTick:              c.electionTicks(),
		HeartbeatTick:             1,
		Storage:                   raftStorage{o.Log, c},
		Applied:                   o.Applied.Index,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             maxMessageBytes,
		MaxInflightMsgs:           maxInflightMessages,
		MaxInflightBytes:          maxInflightBytes,
		MaxUncommittedEntriesSize: maxUncommittedBytes,
		MaxCommittedSizePerReady:  replication.MaxApplyBytes,
		CheckQuorum:               true,
		PreVote:                   true,
		StepDownOnRemoval:         true,
		Logger:                    raftLogger{o.Logger},
	})
	if err != nil {
		return nil, fmt.Errorf("start raft: %w", err)
	}
	c.resetElectionTimeout()
	c.updateSoleMember()
	c.updateStatus()
	if c.onlyVoter() {
		c.check(c.node.Campaign()) // no other member can lead: do not wait for an election timeout
	}
	return c, c.failed
}

// View returns the current view.
func (c *Core) View() *View { return new(c.view) }

// setTime records the time of an event.
func (c *Core) setTime(now time.Time) {
	invariant.Check(!now.Before(c.now), "time does not run backwards")
	c.now = now
}

// fail makes Advance return an error, with which this member has to stop.
func (c *Core) fail(err error) {
	if c.failed == nil {
		c.failed = err
	}
}

// check fails if raft has returned an error.
func (c *Core) check(err error) {
	if err != nil {
		c.fail(fmt.Errorf("step raft: %w", err))
	}
}

// timeout returns how long a request waits.
func (c *Core) timeout() time.Duration { return replication.RequestTimeout + 2*c.config.Election }

// Tick has to be called once per heartbeat. w is the work that this member is doing.
func (c *Core) Tick(now time.Time, w Work) {
	c.setTime(now)
	c.ticks++
	c.unreachable = 0
	c.discountPause()
	c.reportLateHeartbeat()
	c.updateProgress() // first: once per election timeout, raft's tick forgets who has responded
	c.tickElection()
	c.expireProposals()
	c.retryReads(false)
	c.checkLag()
	c.checkLeadership(w)
	c.renewLease()
	if !c.stopAt.IsZero() && now.After(c.stopAt) {
		c.fail(replication.ErrRemoved)
	}
}

// lateHeartbeats is the delay, in heartbeats, after which a leader's heartbeat is logged as late. The value is
// etcd's.
const lateHeartbeats = 2

// reportLateHeartbeat logs and counts late heartbeats of this leader. The core never waits for a write, so the usual cause is
// that the process got no processor time.
func (c *Core) reportLateHeartbeat() {
	between, expected := c.now.Sub(c.lastTick), lateHeartbeats*c.config.Heartbeat
	late := !c.lastTick.IsZero() && between > expected
	c.lastTick = c.now
	if !late || !c.view.leads() || c.view.SoleMember {
		return
	}
	c.config.Metrics.Server.HeartbeatFailures.Inc()
	c.logger.Warn("leader failed to send out heartbeat on time; took too long, leader is overloaded",
		"heartbeat-interval", c.config.Heartbeat.String(), "expected-duration", expected.String(), "exceeded-duration", (between - expected).String(),
		"hint", "the process was paused or got no processor time: is the machine overloaded?")
}

// RefuseQueued answers the proposals that no leader has accepted with ErrStopping and all waiting linearizable reads with
// ErrStopped. A stopping member calls it while its clients are still connected, so that they turn to another member.
func (c *Core) RefuseQueued() {
	for _, p := range c.proposals.selectWaiting(func(p *Proposal) bool { return !p.proposed() }) {
		c.answer(p, replication.ErrStopping)
	}
	c.abortReads(replication.ErrStopped)
}

// Stop answers everything that waits and returns the answers. No other method may be called after it.
func (c *Core) Stop() *Effects {
	for _, p := range c.proposals.selectWaiting(func(*Proposal) bool { return true }) {
		c.answer(p, unansweredError(p.proposed(), replication.ErrStopped, replication.ErrStopping))
	}
	c.abortReads(replication.ErrStopped)
	return &Effects{Answers: c.effects.Answers, Reads: c.effects.Reads}
}

// stepOwn passes messages to raft that this member has sent to itself.
func (c *Core) stepOwn(messages []*raftpb.Message) {
	for _, m := range messages {
		// After this member was removed, raft refuses the responses that it sends to itself.
		if err := c.node.Step(m); !errors.Is(err, raft.ErrStepPeerNotFound) {
			c.check(err)
		}
	}
}
