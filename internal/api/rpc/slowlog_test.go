package rpc

import (
	"testing"
	"time"
)

func TestFloodOfSlowRequestsIsCounted(t *testing.T) {
	const flood = 10_000
	lines, now, logged := newSlowLines(), time.Now(), 0
	for range flood {
		if _, ok := lines.allow(now); ok {
			logged++
		}
	}
	if logged != slowLinesBurst {
		t.Errorf("%d of %d requests are logged", logged, flood)
	}
	for _, want := range []int64{flood - slowLinesBurst, 0} {
		if omitted, ok := lines.allow(now.Add(time.Second)); !ok || omitted != want {
			t.Errorf("a second later: logged %v, omitted %d, want %d", ok, omitted, want)
		}
	}
}
