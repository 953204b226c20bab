package sim

import (
	"context"
	"errors"
	"time"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/raft/retention"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

const (
	// jobInterval is the time between two runs of a member's background jobs.
	jobInterval = time.Second
	// gcRows is how many rows of history a step of the physical compaction reads.
	gcRows = 100
)

// jobs runs the background jobs of a member.
func (p *process) jobs() {
	p.later(jobInterval, p.jobs)
	if disk := p.member.state; p.sim.happens(p.sim.setting.flush) {
		disk.Flush(p.sim.rand.IntN(disk.Unflushed() + 1))
	}
	if p.machine.KV().GCPending() {
		if _, _, err := p.machine.KV().GC(context.Background(), gcRows); err != nil {
			p.exits(err)
			return
		}
	}
	if _, err := p.machine.KV().ExpireHistory(archive.At(p.now().UnixMilli()), gcRows); err != nil {
		p.exits(err)
		return
	}
	if err := p.compactLog(); err != nil {
		p.exits(err)
		return
	}
	p.notifyProgress()
	p.disconnectRemoved()
	p.publish()
	p.raiseLevel()
	p.askForPromotion()
}

// compactLog truncates the log as maintenance.LogCompactor does.
func (p *process) compactLog() error {
	durable, err := p.machine.DurableApplied()
	if err != nil {
		return err
	}
	to := p.machine.Applied().Index
	to = min(to-min(to, p.sim.setting.keepEntries), p.core.CompactableIndex(), durable.Index)
	for _, h := range p.holds.Holds(p.now(), p.core.View().Progress) {
		if h.Holder != retention.Replica { // the logs are too small for caps, so this is how a replica loses the log
			to = min(to, h.Index)
		}
	}
	return p.log.Compact(to)
}

// publish announces this member, its data directory and its release, until they are in the member list.
func (p *process) publish() {
	local, ok := p.machine.Members().Get(membership.ID(p.member.id))
	if ok && local.Incarnation == p.log.ID() && local.Level == p.member.level {
		p.published, p.member.lost = true, false
		return
	}
	p.propose(&command.MemberPublish{
		ID: p.member.id, Name: p.member.name, Incarnation: p.log.ID(), Level: p.member.level, Version: "simulated",
	}, ignoreResult)
}

// raiseLevel lets the leader raise the feature level of the cluster when all members support the next one.
func (p *process) raiseLevel() {
	lowest := uint32(command.Level)
	for _, m := range p.machine.Members().List() {
		lowest = min(lowest, m.Level)
	}
	if p.view.Leader == p.member.id && lowest > p.machine.Level() {
		p.sim.trace("%s raises the feature level of the cluster to %d", p.member.name, lowest)
		p.propose(&command.ClusterLevel{Level: lowest}, ignoreResult)
	}
}

func ignoreResult(*replication.Result, error) {}

// propose proposes a command. answered is called once, unless the process ends before.
func (p *process) propose(op command.Op, answered func(*replication.Result, error)) *consensus.Proposal {
	p.lastID++
	if p.machine.Level() >= command.Authors {
		op = command.Authenticated{Caller: command.Identity{Address: p.member.name}, Op: op}
	}
	op = p.machine.Shrink(op, command.MaxEntryBytes)
	encoded, err := command.AppendEncoded(nil, command.Command{ID: p.lastID, Op: op})
	p.member.must(err)
	proposal := &consensus.Proposal{
		Proposal: replication.Proposal{ID: p.lastID, Op: op, Encoded: encoded, Waiter: answered},
	}
	p.submit(proposal)
	return proposal
}

// change proposes a membership change.
func (p *process) change(c command.MemberChange, answered func(*replication.Result, error)) {
	p.lastID++
	encoded, err := replication.EncodeConfChange(p.lastID, c)
	p.member.must(err)
	p.submit(&consensus.Proposal{
		Proposal: replication.Proposal{ID: p.lastID, IsChange: true, Encoded: encoded, Waiter: answered},
	})
}

func (p *process) submit(proposal *consensus.Proposal) {
	proposal.QueuedAt = p.now()
	p.core.Propose(p.now(), []*consensus.Proposal{proposal})
	p.advance()
}

// fetch fetches the state from another member and restarts this one with it.
func (p *process) fetch(needed *consensus.NeededSnapshot) {
	if p.fetching {
		return
	}
	source := p.source(needed.Index)
	if source == nil {
		return // the leader asks again
	}
	s, m := p.sim, p.member
	s.trace("%s fetches the state from %s: the leader's log does not reach back to it", m.name, source.member.name)
	p.fetching = true
	rows, err := copyState(source)
	m.must(err)
	source.reportTransfer(rows.at.Index)
	p.later(s.between(0, 2*time.Second), func() {
		p.fetching = false
		if rows.at.Index < needed.Index || source.member.process != source {
			return
		}
		m.stop(killed)
		if err := m.installFetched(rows); err != nil {
			s.trace("%s cannot install the fetched state: %v", m.name, err)
			if !errors.Is(err, raftlog.ErrStateTooOld) {
				s.history.Fail("%s cannot install the state of %s: %v", m.name, source.member.name, err)
			}
		}
		m.start()
	})
}

// source returns a connected voter whose state reaches an entry, a follower if possible. The leader may be unknown.
func (p *process) source(least uint64) *process {
	var leader *process
	for _, m := range p.sim.members {
		known, ok := p.machine.Members().Get(membership.ID(m.id))
		if p.links[m.id] == nil || m.process == nil || m.process.paused || known.Learner || m.process.machine.Applied().Index < least {
			continue
		}
		if m.id == p.view.Leader {
			leader = m.process
		} else if ok {
			return m.process
		}
	}
	return leader
}

// reportTransfer lets this member and all voters keep the log after an entry.
func (p *process) reportTransfer(index uint64) {
	p.holdLog(index)
	for _, m := range p.sim.members {
		known, ok := p.machine.Members().Get(membership.ID(m.id))
		if voter := m.process; ok && !known.Learner && p.links[m.id] != nil && voter != nil && !voter.paused {
			voter.holdLog(index)
		}
	}
}

func (p *process) holdLog(index uint64) {
	p.holds.Add(retention.Hold{Holder: retention.CatchingUp, Index: index, Until: p.now().Add(retention.ReportTime)})
}

// stateCopy is a copied state.
type stateCopy struct {
	at           state.Position
	keys, values [][]byte
}

func copyState(from *process) (c stateCopy, err error) {
	view, err := from.machine.View()
	if err != nil {
		return c, err
	}
	c.at = view.Applied
	rows, err := view.Rows(nil)
	if err != nil {
		return c, errors.Join(err, view.Close())
	}
	for rows.Next() {
		c.keys, c.values = append(c.keys, append([]byte(nil), rows.Key()...)), append(c.values, append([]byte(nil), rows.Value()...))
	}
	return c, errors.Join(rows.Close(), view.Close())
}

// maxInstalls is how often a member starts to install a fetched state. A bad disk fails one of fifty writes.
const maxInstalls = 100

// installFetched installs a fetched state. If the disk fails, the next start of the member does it again, because the fetched
// files are still there.
func (m *member) installFetched(c stateCopy) error {
	err := m.install(c)
	for starts := 1; starts < maxInstalls && err != nil && !errors.Is(err, raftlog.ErrStateTooOld); starts++ {
		m.sim.trace("%s starts again to install the fetched state: %v", m.name, err)
		m.disk.Kill()
		err = m.install(c)
	}
	return err
}

// install replaces the state of a stopped member by a copy, and lets its log begin there.
func (m *member) install(c stateCopy) error {
	m.sim.count.Snapshots++
	l, err := m.openLogAt(c.at)
	if err != nil {
		return err
	}
	id := l.ID()
	if err := l.Close(); err != nil {
		return err
	}
	next := storage.NewMemoryDisk()
	e, err := storage.Open(storage.Options{Memory: next})
	if err != nil {
		return err
	}
	b, err := state.NewBuilder(e)
	if err != nil {
		return err
	}
	for i := range c.keys {
		if err := b.Add(c.keys[i], c.values[i]); err != nil {
			return err
		}
	}
	if _, err := b.Finish(membership.ID(m.id), clusterID, id); err != nil {
		return err
	}
	m.state = next
	return e.Close()
}

// openLogAt returns the log, which begins after a position: a new one if there is none.
func (m *member) openLogAt(at state.Position) (*raftlog.Log, error) {
	exists, err := raftlog.Exists(m.disk, m.logOptions().Dir)
	if err != nil {
		return nil, err
	}
	if !exists {
		return raftlog.Create(m.logOptions(), raftlog.Origin{ID: m.sim.rand.Uint64() | 1, Index: at.Index, Term: at.Term})
	}
	l, err := raftlog.Open(m.logOptions())
	if err != nil {
		return nil, err
	}
	if err := l.Reset(at.Index, at.Term); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}
