package catchup

import (
	"testing"
	"time"
)

func TestLagIsTheAgeOfTheNewestAppliedCommitIndex(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	l := NewLag(at(100))
	want := func(now int64, applied uint64, seconds time.Duration, entries uint64) {
		t.Helper()
		if age, n := l.Behind(at(now), applied); age != seconds*time.Second || n != entries {
			t.Errorf("at %d with %d applied: %v and %d entries", now, applied, age, n)
		}
	}
	want(130, 5, 30, 0) // no leader has answered since the start
	l.Observe(at(131), 10, 5)
	l.Observe(at(132), 20, 5)
	want(132, 9, 32, 11)
	want(133, 10, 2, 10)
	want(133, 25, 1, 0)
	want(500, 25, 368, 0) // cut off
	for i := range int64(2 * maxLagMarks) {
		l.Observe(at(1000+i), uint64(100+i), 25)
	}
	if len(l.pending) != maxLagMarks {
		t.Errorf("%d marks are kept", len(l.pending))
	}
	want(1000+2*maxLagMarks, 99+2*maxLagMarks, 1, 0)
}
