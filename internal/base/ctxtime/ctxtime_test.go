package ctxtime

import (
	"context"
	"iter"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsEndWithTheContext(t *testing.T) {
	for name, c := range map[string]struct {
		loop func(context.Context, time.Duration) iter.Seq[time.Time]
		want []time.Duration
	}{
		"Ticks":  {Ticks, []time.Duration{2, 4}},
		"Rounds": {Rounds, []time.Duration{0, 2, 4}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5)
			defer cancel()
			began := time.Now()
			var got []time.Duration
			for now := range c.loop(ctx, 2) {
				got = append(got, now.Sub(began))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s yields after %v, want %v", name, got, c.want)
			}
			for range c.loop(t.Context(), 2) {
				break // yielding again would panic
			}
		})
	}
}
