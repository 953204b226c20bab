package grpchttp2

import (
	"testing"
	"time"
)

func TestRefusalsAreSpaced(t *testing.T) {
	var r refusals
	now := time.Now()
	want := map[int]time.Duration{1: RefusalDelay, 50: RefusalDelay, 200: time.Second, 1000: maxRefusalDelay}
	for n := 1; n <= 1000; n++ {
		if got := r.delay(now); want[n] != 0 && got != want[n] {
			t.Errorf("refusal %d takes %v, want %v", n, got, want[n])
		}
	}
	if got := r.delay(now.Add(maxRefusalDelay)); got != RefusalDelay {
		t.Errorf("a refusal after the flood takes %v", got)
	}
}
