package catchup

import (
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/base/units"
)

// Obstacle returns why a member does not catch up and what the operator can do about it, as two clauses. They are
// empty if waiting is enough.
func (s Status) Obstacle() (cause, remedy string) {
	switch {
	case s.MissingBytes > 0:
		return fmt.Sprintf("its disk lacks about %s for the cluster's state", units.FormatSize(s.MissingBytes)),
			"free that much space or enlarge the volume, and it continues by itself"
	case s.Outpaced && s.Phase == Fetching:
		return "the log was truncated before it had replayed the writes since its last snapshot",
			"give it a faster link or disk, raise --snapshot-rate if that is set, free disk space on the voters, " +
				"or set --catch-up-write-delay on them, which slows all writers down while it replays"
	case s.Outpaced:
		return "the cluster writes faster than it replays the log",
			"give it a faster link, disk or processor, or set or raise --catch-up-write-delay on the voters, " +
				"which slows all writers down until it has caught up"
	}
	return "", ""
}

// Replay follows a member that replays the log. The zero value is ready for use by one goroutine.
type Replay struct {
	estimator  Estimator
	applied    uint64
	advancedAt time.Time // when the member last applied an entry
	gainedAt   time.Time // when its backlog last shrank, or was first observed
}

// Observe takes the leader's commit index and the member's applied index. The member is outpaced if it keeps applying
// entries and has not gained for estimateWindow. One that applies nothing has another problem, which fewer writes
// would not solve.
func (r *Replay) Observe(now time.Time, commit, applied uint64) Status {
	s := r.estimator.Observe(now, commit-min(commit, applied))
	if r.gainedAt.IsZero() || s.SecondsLeft > 0 {
		r.gainedAt = now
	}
	if applied != r.applied {
		r.applied, r.advancedAt = applied, now
	}
	s.Phase = Replaying
	s.Outpaced = now.Sub(r.gainedAt) >= estimateWindow && now.Sub(r.advancedAt) < estimateWindow
	return s
}
