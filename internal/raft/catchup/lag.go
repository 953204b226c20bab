package catchup

import (
	"sync"
	"time"
)

// maxLagMarks limits the commit indexes that a Lag keeps until they are applied (count).
const maxLagMarks = 1024

// Lag tells how far a read replica is behind, from the commit indexes that the leader reports. The replica's own commit index
// would not do, because it ends with the replica's log. A Lag is safe for concurrent use.
type Lag struct {
	mu       sync.Mutex
	complete time.Time // the replica has every write from before
	pending  []mark    // commit indexes that it has not applied, oldest first
	newest   mark
}

// mark is an index of the log at a time.
type mark struct {
	index uint64
	at    time.Time
}

// NewLag returns the Lag of a replica whose last entry has the given time.
func NewLag(lastEntry time.Time) *Lag { return &Lag{complete: lastEntry} }

// Observe records the commit index that the leader has answered to a question at the given time.
func (l *Lag) Observe(asked time.Time, commit, applied uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.newest = mark{commit, asked}
	l.pending = append(l.pending[:min(len(l.pending), maxLagMarks-1)], l.newest)
	l.advance(applied)
}

// Behind returns the age of the oldest write that the replica may lack, and how many entries it is known to lack.
func (l *Lag) Behind(now time.Time, applied uint64) (age time.Duration, entries uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advance(applied)
	return max(now.Sub(l.complete), 0), l.newest.index - min(l.newest.index, applied)
}

// LastContact returns when the leader last answered; the zero time if it never has.
func (l *Lag) LastContact() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.newest.at
}

func (l *Lag) advance(applied uint64) {
	for len(l.pending) > 0 && l.pending[0].index <= applied {
		l.complete, l.pending = l.pending[0].at, l.pending[1:]
	}
}
