package consensus

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// snapshotRetry is how long a member has to start its snapshot transfer before the leader tells it again. A
	// member that is already fetching ignores the repetition.
	snapshotRetry = 10 * time.Second
	// appendGraceTicks is how long the leader has to continue with appends after this member has reported its
	// position, in ticks. If it does not, its log no longer reaches back that far and this member needs a
	// snapshot transfer.
	appendGraceTicks = 5
)

// NeededSnapshot means that no log in the cluster reaches back to this member's position: it needs a snapshot
// transfer that reaches at least Index.
type NeededSnapshot struct {
	From  uint64 // the leader
	Index uint64
}

// lag tracks members that have fallen behind: this one, and those that fetch the state.
type lag struct {
	notified map[uint64]time.Time // members that were told to fetch the state, and when

	offered       *NeededSnapshot // the snapshot that the leader has offered last
	offerDeadline int             // the tick from which on the offer counts
}

// receiveSnapshot handles a raft snapshot message. The leader may only have forgotten how far this member is, so this
// member first reports its position: the leader holds everything that is committed here. A leader whose log
// reaches back to it continues with appends.
func (c *Core) receiveSnapshot(m *raftpb.Message) {
	c.lag.offered = &NeededSnapshot{From: m.GetFrom(), Index: m.GetSnapshot().GetMetadata().GetIndex()}
	c.lag.offerDeadline = c.ticks + appendGraceTicks
	s := c.node.BasicStatus()
	last, err := c.config.Log.LastIndex()
	if err != nil || m.GetTerm() != s.HardState.GetTerm() {
		return
	}
	c.effects.Messages = append(c.effects.Messages, &raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), From: new(c.config.ID), To: new(m.GetFrom()), Term: new(m.GetTerm()),
		Index: new(min(s.HardState.GetCommit(), last)),
	})
}

// coveredByLog reports whether this member's log already reaches the snapshot, so that no snapshot transfer is
// needed. Raft then reports the member's position to the leader.
func (c *Core) coveredByLog(m *raftpb.Message) bool {
	meta := m.GetSnapshot().GetMetadata()
	if meta.GetIndex() <= c.view.Commit {
		return true
	}
	term, err := c.config.Log.Term(meta.GetIndex())
	return err == nil && term == meta.GetTerm()
}

// checkLag accepts an offer that no append has followed in time: this member needs a snapshot transfer. It also lets
// raft repeat its own offers to members that were told to fetch the state and have not responded since.
func (c *Core) checkLag() {
	l := &c.lag
	if l.offered != nil && c.ticks >= l.offerDeadline {
		c.effects.NeededSnapshot, l.offered = l.offered, nil
	}
	var silent []uint64
	for id, at := range l.notified {
		if c.now.Sub(at) > snapshotRetry {
			silent = append(silent, id)
			delete(l.notified, id)
		}
	}
	slices.Sort(silent)
	for _, id := range silent {
		c.node.ReportSnapshot(id, raft.SnapshotFailure)
	}
}

// Progress is the leader's knowledge of another member's position.
type Progress struct {
	Match         uint64 // the last entry that it is known to hold durably
	Learner       bool
	Replica       bool      // the learner is a read replica
	Active        bool      // it has responded within the last election timeout
	NeedsSnapshot bool      // it needs a snapshot transfer
	LastActive    time.Time // when it last responded
}

// SilentFor returns how long the member has not responded, as of now. For a new leader the time starts with its term.
func (p Progress) SilentFor(now time.Time) time.Duration { return now.Sub(p.LastActive) }

// updateProgress updates View.Progress.
func (c *Core) updateProgress() {
	before := c.view.Progress
	if !c.view.leads() {
		c.viewChanged = c.viewChanged || before != nil
		c.view.Progress = nil
		return
	}
	all := make(map[uint64]Progress, len(before))
	c.node.WithProgress(func(id uint64, kind raft.ProgressType, pr tracker.Progress) {
		if id == c.config.ID {
			return
		}
		p := Progress{
			Match: pr.Match, Learner: kind == raft.ProgressTypeLearner, Active: pr.RecentActive,
			NeedsSnapshot: pr.State == tracker.StateSnapshot, LastActive: before[id].LastActive,
		}
		p.Replica = p.Learner && c.config.Members.IsReplica(membership.ID(id))
		if p.Active || p.LastActive.IsZero() {
			p.LastActive = c.now
		}
		all[id] = p
	})
	c.view.Progress, c.viewChanged = all, true
}

// CompactableIndex returns the index up to which raft does not read the log any more, except for other members. It
// lags the state machine's applied index until Applied is called.
func (c *Core) CompactableIndex() uint64 { return c.applied.Index }
