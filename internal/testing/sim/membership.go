package sim

import (
	"time"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/testing/sim/disk"
)

// changeRetry is the time between two attempts to change the membership.
const changeRetry = 2 * time.Second

// contact returns a running member through which an operator changes the membership, or nil.
func (s *Sim) contact() *process {
	var usable []*process
	for _, m := range s.members {
		if m.process != nil && !m.process.paused && m.process.knows(m) {
			usable = append(usable, m.process)
		}
	}
	if len(usable) == 0 {
		return nil
	}
	return usable[s.rand.IntN(len(usable))]
}

// join adds a new machine to the cluster, as a learner that becomes a voter when it has caught up, or as a read
// replica.
func (s *Sim) join(replica bool) {
	m := s.addMember()
	m.replica = replica
	s.pending++
	s.trace("%s is to join", m.name)
	s.addLearner(m)
}

// addLearner proposes the addition of a member until it is in the member list.
func (s *Sim) addLearner(m *member) {
	retry := func() { s.after(changeRetry, func() { s.addLearner(m) }) }
	p := s.contact()
	switch {
	case p == nil:
		retry()
	case p.machine.Members().Removed(membership.ID(m.id)):
		m.gone = true // an operator has removed it before it could start
		s.pending--
	case p.knows(m):
		s.copyToNewMember(m)
	case m.replica:
		p.change(command.MemberChange{Kind: command.AddReplica, Member: m.id, PeerURLs: m.peerURLs()}, ignoreResult)
		retry()
	case p.learners() > 0:
		retry() // etcd allows one learner at a time
	default:
		p.change(command.MemberChange{Kind: command.AddLearner, Member: m.id, PeerURLs: m.peerURLs()}, ignoreResult)
		retry()
	}
}

func (p *process) learners() (n int) {
	for _, m := range p.machine.Members().List() {
		if m.Learner && !m.Replica {
			n++
		}
	}
	return n
}

// copyToNewMember copies the state of a member that knows the new one, and starts the new one with it.
func (s *Sim) copyToNewMember(m *member) {
	for _, from := range s.running() {
		p := from.process
		if p.machine.Members().Removed(membership.ID(m.id)) {
			m.gone = true
			s.pending--
			return
		}
		if p.paused || !p.knows(m) {
			continue
		}
		c, err := copyState(p)
		m.must(err)
		p.reportTransfer(c.at.Index)
		s.after(s.between(0, time.Second), func() {
			if err := m.install(c); err != nil {
				s.trace("%s cannot install the state: %v", m.name, err)
				m.disk, m.state = disk.New(s.rand), storage.NewMemoryDisk()
				s.copyToNewMember(m)
				return
			}
			s.pending--
			m.start()
		})
		return
	}
	s.after(changeRetry, func() { s.copyToNewMember(m) })
}

// remove lets an operator remove a member once, through a random other one.
func (s *Sim) remove(m *member) {
	if p := s.contact(); p != nil && p.mayRemove(m) {
		s.trace("%s is to be removed through %s", m.name, p.member.name)
		s.count.Changes++
		s.removal = s.now
		p.change(command.MemberChange{Kind: command.RemoveMember, Member: m.id}, func(*replication.Result, error) {})
	}
}

// mayRemove reports whether a member allows the removal of another one. The rules are etcd's: a majority of the remaining
// voters must have started and, unless the member to be removed is disconnected, a majority of them must be connected. They
// are checked with what the member knows that gets the request.
func (p *process) mayRemove(m *member) bool {
	remaining, started, connected := 0, 0, 0
	for _, other := range p.machine.Members().List() {
		if other.Learner || uint64(other.ID) == m.id {
			continue
		}
		remaining++
		if other.Name != "" {
			started++
		}
		if uint64(other.ID) == p.member.id || p.links[uint64(other.ID)] != nil {
			connected++
		}
	}
	majority := remaining/2 + 1
	alive := m == p.member || p.links[m.id] != nil
	return p.knows(m) && started >= majority && (!alive || connected >= majority)
}

// replace removes a member that has lost its data, and adds a new one afterwards.
func (s *Sim) replace(m *member) {
	s.pending++
	s.trace("%s has lost its data and is to be replaced", m.name)
	s.removeLost(m)
}

func (s *Sim) removeLost(m *member) {
	p := s.contact()
	if p != nil && p.machine.Members().Removed(membership.ID(m.id)) {
		m.lost = false
		s.pending--
		s.join(m.replica)
		return
	}
	if p != nil {
		s.remove(m)
	}
	s.after(changeRetry, func() { s.removeLost(m) })
}

// askForPromotion lets a learner ask the leader to make it a voter.
func (p *process) askForPromotion() {
	local, ok := p.machine.Members().Get(membership.ID(p.member.id))
	if !ok || !local.Learner || local.Replica || p.links[p.view.Leader] == nil {
		return
	}
	leader := p.sim.byID[p.view.Leader].process
	if leader == nil || leader.paused || leader.view.Leader != leader.member.id {
		return
	}
	// etcd's rule: the learner must have nine tenths of the committed log.
	if leader.view.Progress[p.member.id].Match*10 >= leader.view.Commit*9 {
		p.sim.count.Changes++
		leader.change(command.MemberChange{Kind: command.PromoteMember, Member: p.member.id}, ignoreResult)
	}
}
