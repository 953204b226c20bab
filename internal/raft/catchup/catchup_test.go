package catchup

import (
	"testing"
	"time"
)

func at(seconds int) time.Time { return time.Unix(1e9+int64(seconds), 0) }

func TestLogIsHeldDuringInstallation(t *testing.T) {
	for name, end := range map[string]struct {
		second int
		peers  []Peer
	}{
		"connects":   {700, []Peer{{ID: 2, Connected: at(699)}}},
		"is removed": {700, nil},
		"is gone":    {int(MaxInstallTime.Seconds()), []Peer{{ID: 2}}},
	} {
		t.Run(name, func(t *testing.T) {
			var h Holds
			h.Delivered(at(0), 2, 70)
			// A member that fell behind stays connected until it restarts.
			for second, p := range []Peer{{ID: 2, Connected: at(-5)}, {ID: 2}, {ID: 2}} {
				if index, ok := h.Oldest(at(300*second), 900, []Peer{p}); !ok || index != 70 {
					t.Fatalf("after %d s the log is held after %d (%v), want 70", 300*second, index, ok)
				}
			}
			h.Oldest(at(end.second), 900, end.peers)
			if index, ok := h.Oldest(at(end.second+1), 900, end.peers); ok {
				t.Errorf("the log is still held after %d", index)
			}
		})
	}
}

func TestLogIsHeldDuringReplay(t *testing.T) {
	commit := func(second int) uint64 { return 10_000 + 100*uint64(second) }
	for name, c := range map[string]struct {
		match    func(second int) uint64
		from, to int // the first and the last second of the hold
	}{
		"keeps up":        {func(s int) uint64 { return commit(s) - 5 }, -1, -1},
		"does not answer": {func(int) uint64 { return 0 }, -1, -1},
		"gains":           {func(s int) uint64 { return min(1+200*uint64(s), commit(s)) }, 2, 99},
		"loses ground":    {func(s int) uint64 { return 1 + uint64(s) }, 2, 199},
		"stalls":          {func(s int) uint64 { return 1 + uint64(min(s, 10)) }, 2, 69},
	} {
		t.Run(name, func(t *testing.T) {
			var h Holds
			for s := range 200 {
				index, ok := h.Oldest(at(s), commit(s), []Peer{{ID: 2, Match: c.match(s)}, {ID: 3, Match: commit(s)}})
				if want := c.from <= s && s <= c.to; ok != want || ok && index != c.match(s) {
					t.Fatalf("second %d: held after %d (%v), want %d (%v)", s, index, ok, c.match(s), want)
				}
			}
		})
	}
}

func TestEstimateFollowsRecentRate(t *testing.T) {
	e := Estimator{Phase: Replaying}
	var got Status
	for s := range 30 {
		if got = e.Observe(at(s), 1000+uint64(s)); got.SecondsLeft != 0 {
			t.Fatalf("a growing remainder has the estimate %q", got.TimeLeft())
		}
	}
	for s := range 21 {
		got = e.Observe(at(30+s), 1000-10*uint64(s))
	}
	if want := (Status{Phase: Replaying, Left: 800, SecondsLeft: 80}); got != want || got.TimeLeft() != "about 1m20s left" {
		t.Errorf("got %+v (%s), want %+v", got, got.TimeLeft(), want)
	}
}
