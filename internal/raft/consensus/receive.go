package consensus

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
)

// Receive takes messages of a member that CheckGreeting has accepted, and takes ownership of them. A message that raft
// rejects is dropped, as if the network had lost it.
func (c *Core) Receive(now time.Time, from uint64, messages []*raftpb.Message) {
	c.setTime(now)
	if c.ignores(from) {
		return
	}
	for _, m := range messages {
		if m.GetFrom() != from || m.GetTo() != c.config.ID || !c.handle(m) {
			continue
		}
		if err := c.node.Step(m); err != nil {
			c.logger.Debug("a message of another member was dropped", "from", fmt.Sprintf("%x", from), "type", m.GetType().String(), "why", err.Error())
		}
	}
}

// handle does what raft does not do with a message, and reports whether raft gets the message, too.
func (c *Core) handle(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgProp:
		c.hurryFeed(m)
		c.queueForwarded(m)
		return false
	case raftpb.MsgSnap:
		c.recordLeaderMessage(m)
		if !c.coveredByLog(m) {
			c.receiveSnapshot(m)
			return false
		}
	case raftpb.MsgApp:
		c.lag.offered = nil // the leader continues with appends
		c.recordLeaderMessage(m)
	case raftpb.MsgHeartbeat:
		if err := c.checkHeartbeat(m); err != nil {
			c.fail(err)
			return false
		}
		c.recordLeaderMessage(m)
	case raftpb.MsgReadIndex:
		c.hurryFeed(m)
		return !c.answerReadIndex(m) && c.mayAnswerReadIndex()
	case raftpb.MsgVote, raftpb.MsgPreVote:
		return !c.voteBlocked(m)
	case raftpb.MsgAppResp, raftpb.MsgVoteResp:
		c.recordResponse(m)
	}
	return true
}

// queueForwarded queues the proposals that another member has forwarded. They carry the term whose leader they are
// for. No other leader may put them into the log, because their sender proposes them to the next leader itself.
func (c *Core) queueForwarded(m *raftpb.Message) {
	if s := c.node.BasicStatus(); s.Lead != c.config.ID || s.HardState.GetTerm() != m.GetTerm() {
		return
	}
	from := fmt.Sprintf("%x", m.GetFrom())
	for _, e := range m.GetEntries() {
		ok := true
		switch {
		case e.GetType() == raftpb.EntryConfChange:
			if ok = len(c.changes) < MaxPendingChanges; ok {
				change := replication.Proposal{IsChange: true, Encoded: e.GetData(), RequiredTerm: m.GetTerm()}
				c.changes = append(c.changes, &Proposal{Proposal: change, forwarded: true})
			}
		case e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0:
			n, err := command.Count(e.GetData())
			if err != nil {
				c.logger.Warn("dropped proposals of another member: they cannot be decoded", "from", from, "error", err.Error())
				continue
			}
			ok = c.proposals.addForwarded(forwarded{e.GetData(), n}, m.GetTerm())
		}
		if !ok {
			c.logger.Warn("dropped proposals of another member: too many are waiting", "from", from)
		}
	}
}

// recordResponse records what a member's response guarantees: it has durably reached a term, and it holds the committed
// entries up to an index. Raft sends these two kinds only when their content is durable.
func (c *Core) recordResponse(m *raftpb.Message) {
	info := c.peer(m.GetFrom())
	info.term = max(info.term, m.GetTerm())
	if m.GetType() == raftpb.MsgAppResp && !m.GetReject() {
		info.durableIndex = max(info.durableIndex, min(m.GetIndex(), c.view.Commit))
	}
}

// checkHeartbeat returns ErrDataLost if a heartbeat's commit index lies after the end of this member's log. A
// leader sends a member no higher commit index than the member has acknowledged as durable, so its data
// directory was replaced by an older one.
func (c *Core) checkHeartbeat(m *raftpb.Message) error {
	last, err := c.config.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the first and last index of the raft log: %w", err)
	}
	if m.GetTerm() < c.view.Term || m.GetCommit() <= last {
		return nil
	}
	return fmt.Errorf("%w (the log ends at entry %d and this member had acknowledged entry %d)", ErrDataLost, last, m.GetCommit())
}
