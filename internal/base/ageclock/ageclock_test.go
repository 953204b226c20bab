package ageclock

import (
	"testing"
	"testing/synctest"
	"time"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

// watch lets a Clock observe a clock that is off by some time.
func watch(c *Clock, off, length time.Duration) {
	for range length / Interval {
		time.Sleep(Interval)
		c.Observe(time.Now().Add(off))
	}
}

func wantBehind(t *testing.T, c *Clock, period, want time.Duration) {
	t.Helper()
	if got := time.Since(c.Now(period)); got != want {
		t.Errorf("for a period of %v, the clock is %v behind the wall clock, want %v", period, got, want)
	}
}

func TestJumpCountsAfterThePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(nil)
		watch(c, -year, time.Minute)
		watch(c, 0, time.Hour)
		wantBehind(t, c, time.Hour, year)
		watch(c, 0, time.Minute)
		wantBehind(t, c, time.Hour, 0)
		wantBehind(t, c, day, year)
	})
}

func TestFasterClockNeverCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(nil)
		watch(c, year, 2*time.Hour)
		wantBehind(t, c, time.Hour, 0)
	})
}

func TestTimeBetweenRunsAgesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(nil)
		watch(c, 0, time.Minute)
		for range 2 {
			saved := c.Readings()
			time.Sleep(year)
			c = New(saved)
			watch(c, 0, 20*time.Minute)
		}
		wantBehind(t, c, time.Hour, 2*year)
		wantBehind(t, c, 30*time.Minute, year)
		wantBehind(t, c, 10*time.Minute, 0)
	})
}

// TestManyJumps has more jumps than readings are kept. The clock may then be slower than necessary, but never faster.
func TestManyJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jumps = 10 * maxReadings
		c := New(nil)
		for left := jumps - 1; left >= 0; left-- {
			watch(c, -time.Duration(left)*day, time.Minute)
		}
		if n := len(c.Readings()); n != maxReadings {
			t.Errorf("%d readings", n)
		}
		for minutes := range time.Duration(jumps) {
			exact := minutes * day
			if got := time.Since(c.Now(minutes * time.Minute)); got < exact || got > 2*exact {
				t.Fatalf("for %d minutes, the clock is %v behind, want %v", minutes, got, exact)
			}
		}
	})
}
