package catchup

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

// chase is a member that replays a backlog while 64 clients write 8,000 revisions a second, or as many as the delay lets them.
type chase struct {
	pacer          Pacer
	log            strings.Builder
	now            time.Time
	leader, member int64
	delay          time.Duration
}

func newChase(backlog int64) *chase {
	c := &chase{now: at(0), leader: backlog}
	c.pacer.Limit = 200 * time.Millisecond
	c.pacer.Log = slog.New(slog.NewTextHandler(&c.log, nil))
	return c
}

// run lets the member replay at a speed, in revisions a second, until it has caught up or the time has passed. It returns the
// lowest write rate.
func (c *chase) run(d time.Duration, speed int64) (lowest int64) {
	const clients, latency, seconds = 64, 8 * time.Millisecond, int64(PaceInterval / time.Second)
	lowest = int64(clients * time.Second / latency)
	for end := c.now.Add(d); c.now.Before(end) && c.member < c.leader; c.now = c.now.Add(PaceInterval) {
		rate := int64(clients * time.Second / max(latency, c.delay))
		lowest = min(lowest, rate)
		c.leader, c.member = c.leader+seconds*rate, c.member+seconds*speed
		c.delay = c.pacer.Delay(c.now, c.leader, map[uint64]int64{2: c.member})
	}
	return lowest
}

func TestSlowMemberConverges(t *testing.T) {
	for _, speed := range []int64{500, 2000, 7900, 8000} {
		c := newChase(100_000)
		if lowest := c.run(MaxPacingTime, speed); c.member < c.leader || lowest < speed/2 {
			t.Errorf("at %d revisions a second: %d behind, with writes down to %d a second", speed, c.leader-c.member, lowest)
		}
	}
}

func TestWritesAreDelayedOnlyWhileItHelps(t *testing.T) {
	for name, c := range map[string]struct {
		speed  int64
		after  time.Duration
		warned bool
	}{
		"speeds up": {20_000, 30 * time.Second, false},
		"stalls":    {0, PaceInterval, false},
		"crawls":    {1, MaxFutilePacing + 10*time.Second, true},
		"takes all": {2000, MaxPacingTime, true},
	} {
		member := newChase(1e9)
		if member.run(time.Minute, 2000); member.delay == 0 {
			t.Fatal("a member that loses ground causes no delay")
		}
		member.run(c.after, c.speed)
		if lowest := member.run(10*time.Minute, c.speed); lowest != 8000 || (member.log.Len() > 0) != c.warned {
			t.Errorf("a member that %s keeps writes at %d a second; log: %q", name, lowest, &member.log)
		}
	}
}

func TestSilentOrGainingMemberCausesNoDelay(t *testing.T) {
	c := newChase(1e9)
	if lowest := c.run(time.Minute, 9000); lowest != 8000 {
		t.Errorf("a member that gains slows writes to %d a second", lowest)
	}
	c.run(time.Minute, 2000)
	if delay := c.pacer.Delay(c.now, c.leader+8000, nil); c.delay == 0 || delay != 0 {
		t.Errorf("the delay is %v while the member answers and %v when it does not", c.delay, delay)
	}
}
