package sick

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/keelson-db/keelson/test/harness"
)

// These are numbers of calls, of which the load makes twenty a second.
const (
	// settledCalls must succeed in a row while the member is sick, and returnCalls while it is well.
	settledCalls, returnCalls = 100, 40
	// maxCalls is how long such a row is awaited. A client takes 13 seconds to leave a frozen member.
	maxCalls = 600
	// strideCalls is how far the row moves on when it has a failure.
	strideCalls = 20
)

// sickCalls returns the number of calls for which a sickness lasts at least, since some take a while to show.
func sickCalls() int {
	if *long {
		return 300
	}
	return settledCalls
}

// row is the last calls that awaitCalm has looked at.
type row struct {
	calls []harness.Attempt
	end   int // the number of the call after them
}

// awaitCalm lets at least some calls pass, and waits until the last ones have all succeeded, or maxCalls have passed.
func (c *cluster) awaitCalm(t *testing.T, atLeast, inARow int) row {
	first := c.load.Begun()
	for end := first + max(atLeast, inARow); ; end += strideCalls {
		last := row{c.load.Attempts(t, end-inARow, end), end}
		if last.err() == nil || end >= first+maxCalls {
			return last
		}
	}
}

func (r row) err() error {
	failed := failures(r.calls)
	if len(failed) == 0 {
		return nil
	}
	kinds := map[string]int{}
	for _, call := range failed {
		kinds[fmt.Sprintf("write=%t %.150s", call.Write, call.Err)]++
	}
	return fmt.Errorf("%d of the last %d calls have failed: %v", len(failed), len(r.calls), kinds)
}

// percentFailed rounds up, so that no failure is hidden.
func (r row) percentFailed() int {
	return int(math.Ceil(100 * float64(len(failures(r.calls))) / float64(len(r.calls))))
}

func failures(calls []harness.Attempt) []harness.Attempt {
	return slices.DeleteFunc(slices.Clone(calls), func(call harness.Attempt) bool { return call.Err == nil })
}

// longestGap returns the longest time without an acknowledged write while the calls began.
func longestGap(calls []harness.Attempt) (gap time.Duration) {
	end := calls[len(calls)-1].Begin
	moments := []time.Time{calls[0].Begin, end}
	for _, call := range calls {
		if call.Write && call.Err == nil && call.End.Before(end) {
			moments = append(moments, call.End)
		}
	}
	slices.SortFunc(moments, time.Time.Compare)
	for i, moment := range moments[1:] {
		gap = max(gap, moment.Sub(moments[i]))
	}
	return gap
}
