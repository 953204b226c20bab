package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

// MaxForwardedBytes bounds the commands forwarded by other members that wait to be proposed, in bytes.
const MaxForwardedBytes = 128 << 20

// Proposal is a proposal of this member's clients, from Core.Propose until its result. The caller sets the embedded part
// before, and does not change it afterwards.
type Proposal struct {
	replication.Proposal

	batchedAt   time.Time     // when it was put into an entry
	syncTime    time.Duration // how long this member's disk took for the entry; 0 if the others were faster
	committedAt time.Time     // when the entry was known to be committed
	term        uint64        // in which it was proposed; 0 while it is queued and certainly in no log
	committed   bool          // it was passed on to be applied
	answered    bool
	forwarded   bool // a membership change of another member, which proposes it again itself and has the client
}

// appendTime is the duration of the append that ended with the entry last.
type appendTime struct {
	last uint64
	took time.Duration
}

// proposed reports whether the proposal was passed to a leader and may be in its log.
func (p *Proposal) proposed() bool { return p.term != 0 }

// Timings splits the time of an applied proposal, whose result was visible at the given time, into queueing, the local disk,
// the other members and applying.
func (p *Proposal) Timings(visible time.Time) state.Timings {
	log := p.committedAt.Sub(p.batchedAt)
	synced := min(p.syncTime, log)
	return state.Timings{
		Queue: int64(p.batchedAt.Sub(p.QueuedAt)), Sync: int64(synced), Quorum: int64(log - synced), Apply: int64(visible.Sub(p.committedAt)),
	}
}

// unansweredError selects the error of a request that ends without a result. proposed says whether the request may
// be in a log.
func unansweredError(proposed bool, outcomeUnknown, notProposed error) error {
	if proposed {
		return outcomeUnknown
	}
	return notProposed
}

// proposals holds all proposals of this member that wait for their result, and the commands that are not proposed yet.
type proposals struct {
	waiting        map[uint64]*Proposal
	queue          []*Proposal
	forwarded      []forwarded
	forwardedBytes int
	forwardedTerm  uint64 // the term whose leader they are for
}

// forwarded holds commands that another member forwarded in one message, in the format of an entry.
type forwarded struct {
	entry    []byte
	commands int
}

// Propose queues proposals. The core owns them until it has answered them.
func (c *Core) Propose(now time.Time, list []*Proposal) {
	c.setTime(now)
	for _, p := range list {
		switch {
		case p.answered: // its client had given up before
			continue
		case !p.IsChange:
			c.proposals.queue = append(c.proposals.queue, p)
			c.writeDelay.urgent = c.writeDelay.urgent || p.RequiredTerm != 0
		case len(c.changes) < MaxPendingChanges:
			c.changes = append(c.changes, p)
		default:
			p.answered = true
			c.effects.Answers = append(c.effects.Answers, Answer{p, replication.ErrTooManyRequests})
			continue
		}
		before := len(c.proposals.waiting)
		c.proposals.waiting[p.ID] = p
		invariant.Check(len(c.proposals.waiting) > before, "no two proposals have the same ID")
	}
}

// Cancel ends the wait for a proposal whose client has given up. proposed reports whether it may be in a log; if not, it
// never will be. waited is false if it was already answered.
func (c *Core) Cancel(p *Proposal) (proposed, waited bool) {
	waited = !p.answered
	c.proposals.drop(p)
	return p.proposed(), waited
}

// answer ends the wait for a proposal without a result.
func (c *Core) answer(p *Proposal, err error) {
	invariant.Check(!p.answered, "a proposal is answered once")
	c.proposals.drop(p)
	if !p.forwarded {
		c.effects.Answers = append(c.effects.Answers, Answer{p, err})
	}
}

// drop forgets a proposal. If it is queued, it stays there until the next batch or tick.
func (p *proposals) drop(prop *Proposal) {
	if !prop.answered {
		prop.answered = true
		delete(p.waiting, prop.ID)
	}
}

// selectWaiting returns the waiting proposals that fulfil a condition, by ascending ID.
func (p *proposals) selectWaiting(condition func(*Proposal) bool) []*Proposal {
	var list []*Proposal
	for _, prop := range p.waiting {
		if condition(prop) {
			list = append(list, prop)
		}
	}
	slices.SortFunc(list, func(a, b *Proposal) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// addForwarded queues the commands of another member for the leader of a term. It returns false if there is no room.
func (p *proposals) addForwarded(f forwarded, term uint64) bool {
	if p.forwardedTerm != term {
		p.forwarded, p.forwardedBytes, p.forwardedTerm = nil, 0, term
	}
	if len(p.forwarded) > 0 && p.forwardedBytes+len(f.entry) > MaxForwardedBytes {
		return false
	}
	p.forwarded = append(p.forwarded, f)
	p.forwardedBytes += len(f.entry)
	return true
}

// batch holds the commands of one entry.
type batch struct {
	entry          []byte // nil when nothing is queued
	own            []*Proposal
	forwardedBytes int // length of the entry's first part, which came from other members, in bytes
	commands       int // in the entry
}

// empty reports whether no command is queued.
func (p *proposals) empty() bool { return len(p.queue) == 0 && len(p.forwarded) == 0 }

// nextBatch removes from the queue as many commands as fit into one entry, to be proposed to the leader of a term,
// which may be this member. It leaves out commands that were answered meanwhile, and commands that were forwarded to
// an earlier leader, because their senders propose them again.
func (c *Core) nextBatch(term uint64, leads bool) (b batch) {
	p := &c.proposals
	if !leads || p.forwardedTerm != term {
		p.forwarded, p.forwardedBytes = nil, 0
	}
	size, forwarded, own := p.fit()
	if forwarded+own == 0 {
		return b
	}
	p.openEntry(&b, c.entryTime(), size, forwarded, own)
	b.own = make([]*Proposal, 0, own)
	var before []byte
	for _, prop := range p.queue[:own] {
		if !prop.answered && prop.RequiredTerm != 0 && (!leads || prop.RequiredTerm != term) {
			c.answer(prop, replication.ErrNotLeader)
		}
		if !prop.answered {
			b.entry = command.AppendToEntry(b.entry, before, prop.Encoded)
			before = prop.Encoded
			prop.batchedAt, prop.term = c.now, term
			b.own = append(b.own, prop)
			b.commands++
		}
	}
	// Delete also clears the removed elements: requests are large, and the array that a burst has allocated lives
	// long.
	p.queue = slices.Delete(p.queue, 0, own)
	return b
}

// entryTime returns the time for the next entry, in milliseconds since 1970, or 0 if the cluster's members do not all support
// it yet. The leader's clock decides: it replaces the time in what other members have forwarded.
func (c *Core) entryTime() int64 {
	if c.config.Level() < command.Authors {
		return 0
	}
	return c.now.UnixMilli()
}

// fit returns how many forwarded messages and own commands go into the next entry, at least one in all, and the
// size of that entry at most.
func (p *proposals) fit() (size, forwarded, own int) {
	size = command.MaxHeaderBytes
	for ; forwarded < len(p.forwarded); forwarded++ {
		more := len(p.forwarded[forwarded].entry)
		if size > command.MaxHeaderBytes && size+more > command.MaxEntryBytes {
			return size, forwarded, 0
		}
		size += more
	}
	for ; own < len(p.queue); own++ {
		more := len(p.queue[own].Encoded)
		if size > command.MaxHeaderBytes && size+more > command.MaxEntryBytes {
			break
		}
		size += more
	}
	return size, forwarded, own
}

// openEntry starts the entry of a batch with its time and the commands that other members have forwarded. If the entry
// consists of a single forwarded message, it uses that without a copy.
func (p *proposals) openEntry(b *batch, at int64, size, forwarded, own int) {
	if forwarded == 1 && own == 0 && command.SetTime(p.forwarded[0].entry, at) {
		b.entry = slices.Clip(p.forwarded[0].entry)
	} else {
		b.entry = command.AppendHeader(make([]byte, 0, size), at)
		for _, f := range p.forwarded[:forwarded] {
			_, commands, _ := command.SplitHeader(f.entry) // queueForwarded has checked it
			b.entry = append(b.entry, commands...)
		}
	}
	for _, f := range p.forwarded[:forwarded] {
		p.forwardedBytes -= len(f.entry)
		b.commands += f.commands
		b.forwardedBytes = len(b.entry)
	}
	p.forwarded = slices.Delete(p.forwarded, 0, forwarded)
}

// putBack returns a batch that raft did not accept to the front of the queue.
func (c *Core) putBack(b batch) {
	c.requeue(b.own)
	if p := &c.proposals; b.forwardedBytes > 0 {
		first := forwarded{b.entry[:b.forwardedBytes], b.commands - len(b.own)}
		p.forwarded = slices.Insert(p.forwarded, 0, first)
		p.forwardedBytes += b.forwardedBytes
	}
}

// requeue queues proposals again that are in no log: commands at the front, to keep their order, and membership changes at the end.
// So a new leader whose own removal was lost first proposes the changes of others.
func (c *Core) requeue(list []*Proposal) {
	var commands []*Proposal
	for _, p := range list {
		invariant.Check(!p.committed, "a command that is in the log is not proposed again")
		p.term = 0
		if p.IsChange {
			c.changes = append(c.changes, p)
		} else {
			commands = append(commands, p)
		}
	}
	c.proposals.queue = slices.Concat(commands, c.proposals.queue)
}

// requeueUnsent queues again the commands and changes that were to be forwarded to the leader and were not sent.
func (c *Core) requeueUnsent(entries []*raftpb.Entry) {
	var list []*Proposal
	for _, e := range entries {
		if e.GetType() == raftpb.EntryConfChange {
			c.requeueChange(e.GetData())
			continue
		}
		// No error is possible: this member has encoded the entry.
		_ = command.Split(e.GetData(), func(encoded command.Encoded) bool {
			if prop, ok := c.proposals.waiting[encoded.ID]; ok && prop.proposed() {
				list = append(list, prop)
			}
			return true
		})
	}
	c.requeue(list)
}

// requeueLost queues again the proposals that were made to leaders of earlier terms and were not committed before
// the first entry of a later term. They never will be: only the leader of their term could have put them into
// the log, and only before that entry. So each takes effect once, although its leader failed. Those that
// only the leader of their term may make are refused.
func (c *Core) requeueLost(term uint64) {
	lost := c.proposals.selectWaiting(func(p *Proposal) bool { return p.proposed() && p.term < term && !p.committed })
	lost = slices.DeleteFunc(lost, func(p *Proposal) bool {
		if p.RequiredTerm != 0 {
			c.answer(p, replication.ErrNotLeader)
		}
		return p.answered
	})
	if len(lost) > 0 {
		c.requeue(lost)
		c.logger.Info("proposing requests again that the previous leader did not commit", "requests", len(lost), "term", term)
	}
}

// expireProposals answers the proposals that have waited too long.
func (c *Core) expireProposals() {
	before := c.now.Add(-c.timeout())
	for _, p := range c.proposals.selectWaiting(func(p *Proposal) bool { return p.QueuedAt.Before(before) }) {
		c.config.Metrics.Server.ProposalsFailed.Inc()
		err := replication.ErrTimeout
		if lost := c.leaderSince.Add(-2 * c.config.Election); p.QueuedAt.After(lost) && p.QueuedAt.Before(c.leaderSince) {
			err = replication.ErrTimeoutLeaderFail
		}
		c.answer(p, unansweredError(p.proposed(), err, replication.ErrNotProposed))
	}
	c.proposals.queue = slices.DeleteFunc(c.proposals.queue, func(p *Proposal) bool { return p.answered })
}

// pipelineDivisor bounds how long a leader waits for the quorum before it proposes the next batch: a heartbeat
// divided by this. A quorum on the same network answers within that time, so one batch is in flight at a time: it is
// as large as possible, costs one sync and one message each way, and the next batch carries its commit index.
const pipelineDivisor = 10

// awaitsOwnDisk reports whether a follower holds its commands back for an append, so that more can join them. The wait is bounded,
// because a follower that the leader keeps busy always has an append under way.
func (c *Core) awaitsOwnDisk() bool {
	if c.inflightAppends == 0 || len(c.proposals.queue) == 0 {
		return false
	}
	due := c.proposals.queue[0].QueuedAt.Add(c.config.Heartbeat / pipelineDivisor)
	if !c.now.Before(due) {
		return false
	}
	c.wakeAt(due)
	return true
}

// propose turns queued commands into entries, unless a batch is in flight: commands that arrive meanwhile form
// the next one. A leader waits for the quorum or, if that takes long, for its own disk, whichever is first, so
// that a leader with the slowest disk does not delay the others. A follower waits briefly for its disk.
func (c *Core) propose() {
	// Read raft's current state instead of the view: a proposal is recorded with the term in which it is made.
	s := c.node.BasicStatus()
	term, leads, allCommitted := s.HardState.GetTerm(), s.Lead == c.config.ID, c.appendedIndex <= s.HardState.GetCommit()
	if allCommitted {
		c.batchDelay.recordQuorum(c.now)
	}
	if c.proposals.empty() || s.Lead == raft.None || leads && c.delaysWrites() {
		return
	}
	switch {
	case !leads && (c.unreachable == s.Lead || c.awaitsOwnDisk()):
		return
	case leads && !allCommitted:
		if c.inflightAppends > 0 {
			return
		}
		if quorumWait := c.proposedAt.Add(c.config.Heartbeat / pipelineDivisor); c.now.Before(quorumWait) {
			c.wakeAt(quorumWait)
			return
		}
	case leads && !c.view.SoleMember:
		if ready := c.batchDelay.readyAt(c.now); c.now.Before(ready) {
			c.wakeAt(ready)
			return
		}
	}
	c.proposedAt, c.writeDelay.urgent = c.now, false
	commands := 0
	for {
		b := c.nextBatch(term, leads)
		commands += b.commands
		if b.entry == nil {
			break
		}
		if b.commands == 0 {
			continue // all its commands were answered meanwhile
		}
		err := c.node.Propose(b.entry)
		if errors.Is(err, raft.ErrProposalDropped) {
			// There is no leader, or too much is uncommitted: the commands keep their place and are proposed later.
			c.putBack(b)
			break
		}
		if err != nil {
			c.fail(fmt.Errorf("propose: %w", err))
			break
		}
	}
	c.batchDelay.recordBatch(commands, c.proposedAt)
}
