package budget

import (
	"maps"
	"slices"
	"time"
)

// checkPeers makes room if work waits. It moves the shares of slow peers to the reserve. If that is full, it drops the peers
// that have not moved for StallTime.
func (p *Pool) checkPeers() {
	p.mu.Lock()
	shares := slices.Collect(maps.Keys(p.watched))
	p.mu.Unlock()
	now := time.Now()
	slow := slices.DeleteFunc(shares, func(s *Share) bool { return !s.observe(now) })
	if p.park(slow) {
		return
	}
	for _, s := range slow {
		if now.Sub(s.since) >= StallTime {
			p.drop(s)
		}
	}
}

// observe records the progress of the share's peer, and reports whether the server keeps waiting for it.
func (s *Share) observe(now time.Time) (slow bool) {
	moved, awaited := s.peer.Progress()
	if !awaited {
		s.since = time.Time{}
		return false
	}
	if s.pace = moved - s.moved; s.pace != 0 || s.since.IsZero() {
		s.moved, s.since = moved, now
	}
	s.awaited++
	return s.awaited >= slowChecks
}

// park shrinks shares or moves them to the reserve if work waits. It returns false if work still waits and one of them did not fit.
func (p *Pool) park(shares []*Share) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting == 0 {
		return true
	}
	all := true
	for _, s := range shares {
		switch {
		case s.state != inPool && s.state != inLane:
		case s.least > 0 && s.least < s.bytes:
			if s.pace < slowBytes {
				p.charge(s, s.least-s.bytes)
				s.bytes = s.least
			}
		case p.parked+s.bytes > p.reserve:
			all = false
		default:
			p.charge(s, -s.bytes)
			s.state = inReserve
			p.charge(s, s.bytes)
		}
	}
	p.dispatch()
	return all || p.waiting == 0
}

// drop ends the call of a share, unless that was released meanwhile.
func (p *Pool) drop(s *Share) {
	p.mu.Lock()
	_, held := p.watched[s]
	if held {
		delete(p.watched, s)
		p.count(s.account.key, Counts{Dropped: 1})
	}
	p.mu.Unlock()
	if held {
		s.peer.Drop(p.stalledError())
	}
}
