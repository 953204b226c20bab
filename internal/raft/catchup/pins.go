package catchup

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// pinTime is how long a report keeps the log for a read replica.
const pinTime = time.Minute

// Pins collects the reports of which log read replicas need. They are kept apart from those for other members, because far less
// is kept for them. The zero value is ready for use, also concurrently.
type Pins struct {
	mu       sync.Mutex
	reported map[uint64]time.Time // by index
}

// Add records that a replica needs the log after index.
func (p *Pins) Add(now time.Time, index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reported == nil {
		p.reported = map[uint64]time.Time{}
	}
	p.reported[index] = now
}

// Indexes returns the indexes that were reported recently, in any order, and forgets the others.
func (p *Pins) Indexes(now time.Time) []uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.reported, func(_ uint64, at time.Time) bool { return now.Sub(at) > pinTime })
	return slices.Collect(maps.Keys(p.reported))
}
