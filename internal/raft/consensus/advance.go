package consensus

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/invariant"
)

// Advance proposes what is queued and returns everything that has to be done after the events since its last call. An
// error means that this member has to stop: ErrRemoved, ErrDataLost, or a failure of the log.
func (c *Core) Advance(now time.Time) (*Effects, error) {
	c.setTime(now)
	c.effects.WakeAt = time.Time{}
	c.campaignEarly()
	c.wakeAt(c.elections.campaignAt)
	c.proposeChange()
	c.propose()
	for c.startQueuedReads(); c.failed == nil && c.node.HasReady(); c.startQueuedReads() {
		c.handleReady(c.node.Ready())
	}
	if c.failed != nil {
		return nil, c.failed
	}
	c.releaseReads()
	c.refuseIfCutOff()
	c.feedReplicas()
	if (c.view.leads() && c.applied.Term == c.view.Term) != c.leaderReady {
		c.leaderReady, c.leaderReadyIndex = !c.leaderReady, c.applied.Index
		c.updateProgress()
		c.effects.LeaderChanged = true
	}
	c.effects.Idle = c.proposals.empty() || c.writeDelay.gap > 0 // the next command may be urgent
	if c.viewChanged {
		c.effects.View, c.viewChanged = new(c.view), false
	}
	c.returned.reset()
	c.effects, c.returned = c.returned, c.effects
	return c.returned, nil
}

// reset empties the effects and keeps their slices.
func (e *Effects) reset() {
	*e = Effects{
		Messages: empty(e.Messages), Appends: empty(e.Appends), Applies: empty(e.Applies),
		Answers: empty(e.Answers), Reads: empty(e.Reads),
	}
}

// empty returns a slice of length 0 that uses the same memory, without what it pointed to.
func empty[T any](s []T) []T {
	clear(s)
	return s[:0]
}

// wakeAt lets the caller call Advance at a time, at the latest. It ignores the zero time.
func (c *Core) wakeAt(at time.Time) {
	if w := c.effects.WakeAt; !at.IsZero() && (w.IsZero() || at.Before(w)) {
		c.effects.WakeAt = at
	}
}

// handleReady turns into effects what raft has ready.
func (c *Core) handleReady(rd raft.Ready) {
	for _, rs := range rd.ReadStates {
		c.recordReadIndex(rs.RequestCtx, rs.Index)
	}
	if rd.SoftState != nil || !raft.IsEmptyHardState(rd.HardState) {
		c.updateStatus()
	}
	appends, hold := len(c.effects.Appends), c.mustHold(rd.CommittedEntries)
	c.hold.active = c.hold.active || hold
	for i, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			c.startAppend(m)
		case raft.LocalApplyThread:
			c.startApply(m)
		default:
			if !superseded(m, rd.Messages[i+1:]) {
				c.send(m)
			}
		}
	}
	if hold {
		c.writeCommit(appends)
	}
}

// superseded reports whether a message has nothing that a later one of its type to the same member lacks. That is an append
// which carries only a commit index, and a heartbeat: the response to a later one confirms the same ReadIndex requests.
func superseded(m *raftpb.Message, later []*raftpb.Message) bool {
	t := m.GetType()
	return (t == raftpb.MsgHeartbeat || (t == raftpb.MsgApp && len(m.GetEntries()) == 0)) &&
		slices.ContainsFunc(later, func(other *raftpb.Message) bool { return other.GetType() == t && other.GetTo() == m.GetTo() })
}

// updateStatus updates the view from raft and handles a change of the leader.
func (c *Core) updateStatus() {
	before, b := c.view.Status, c.node.BasicStatus()
	term, commit, role := b.HardState.GetTerm(), b.HardState.GetCommit(), b.RaftState.String()
	invariant.Check(term >= before.Term && commit >= before.Commit, "the term and the commit index never decrease")
	c.view.Leader, c.view.Term, c.view.Commit, c.view.Role, c.viewChanged = b.Lead, term, commit, role, true
	if vote := b.HardState.GetVote(); term != before.Term || role != before.Role || vote != c.vote {
		c.vote = vote
		c.resetElectionTimeout()
	}
	if b.Lead == before.Leader {
		return
	}
	c.setLease(time.Time{})
	c.lastChangeIndex = 0
	if b.Lead != raft.None {
		c.leaderSince = c.now
		c.config.Metrics.Server.LeaderChanges.Inc()
	}
	c.logger.Info(leaderText(c.config.ID, before.Leader, b.Lead, term))
	c.effects.LeaderChanged = true
	c.retryReads(true)
}

// leaderText describes a change of the leader in the words of etcd's log, which existing alerts match.
func leaderText(local, before, after, term uint64) string {
	switch raft.None {
	case after:
		return fmt.Sprintf("raft.node: %x lost leader %x at term %d", local, before, term)
	case before:
		return fmt.Sprintf("raft.node: %x elected leader %x at term %d", local, after, term)
	}
	return fmt.Sprintf("raft.node: %x changed leader from %x to %x at term %d", local, before, after, term)
}

// send sends a message of raft to another member.
func (c *Core) send(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat:
		if c.stepDown.muted {
			return
		}
		if c.hold.active {
			c.hold.messages = append(c.hold.messages, m)
			return
		}
	case raftpb.MsgProp:
		m.Term = new(c.view.Term) // see queueForwarded
	case raftpb.MsgTimeoutNow:
		c.endLeaseForTerm(m.GetTerm())
		c.stepDown.timeoutNow = m
	case raftpb.MsgSnap:
		// The receiver fetches the state itself and does not need the snapshot's data.
		m.Snapshot = &raftpb.Snapshot{Metadata: m.GetSnapshot().GetMetadata()}
		c.lag.notified[m.GetTo()] = c.now
	case raftpb.MsgAppResp, raftpb.MsgVoteResp, raftpb.MsgPreVoteResp:
		invariant.Check(false, "a response that promises durable data waits for the append")
	}
	c.effects.Messages = append(c.effects.Messages, m)
}

// Dropped reports that one of Effects.Messages could not be sent: there is no connection, or too much waits for it.
// Advance has to be called again. Messages that are lost later need no report.
func (c *Core) Dropped(now time.Time, m *raftpb.Message) {
	c.setTime(now)
	switch m.GetType() {
	case raftpb.MsgApp:
		c.node.ReportUnreachable(m.GetTo()) // raft then probes the member instead of sending more entries
	case raftpb.MsgHeartbeat:
		c.config.Metrics.Server.HeartbeatFailures.Inc()
	case raftpb.MsgProp:
		c.unreachable = m.GetTo()
		c.requeueUnsent(m.GetEntries())
	}
}

// startAppend passes an append message of raft on, unless it has nothing to write or to send besides a higher commit
// index, and records the last entry and the last membership change in it.
func (c *Core) startAppend(m *raftpb.Message) {
	invariant.Check(m.Snapshot == nil, "raft carries no snapshot: members receive the state by a snapshot transfer")
	entries := m.GetEntries()
	if n := len(entries); n > 0 {
		c.inflightAppends++
		c.appendedIndex = entries[n-1].GetIndex()
		c.inflightBytes += dataBytes(entries)
		for _, e := range entries {
			if e.GetType() == raftpb.EntryConfChange {
				c.lastChangeIndex = e.GetIndex()
			}
		}
	}
	before := c.hardState
	if m.Term != nil && m.Vote != nil && m.Commit != nil {
		c.hardState = &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
	}
	if !c.lastAck.dropRepeated(m) {
		return
	}
	// The responses to other members first, then those to this member's raft node.
	own := func(r *raftpb.Message) int {
		if r.GetTo() == c.config.ID {
			return 1
		}
		return 0
	}
	responses := m.GetResponses()
	slices.SortStableFunc(responses, func(a, b *raftpb.Message) int { return own(a) - own(b) })
	others := slices.IndexFunc(responses, func(r *raftpb.Message) bool { return own(r) == 1 })
	if others < 0 {
		others = len(responses)
	}
	c.effects.Appends = append(c.effects.Appends, &Append{
		HardState: c.hardState, Entries: entries, Write: raft.MustSync(c.hardState, before, len(entries)), At: c.now,
		Messages: responses[:others:others], responses: responses[others:],
	})
}

// Appended reports that an append is durable and its messages are sent.
func (c *Core) Appended(now time.Time, a *Append) {
	c.setTime(now)
	if n := len(a.Entries); n > 0 {
		c.inflightAppends--
		written := dataBytes(a.Entries)
		c.inflightBytes -= written
		c.stepDown.busy += busyTime(written)
		if last := a.Entries[n-1].GetIndex(); last > c.committed.Index && len(c.proposals.waiting) > 0 {
			c.appendTimes = append(c.appendTimes, appendTime{last, now.Sub(a.At)})
		}
	}
	if a.Write {
		c.durableCommit = max(c.durableCommit, a.HardState.GetCommit())
	}
	if a == c.hold.write {
		c.releaseHold()
	}
	c.stepOwn(a.responses)
}

func dataBytes(entries []*raftpb.Entry) (sum int64) {
	for _, e := range entries {
		sum += int64(len(e.GetData()))
	}
	return sum
}
