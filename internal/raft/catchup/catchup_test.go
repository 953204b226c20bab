package catchup

import (
	"testing"
	"time"
)

func at(seconds int) time.Time { return time.Unix(1e9+int64(seconds), 0) }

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
