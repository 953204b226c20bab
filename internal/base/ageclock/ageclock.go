// Package ageclock tells how old data is at least, when clocks may be wrong.
//
// A retention deletes what is older than some period. If it asked the wall clock, a clock that jumps ahead would make
// everything old at once. So a Clock remembers what clocks have shown, and advances each reading by the time for which
// the member has run since, on the monotonic clock. The slowest reading of the last period gives the present time. Data
// therefore expires only after the member has watched the whole period pass: a jump ages nothing, and neither does the
// time between two runs, which looks the same. A reading stops counting after the period, so a clock that was behind
// delays deletions by one period at most.
//
// Two simpler rules fail. A clock that only follows the monotonic one never recovers from a wrong start. Asking the
// other members leaves a lone member unprotected.
//
// Goroutines: none. A Clock is safe for concurrent use.
//
// Limits: maxReadings.
package ageclock

import (
	"slices"
	"sync"
	"time"
)

const (
	// Interval is how often the owner of a Clock lets it observe the clocks.
	Interval = 10 * time.Second
	// maxReadings is how many readings are kept (count). Beyond it, two similar ones are replaced by the slower.
	maxReadings = 64
)

// Reading is what one clock would show now if it had run steadily since it was read.
type Reading struct {
	Time int64 `json:"time"` // in milliseconds since 1970
	Age  int64 `json:"age"`  // how long the member has run since it read the clock, in milliseconds
}

// Clock remembers the readings of clocks. A nil Clock trusts the wall clock.
type Clock struct {
	start time.Time

	mu sync.Mutex
	// The readings are kept as of start, the oldest first. Each is slower than all later ones, or it could not matter.
	readings []Reading
}

// New returns a Clock that continues with the Readings of an earlier run, as if no time had passed since.
func New(earlier []Reading) *Clock {
	c := &Clock{start: time.Now()}
	for _, r := range earlier {
		c.add(r)
	}
	return c
}

// Observe records the time that some clock shows now, or has shown a moment ago.
func (c *Clock) Observe(shown time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	run := c.run()
	c.add(Reading{Time: shown.UnixMilli() - run, Age: -run})
}

// Now returns the present time by the slowest clock that was observed within a period, including the wall clock. What
// was stamped more than the period before that time is at least as old.
func (c *Clock) Now(period time.Duration) time.Time {
	now := time.Now().Round(0)
	for _, r := range c.Readings() {
		// The last reading before a jump is up to an Interval older than the last data before it.
		recent := r.Age <= period.Milliseconds()+Interval.Milliseconds()
		if recent && r.Time < now.UnixMilli() {
			now = time.UnixMilli(r.Time)
		}
	}
	return now
}

// Readings returns the readings that can still matter, the oldest first.
func (c *Clock) Readings() []Reading {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	run := c.run()
	list := slices.Clone(c.readings)
	for i := range list {
		list[i].Time += run
		list[i].Age += run
	}
	return list
}

// run returns the milliseconds since the start, on the monotonic clock.
func (c *Clock) run() int64 { return time.Since(c.start).Milliseconds() }

// add appends the newest reading.
func (c *Clock) add(r Reading) {
	c.readings = slices.DeleteFunc(c.readings, func(old Reading) bool { return old.Time >= r.Time })
	c.readings = append(c.readings, r)
	if len(c.readings) <= maxReadings {
		return
	}
	// An old reading matters only to long periods, which can bear a longer delay.
	delay := func(i int) float64 {
		slower, faster := c.readings[i], c.readings[i+1]
		return float64(faster.Time-slower.Time) / float64(max(faster.Age-r.Age, 0)+1)
	}
	least := 0
	for i := range maxReadings {
		if delay(i) < delay(least) {
			least = i
		}
	}
	c.readings[least+1].Time = c.readings[least].Time
	c.readings = slices.Delete(c.readings, least, least+1)
}
