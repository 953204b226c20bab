// Package ctxtime provides sleeps and tickers that end when a context is done.
package ctxtime

import (
	"context"
	"iter"
	"time"
)

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Ticks yields the time every d until ctx is done. Ticks that a slow loop misses are dropped.
func Ticks(ctx context.Context, d time.Duration) iter.Seq[time.Time] { return ticks(ctx, d, false) }

// Rounds is like Ticks, but also yields once immediately.
func Rounds(ctx context.Context, d time.Duration) iter.Seq[time.Time] { return ticks(ctx, d, true) }

func ticks(ctx context.Context, d time.Duration, atOnce bool) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(d)
		defer ticker.Stop()
		if atOnce && !yield(time.Now()) {
			return
		}
		for {
			select {
			case <-ctx.Done():
				return
			case now := <-ticker.C:
				if !yield(now) {
					return
				}
			}
		}
	}
}
