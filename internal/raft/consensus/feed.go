package consensus

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// feedDivisor bounds how long a leader holds back appends for a read replica: a heartbeat divided by this.
const feedDivisor = 10

// feed is the leader's stream of messages to a read replica.
//
// Raft sends a learner each entry, its commit index and each round of reads in a message of its own, and each message and response
// costs the leader a system call. No commit needs the replica, so the leader joins its appends and leaves out the heartbeats of read
// rounds. To raft that is a network that delays and loses messages. The replica's own clients never wait for it: a read ends the
// wait, and after a write the replica is treated as a follower for a heartbeat.
type feed struct {
	held       *raftpb.Message // the joined appends; nil if there are none
	heldBytes  int
	due        time.Time // when held is sent at the latest
	sentAt     time.Time // of the last append
	sentCommit uint64    // its commit index
	eagerUntil time.Time // no append is held before
	beatTick   int       // the tick in which the last heartbeat was sent
}

// feedReplicas takes the messages that can wait out of the effects, and adds those that are due.
func (c *Core) feedReplicas() {
	if len(c.conf.GetLearners()) == 0 && len(c.holding) == 0 {
		return
	}
	out := c.effects.Messages[:0]
	for _, m := range c.effects.Messages {
		if c.view.Progress[m.GetTo()].Replica {
			m = c.exchange(&c.peer(m.GetTo()).feed, m)
		}
		if m != nil {
			out = append(out, m)
		}
	}
	clear(c.effects.Messages[len(out):])
	interval := c.config.Heartbeat / feedDivisor
	c.holding = slices.DeleteFunc(c.holding, func(f *feed) bool {
		switch {
		case f.held == nil:
		case !c.now.Before(f.due), c.now.Before(f.eagerUntil),
			f.held.GetCommit() > f.sentCommit && c.now.Sub(f.sentAt) >= interval: // a lone write arrives as soon as it is committed
			out = append(out, f.release(c.now))
		default:
			c.wakeAt(f.due)
		}
		return f.held == nil
	})
	c.effects.Messages = out
}

// exchange takes a message for a replica, and returns the one to send now instead, or nil.
func (c *Core) exchange(f *feed, m *raftpb.Message) (send *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgHeartbeat:
		if f.beatTick == c.ticks {
			return nil
		}
		f.beatTick = c.ticks
	case raftpb.MsgApp:
		return c.holdAppend(f, m)
	}
	return m
}

// holdAppend joins an append to the held one. If it does not continue that one, it takes its place, and that one is returned.
func (c *Core) holdAppend(f *feed, m *raftpb.Message) (displaced *raftpb.Message) {
	size := 0
	for _, e := range m.GetEntries() {
		size += len(e.GetData())
	}
	switch h := f.held; {
	case h == nil:
		c.holding = append(c.holding, f)
	case h.GetTerm() == m.GetTerm() && h.GetIndex()+uint64(len(h.Entries)) == m.GetIndex() && f.heldBytes+size <= maxMessageBytes:
		h.Entries, h.Commit = append(h.Entries, m.Entries...), m.Commit
		f.heldBytes += size
		return nil
	default:
		displaced = f.release(c.now)
	}
	m.Entries = slices.Clip(m.Entries) // they are a part of raft's log
	f.held, f.heldBytes, f.due = m, size, c.now.Add(c.config.Heartbeat/feedDivisor)
	return displaced
}

// release returns the held append, to be sent.
func (f *feed) release(now time.Time) *raftpb.Message {
	m := f.held
	f.held, f.sentAt, f.sentCommit = nil, now, m.GetCommit()
	return m
}

// hurryFeed stops holding back appends for a member whose clients wait for them.
func (c *Core) hurryFeed(m *raftpb.Message) {
	if f := &c.peer(m.GetFrom()).feed; m.GetType() == raftpb.MsgProp {
		f.eagerUntil = c.now.Add(c.config.Heartbeat)
	} else {
		f.due = c.now
	}
}
