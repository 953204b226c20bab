package historycmd

import (
	"errors"
	"math"
	"time"
)

// maxClockError is how far the time of a change may be out of order before it counts as that of a wrong clock
// (milliseconds).
const maxClockError = 60 * 60 * 1000

// timeSearch is a binary search for a time among revisions. Times are in milliseconds since 1970.
type timeSearch struct {
	changeAfter func(rev int64) (int64, error) // as the function of that name

	low, high        int64 // the result is above low, and at most high
	earliest, latest int64 // the times that changes between them can have
}

// searchTime returns the revision before the first change at or after a time.
func searchTime(at, newest int64, changeAfter func(rev int64) (int64, error)) (int64, error) {
	s := timeSearch{changeAfter: changeAfter, high: newest, latest: max(at, time.Now().UnixMilli())}
	var reason error // why nothing is known about low
	for s.high-s.low > 1 {
		middle := s.low + (s.high-s.low)/2
		changed, err := s.timeAfter(middle)
		switch {
		case err != nil && !errors.Is(err, errNotKept):
			return 0, err
		case err == nil && changed >= at:
			s.high, s.latest = middle, min(s.latest, changed)
		default:
			s.low, s.earliest, reason = middle, max(s.earliest, changed), err
		}
	}
	return s.high, reason
}

// timeAfter returns the time of the first change after a revision that was not stamped by a wrong clock. It passes
// those that were in growing steps, and then halves the last step.
func (s *timeSearch) timeAfter(rev int64) (int64, error) {
	wrong, right := rev-1, s.high
	found := int64(math.MaxInt64)
	for step := int64(1); right-wrong > 1; step = min(2*step, s.high) {
		next := wrong + min(step, (right-wrong)/2)
		changed, err := s.changeAfter(next)
		switch {
		case err != nil:
			return 0, err
		case s.possible(changed):
			right, found = next, changed
		default:
			wrong = next
		}
	}
	return found, nil
}

func (s *timeSearch) possible(at int64) bool {
	return at == math.MaxInt64 || at >= s.earliest-maxClockError && at <= s.latest+maxClockError
}
