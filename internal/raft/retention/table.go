package retention

import (
	"slices"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/raft/consensus"
)

// Holder is a kind of reader of the log.
type Holder int

// The holders.
const (
	Recent     Holder = iota // whichever member comes back after a short absence
	Replica                  // a read replica, whether it keeps up or catches up
	Follower                 // any other member that this one leads
	Backup                   // a store of the continuous backup
	CatchingUp               // a member that fetches, installs or replays, and makes progress
)

// Cap returns the most log that is kept for a holder on a large disk (bytes). It trades disk space against the cost of
// losing the log: a transfer of the state, a gap in the backup, or a transfer that never ends.
func (h Holder) Cap() int64 {
	return [...]int64{Recent: 32 << 20, Replica: 512 << 20, Follower: 1 << 30, Backup: 1 << 30, CatchingUp: 64 << 30}[h]
}

const (
	// ReportTime is how long a reported hold lasts.
	ReportTime = time.Minute
	// silenceTime is how long the leader holds the log for a member that does not respond. It covers a restart.
	silenceTime = 30 * time.Second
)

// Hold says that a holder needs the entries after Index, up to and including the time Until.
type Hold struct {
	Holder Holder
	Index  uint64
	Until  time.Time
}

// Table has the holds of other members. The zero value is ready for use, also concurrently. It reads no clock.
type Table struct {
	mu       sync.Mutex
	reported []Hold
}

// Add adds a hold. It does not replace earlier ones, because reports do not say which member they are for.
func (t *Table) Add(h Hold) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reported = append(t.reported, h)
}

// Holds returns the holds that have not expired: those that were added, and one for each member that this one leads.
func (t *Table) Holds(now time.Time, led map[uint64]consensus.Progress) []Hold {
	expired := func(h Hold) bool { return now.After(h.Until) }
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reported = slices.DeleteFunc(t.reported, expired)
	holds := slices.Clone(t.reported)
	for _, p := range led {
		h := Hold{Follower, p.Match, p.LastActive.Add(silenceTime)}
		if p.Replica {
			h.Holder = Replica
		}
		if !p.NeedsSnapshot && !expired(h) {
			holds = append(holds, h)
		}
	}
	return holds
}
