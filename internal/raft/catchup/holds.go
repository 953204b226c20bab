package catchup

import (
	"sync"
	"time"
)

const (
	// MaxInstallTime is how long the log is kept for a member that has received a snapshot and has not connected since. It
	// verifies the snapshot and starts on it meanwhile.
	MaxInstallTime = 15 * time.Minute
	// MaxStallTime is how long a member that replays the log may acknowledge no entry and still count as catching up.
	MaxStallTime = time.Minute
	// behindAfter is how long a member must have lacked a committed entry to count as catching up. A number of entries would
	// not do, because their sizes differ by a factor of a million.
	behindAfter = 2 * time.Second
)

// Peer is what this member knows about another one.
type Peer struct {
	ID uint64
	// Connected is when the present connection to it was established; zero if there is none.
	Connected time.Time
	// Match is the last entry that it holds durably. It is 0 unless this member leads and the other one responds and follows the log.
	Match uint64
}

// Holds tracks the members that need the log to catch up. The zero value is ready for use, also concurrently.
type Holds struct {
	mu         sync.Mutex
	installing map[uint64]mark // the snapshot that each member has received, and when
	replaying  map[uint64]replay
}

// mark is an index of the log at a time.
type mark struct {
	index uint64
	at    time.Time
}

// replay is the position of a member in the log of this leader.
type replay struct {
	match mark // and when it last advanced
	goal  mark // the commit index when the member last reached its goal
	late  bool // it took longer than behindAfter to reach that goal
}

// Delivered records that a member has received a snapshot that reaches up to index.
func (h *Holds) Delivered(now time.Time, to, index uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.installing == nil {
		h.installing = map[uint64]mark{}
	}
	h.installing[to] = mark{index, now}
}

// Oldest returns the lowest index after which one of the peers needs the log to catch up; ok is false if none does. It is called
// regularly, with all other members and the commit index.
func (h *Holds) Oldest(now time.Time, commit uint64, peers []Peer) (index uint64, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	need := func(i uint64) {
		if !ok || i < index {
			index, ok = i, true
		}
	}
	installing, replaying := map[uint64]mark{}, map[uint64]replay{}
	for _, p := range peers {
		if m, has := h.installing[p.ID]; has {
			need(m.index)
			if !p.Connected.After(m.at) && now.Sub(m.at) < MaxInstallTime {
				installing[p.ID] = m
			}
		}
		r := h.replaying[p.ID]
		if p.Match > 0 && r.observe(now, commit, p.Match) {
			need(p.Match)
		}
		replaying[p.ID] = r
	}
	h.installing, h.replaying = installing, replaying
	return index, ok
}

// observe records the position of the member, and reports whether it is behind and advancing.
func (r *replay) observe(now time.Time, commit, match uint64) bool {
	if match != r.match.index {
		r.match = mark{match, now}
	}
	late := !r.goal.at.IsZero() && now.Sub(r.goal.at) >= behindAfter
	if match >= r.goal.index {
		r.goal, r.late = mark{commit, now}, late && match < commit
	}
	return (late || r.late) && match < commit && now.Sub(r.match.at) < MaxStallTime
}
