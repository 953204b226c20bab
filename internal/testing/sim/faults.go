package sim

import (
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/testing/sim/disk"
)

// noticeTime is how long it takes until an operator notices a member that does not come back.
const noticeTime = 20 * time.Second

// removalTime is how long after an operator's request a removal may still take effect.
const removalTime = 30 * time.Second

// upgradePause is the time between the upgrades of two members.
const upgradePause = 3 * time.Second

// begin begins a fault and returns the function that ends it. It returns false if the fault cannot occur now.
func (s *Sim) begin(verb string, all []*member) (end func(), ok bool) {
	if len(all) > 0 && all[0].process == nil && slices.Contains([]string{"kill", "crash", "stop"}, verb) {
		return nil, false
	}
	switch verb {
	case "kill":
		return s.hold(all, killed), true
	case "crash":
		return s.hold(all, powerLoss), true
	case "crash-all":
		return s.hold(slices.Clone(s.members), powerLoss), true
	case "crash-voters":
		s.powerCut = func() {
			restart := s.hold(slices.Clone(s.members), powerLoss)
			s.after(s.between(0, time.Second), restart)
		}
		s.hold(slices.Clone(s.members), powerLoss)() // they restart at once and elect a leader
		return func() { s.powerCut = nil }, true
	case "stop":
		return s.hold(all, closed), true
	case "damage", "wipe":
		m := all[0]
		joined := m.id > uint64(len(s.founders)) // with empty disks it would have to join again
		if !s.mayLoseData(m) || verb == "wipe" && (joined || len(s.founders) == 1) {
			return nil, false // a wiped founder of one would found another cluster
		}
		m.lost = true
		if verb == "damage" {
			end := s.hold(all, closed)
			return end, m.disk.FlipBit()
		}
		return s.wipe(m), true
	case "pause":
		return s.pause(all[0])
	case "cut":
		return s.cutAll([][2]*member{{all[0], all[1]}, {all[1], all[0]}}), true
	case "mute":
		return s.cutAll([][2]*member{{all[0], all[1]}}), true
	case "isolate":
		var list [][2]*member
		for _, m := range s.members {
			if m != all[0] {
				list = append(list, [2]*member{all[0], m}, [2]*member{m, all[0]})
			}
		}
		return s.cutAll(list), true
	case "slow-disk":
		all[0].disk.Faults = disk.Faults{SlowSyncs: 0.1, SlowSync: s.between(100*time.Millisecond, 5*time.Second)}
		return func() { all[0].disk.Faults = disk.Faults{} }, true
	case "bad-disk":
		all[0].disk.Faults = disk.Faults{WriteErrors: 0.02, SyncErrors: 0.02}
		return func() { all[0].disk.Faults = disk.Faults{} }, true
	}
	return nil, s.operate(verb, all)
}

// operate carries out a request of an operator.
func (s *Sim) operate(verb string, all []*member) bool {
	switch verb {
	case "join":
		if s.pending > 0 || len(s.running())-s.replicas() >= maxMembers {
			return false
		}
		s.join(false)
		return true
	case "replica":
		if s.replicas() >= maxReplicas {
			return false
		}
		s.join(true)
		return true
	case "remove":
		if s.dataLost() {
			return false // the others may need every remaining member for a quorum
		}
		for _, m := range all {
			s.remove(m)
		}
		return true
	case "upgrade":
		if s.upgrades > 0 {
			return false
		}
		for _, m := range s.members {
			if m.gone {
				continue
			}
			s.upgrades++
			s.after(time.Duration(s.upgrades-1)*upgradePause, func() {
				m.level = command.Level
				restart := s.hold([]*member{m}, closed)
				s.after(s.between(0, upgradePause), func() {
					restart()
					s.upgrades--
				})
			})
		}
		return true
	case "transfer":
		leader := s.find("leader")
		if leader == nil || leader.process.paused {
			return false
		}
		p := leader.process
		to, _ := p.core.Successor(p.now())
		if to == 0 {
			return false
		}
		p.core.TransferLeader(p.now(), to)
		p.advance()
		return true
	}
	return false
}

// voted checks a vote. A planned power failure follows before the next write of the voter ends.
func (s *Sim) voted(m *member, term uint64, candidate *member) {
	s.history.Voted(m.name, term, candidate.name)
	if s.powerCut != nil {
		s.after(s.between(0, disk.MinSync), s.powerCut)
		s.powerCut = nil
	}
}

// hold stops members until the returned function is called.
func (s *Sim) hold(all []*member, how exit) (end func()) {
	for _, m := range all {
		m.holds++
		m.stop(how)
	}
	return func() {
		for _, m := range all {
			m.holds--
			m.start()
		}
	}
}

func (s *Sim) pause(m *member) (end func(), ok bool) {
	p := m.process
	if p == nil || p.paused {
		return nil, false
	}
	p.paused = true
	return p.resume, true
}

func (s *Sim) cutAll(list [][2]*member) (end func()) {
	for _, c := range list {
		s.cut(c[0], c[1])
	}
	return func() {
		for _, c := range list {
			s.mend(c[0], c[1])
		}
	}
}

// mayLoseData reports whether a member may lose its data now: the others must be able to continue without it, no other member
// may have lost data that is not replaced yet, and none may be about to leave.
func (s *Sim) mayLoseData(m *member) bool {
	if s.pending > 0 || s.dataLost() || s.removal > 0 && s.now-s.removal < removalTime || m.process == nil || m.process.learners() > 0 {
		return false
	}
	voters := len(m.process.machine.ConfState().GetVoters())
	return m.replica || voters >= 3 && len(s.running())-s.replicas() >= voters
}

// dataLost reports whether a member has lost its data and is not replaced yet.
func (s *Sim) dataLost() bool {
	return slices.ContainsFunc(s.members, func(m *member) bool { return m.lost })
}

// wipe removes everything from a member's disks. It then starts as it did the first time, with the same ID.
func (s *Sim) wipe(m *member) (end func()) {
	restart := s.hold([]*member{m}, powerLoss)
	m.disk, m.state = disk.New(s.rand), storage.NewMemoryDisk()
	m.createData(s.founders)
	return func() {
		restart()
		s.after(noticeTime, func() { s.noticeLoss(m) })
	}
}

// noticeLoss ends a member that has lost its data and still runs: if it knows no present member, none can tell it.
func (s *Sim) noticeLoss(m *member) {
	switch p := m.process; {
	case m.gone || p != nil && p.published:
	case p == nil || p.paused:
		s.after(noticeTime, func() { s.noticeLoss(m) })
	default:
		p.exits(consensus.ErrDataLost)
	}
}
