package catchup

import (
	"log/slog"
	"strconv"
	"time"
)

const (
	// MaxFutilePacing is how long writes have the longest delay for a member that does not gain even so.
	MaxFutilePacing = time.Minute
	// MaxPacingTime bounds how long writes are delayed for one member in all.
	MaxPacingTime = time.Hour
	// PaceInterval is the time between two calls of Pacer.Delay.
	PaceInterval = 2 * time.Second
	// forgetAfter is how long a member has not been replaying when its delay and its limits are forgotten.
	forgetAfter = time.Minute
	// minWriteDelay is the first delay that is tried.
	minWriteDelay = time.Millisecond
)

// Pacer decides by how much the leader delays writes, so that members that replay the log gain on it. It aims at writes at half to
// three quarters of a member's speed. It counts revisions, because a delay makes entries fewer and larger. One goroutine uses it.
type Pacer struct {
	Limit   time.Duration // the longest delay that the operator allows
	Log     *slog.Logger
	members map[uint64]*pace
}

// pace is the delay that one member needs.
type pace struct {
	seen           time.Time
	leader, member int64 // their revisions at that time
	delay          time.Duration
	paced, futile  time.Duration // how long there was a delay; how long the longest one has not helped
}

// Delay returns the delay until the next call. It takes the revision of the leader, and by ID those of the members that have just
// reported that they replay the log. Members that are silent or do not advance cause no delay.
func (p *Pacer) Delay(now time.Time, revision int64, replaying map[uint64]int64) (delay time.Duration) {
	if p.members == nil {
		p.members = map[uint64]*pace{}
	}
	for id, reached := range replaying {
		m := p.members[id]
		if m == nil {
			p.members[id] = &pace{seen: now, leader: revision, member: reached}
			continue
		}
		if replayed := reached - m.member; replayed > 0 && !m.exhausted() {
			m.adjust(p.Limit, min(now.Sub(m.seen), 2*PaceInterval), revision-m.leader, replayed)
			if m.exhausted() {
				p.Log.Warn("writes are not delayed any longer for a member that is too slow, so it may never catch up: "+
					"raise --catch-up-write-delay, or give that member a faster disk, processor or network",
					"member", strconv.FormatUint(id, 16), "revisions-behind", revision-reached)
				continue
			}
			delay = max(delay, m.delay)
		}
		m.seen, m.leader, m.member = now, revision, reached
	}
	for id, m := range p.members {
		if now.Sub(m.seen) >= forgetAfter {
			delete(p.members, id)
		}
	}
	return delay
}

func (m *pace) exhausted() bool { return m.futile >= MaxFutilePacing || m.paced >= MaxPacingTime }

// adjust takes how many revisions were written and replayed in the time that has passed.
func (m *pace) adjust(limit, passed time.Duration, written, replayed int64) {
	if m.delay > 0 {
		m.paced += passed
	}
	if m.delay == limit && written >= replayed {
		m.futile += passed
	} else {
		m.futile = 0
	}
	switch {
	case m.delay == 0 && 10*written < 9*replayed: // it gains without help
	case 4*written > 3*replayed:
		m.delay = min(max(m.delay*3/2, minWriteDelay), limit)
	case 2*written < replayed:
		if m.delay = m.delay * 3 / 4; m.delay < minWriteDelay {
			m.delay = 0
		}
	}
}
