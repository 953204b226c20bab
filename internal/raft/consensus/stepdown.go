package consensus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/replication"
)

const (
	// slowLogDivisor bounds how long a leader's log may lie behind the commit index before the leader transfers
	// leadership: an election timeout divided by this. An ordinary pause of a disk is shorter.
	slowLogDivisor = 4
	// busyLogBytesPerSecond is the rate from which a log that lies behind is busy rather than slow. What it writes extends the bound
	// of slowLogDivisor by its time at this rate, or bulk writes would pass leadership to a member that is just as busy.
	busyLogBytesPerSecond = 4 << 20
	// maxUnwrittenBytes is how far even a busy log may lie behind.
	maxUnwrittenBytes = 64 << 20
	// stallTimeouts is how many election timeouts a write to the log or applying a group of entries may
	// take before health checks fail. A leader whose log is stalled steps down then.
	stallTimeouts = 2
	// applyTimeouts is how many election timeouts applying a group of entries or a write to the state's files
	// may take before a leader transfers leadership.
	applyTimeouts = replication.StateStallTimeouts
	// transferPauseTimeouts is the minimum time between two transfers of leadership, in election timeouts, so that
	// members whose disks are all slow do not pass leadership around.
	transferPauseTimeouts = 10
	// priorityTicks is how often the leader looks for a member with a higher priority, in ticks.
	priorityTicks = 50
)

// Work is how long the work has taken that a member is doing now; 0 if it does none.
type Work struct {
	Log   time.Duration // a write to the raft log
	Apply time.Duration // applying a group of entries
	State time.Duration // a write to the state's files, if it is slow
}

// Stalled returns an error if this member cannot do its part, because some work has taken too long.
func (w Work) Stalled(election time.Duration) error {
	switch {
	case w.Log > stallTimeouts*election:
		return fmt.Errorf("a write to the raft log has taken %v so far: the disk does not respond", w.Log.Round(time.Millisecond))
	case w.Apply > stallTimeouts*election:
		return fmt.Errorf("applying a batch of commands has taken %v so far: the batch is very large, or the disk of the state does not respond", w.Apply.Round(time.Millisecond))
	}
	return replication.StateStalled(w.State, election)
}

// stepDownMonitor tracks the conditions under which this leader gives up leadership.
type stepDownMonitor struct {
	behindSince     time.Time       // since when the log has lacked entries that the other members have committed
	busy            time.Duration   // what the log has written since then, as the time at busyLogBytesPerSecond
	lastTransfer    time.Time       // when leadership was last transferred
	muted           bool            // this leader sends no heartbeats and appends, so that the others elect a leader
	removalTransfer time.Time       // when leadership was last transferred because this leader is to be removed
	timeoutNow      *raftpb.Message // the last MsgTimeoutNow sent for the latest transfer; nil if there is none
}

// checkLeadership checks once per tick whether this member should go on leading.
func (c *Core) checkLeadership(w Work) {
	m := &c.stepDown
	if !c.view.leads() {
		*m = stepDownMonitor{lastTransfer: m.lastTransfer, removalTransfer: m.removalTransfer}
		return
	}
	c.repeatTimeoutNow()
	if err := (Work{Log: w.Log}).Stalled(c.config.Election); err == nil {
		m.muted = false
	} else if !m.muted && !c.onlyVoter() {
		// Raft has no call with which a leader steps down. It stops sending instead, and the others elect a new one.
		m.muted = true
		c.logger.Error("this leader is stalled and steps down", "why", err.Error())
	}
	if max(w.Apply, w.State) > applyTimeouts*c.config.Election {
		// A group that takes long because it is large takes as long on the others. Beyond this limit it is stuck.
		c.transferToBest("applying commands is stuck")
	}
	if c.diskIsSlow() {
		c.transferToBest("this leader's disk is slower than the others'")
	}
	if c.ticks%priorityTicks == 0 {
		c.transferToPriority()
	}
}

// discountPause keeps the delay of a late tick from counting against this leader's disk or against other members: the
// process did not run, so it could hear from neither.
func (c *Core) discountPause() {
	paused := c.now.Sub(c.lastTick) - c.config.Heartbeat
	if c.lastTick.IsZero() || paused <= c.config.Heartbeat || !c.view.leads() {
		return
	}
	shift := func(t time.Time) time.Time {
		if t.IsZero() || t.After(c.lastTick) {
			return t
		}
		return t.Add(paused)
	}
	c.stepDown.behindSince = shift(c.stepDown.behindSince)
	c.view.Progress = maps.Clone(c.view.Progress) // other goroutines read the old map
	for id, p := range c.view.Progress {
		p.LastActive = shift(p.LastActive)
		c.view.Progress[id] = p
	}
}

// diskIsSlow reports whether this leader's log has been behind the commit index for too long.
func (c *Core) diskIsSlow() bool {
	m := &c.stepDown
	last, err := c.config.Log.LastIndex()
	if err != nil || last >= c.view.Commit {
		m.behindSince = time.Time{}
		return false
	}
	if m.behindSince.IsZero() {
		m.behindSince, m.busy = c.now, 0
	}
	behind := c.now.Sub(m.behindSince)
	m.busy = min(m.busy, behind) // a disk that was fast may be slow now
	writing := min(busyTime(c.inflightBytes), c.config.Election)
	return behind > c.config.Election/slowLogDivisor+m.busy+writing || c.inflightBytes > maxUnwrittenBytes
}

func busyTime(bytes int64) time.Duration {
	return time.Duration(bytes) * (time.Second / busyLogBytesPerSecond)
}

// mayTransfer reports whether the last transfer of leadership is long enough ago for the next one.
func (c *Core) mayTransfer(last time.Time) bool {
	return c.now.Sub(last) >= transferPauseTimeouts*c.config.Election
}

// transferToBest starts a transfer of leadership to the best successor.
func (c *Core) transferToBest(why string) {
	if to := c.successor(0); to != 0 && c.mayTransfer(c.stepDown.lastTransfer) {
		c.stepDown.lastTransfer = c.now
		c.logger.Warn("transferring leadership", "to", fmt.Sprintf("%x", to), "why", why)
		c.startTransfer(to)
	}
}

// transferToPriority transfers leadership to a member with a higher priority that holds everything committed.
func (c *Core) transferToPriority() {
	higher := func(id uint64) bool { return id != c.config.ID && c.peer(id).priority > c.config.Priority }
	if !c.leaderReady || !slices.ContainsFunc(c.conf.GetVoters(), higher) {
		return
	}
	if to := c.successor(c.view.Commit); to != 0 && higher(to) && c.mayTransfer(c.stepDown.lastTransfer) {
		c.stepDown.lastTransfer = c.now
		c.logger.Info("transferring leadership to a member with a higher priority", "to", fmt.Sprintf("%x", to))
		c.startTransfer(to)
	}
}

// transferBeforeRemoval starts a transfer of leadership because this leader is to be removed: otherwise the others
// would notice its absence only after the election timeout. It reports whether the removal has to wait. It does not
// wait if there is no successor or none took over in time.
func (c *Core) transferBeforeRemoval() bool {
	if c.node.BasicStatus().LeadTransferee != raft.None {
		return true
	}
	to := c.successor(0)
	if to == 0 || !c.mayTransfer(c.stepDown.removalTransfer) {
		return false
	}
	c.stepDown.removalTransfer = c.now
	c.logger.Info("transferring leadership before this member is removed", "to", fmt.Sprintf("%x", to))
	c.startTransfer(to)
	return true
}

// successor returns the voter that should lead next, of the responsive ones that hold the log up to minMatch; 0 if
// there is none. Priority decides only among those that hold everything committed, because nobody can write while the
// successor catches up.
func (c *Core) successor(minMatch uint64) uint64 {
	type candidate struct {
		id       uint64
		priority int
		match    uint64
	}
	var all []candidate
	for id, p := range c.view.Progress {
		if !p.Learner && p.Active && !p.NeedsSnapshot && p.Match >= minMatch {
			all = append(all, candidate{id, c.peer(id).priority, p.Match})
		}
	}
	if len(all) == 0 {
		return 0
	}
	return slices.MaxFunc(all, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(min(a.match, c.view.Commit), min(b.match, c.view.Commit)),
			cmp.Compare(a.priority, b.priority), cmp.Compare(a.match, b.match), cmp.Compare(b.id, a.id),
		)
	}).id
}

// Successor returns the best successor of this leader, 0 if there is none. others is false if there is no other member.
func (c *Core) Successor(now time.Time) (to uint64, others bool) {
	c.setTime(now)
	c.updateProgress() // a new leader may have heard from more members since the last tick
	return c.successor(0), len(c.view.Progress) > 0
}

// TransferLeader starts a transfer of leadership to a voter, if this member leads.
func (c *Core) TransferLeader(now time.Time, to uint64) {
	c.setTime(now)
	c.startTransfer(to)
}

func (c *Core) startTransfer(to uint64) {
	b := c.node.BasicStatus()
	if b.RaftState != raft.StateLeader {
		return // raft would ask the leader to do it
	}
	if b.LeadTransferee != to {
		c.stepDown.timeoutNow = nil
	}
	c.node.TransferLeader(to)
}

// repeatTimeoutNow sends the last MsgTimeoutNow again while its transfer goes on. A member ignores it until it has
// applied the change that made it a voter, and raft itself sends it once. No entry follows it in the log, because raft
// accepts no proposals during a transfer.
func (c *Core) repeatTimeoutNow() {
	if m := c.stepDown.timeoutNow; m != nil && c.node.BasicStatus().LeadTransferee == m.GetTo() {
		c.effects.Messages = append(c.effects.Messages, m)
	}
}
