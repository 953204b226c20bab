package storage

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// stallTimeout is how long an operation counts as stalled after Pebble's last report. Pebble reports it every
// two seconds after it has taken five seconds.
const stallTimeout = 5 * time.Second

const (
	// sameOperation is how far apart the start times in two reports may be for them to count as the same operation.
	sameOperation = time.Second
	// maxSuspects limits the files whose last slow operation is remembered (count).
	maxSuspects = 1024
)

// stall describes the longest disk operation that has not returned.
type stall struct {
	mu       sync.Mutex
	path     string
	began    time.Time
	reported time.Time

	suspects map[string]suspect // by file
}

// suspect is an operation that Pebble has reported as slow.
type suspect struct{ began, firstReported time.Time }

// confirms reports whether an operation was reported before. The first report proves nothing: after a pause of the
// process, every operation that was under way has taken as long as the pause, and then returns at once.
func (s *stall) confirms(i pebble.DiskSlowInfo, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	began := now.Add(-i.Duration)
	if known, ok := s.suspects[i.Path]; ok && began.Sub(known.began).Abs() < sameOperation {
		return now.Sub(known.firstReported) >= sameOperation
	}
	if s.suspects == nil || len(s.suspects) >= maxSuspects {
		s.suspects = map[string]suspect{}
	}
	s.suspects[i.Path] = suspect{began, now}
	return false
}

// report records a slow operation. It returns true if the operation was not known before.
func (s *stall) report(i pebble.DiskSlowInfo, now time.Time) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	began := now.Add(-i.Duration)
	over := now.Sub(s.reported) > stallTimeout
	if !over && s.path != i.Path && !began.Before(s.began) {
		return false // the known operation has taken longer
	}
	first = over || s.path != i.Path
	s.path, s.began, s.reported = i.Path, began, now
	return first
}

// duration returns how long the operation has been stalled, or 0 if there is none.
func (s *stall) duration(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reported.IsZero() || now.Sub(s.reported) > stallTimeout {
		return 0
	}
	return now.Sub(s.began)
}

// DiskStall returns how long a write or sync of the engine's files has been stalled. It returns 0 if that is
// less than five seconds, or was reported only once.
func (e *Engine) DiskStall() time.Duration { return e.stall.duration(time.Now()) }

// diskSlow handles Pebble's reports of slow operations, which are repeated until the operation returns.
func (e *Engine) diskSlow(i pebble.DiskSlowInfo) {
	if !e.space.Blocked() && e.stall.confirms(i, time.Now()) && e.stall.report(i, time.Now()) {
		e.log.Warn("slow disk operation on the state: the disk does not respond; reads and writes continue until the memtables are full",
			"operation", i.OpType.String(), "file", i.Path, "took", i.Duration.String())
	}
}
