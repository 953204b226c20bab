package maintenance

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemoryIsReleasedAfterLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var allocated atomic.Uint64
		var evicted, released, flushed atomic.Int32
		r := NewMemoryReleaser(func() { evicted.Add(1) }, func() error { flushed.Add(1); return nil })
		r.heap = func() heapUse { return heapUse{allocated: allocated.Load()} }
		r.release = func() {
			if released.Add(1) != evicted.Load() {
				t.Error("memory was released before the copies of recent writes were evicted")
			}
		}
		stop := startJob(t, r.Run)
		time.Sleep(memoryCheckInterval / 2) // all steps end between two checks
		for _, step := range []struct {
			name              string
			perCheck          uint64
			time              time.Duration
			released, flushed int32
		}{
			{"the start goes on", quietBytes + 1, flushDelay, 0, 0},
			{"the start has ended", 0, memoryCheckInterval, 1, 0},
			{"little was allocated", quietBytes / 100, flushDelay / 2, 1, 0},
			{"load", quietBytes + 1, 2 * flushDelay, 1, 0},
			{"the load has ended", 0, flushDelay / 2, 2, 0},
			{"the member stays quiet", 0, flushDelay, 3, 1},
			{"released once", 0, 10 * flushDelay, 3, 1},
			{"short load", minReleasableBytes + 1, memoryCheckInterval, 3, 1},
			{"the short load has ended", 0, memoryCheckInterval, 4, 1},
		} {
			for range step.time / memoryCheckInterval {
				allocated.Add(step.perCheck)
				time.Sleep(memoryCheckInterval)
			}
			if r, f := released.Load(), flushed.Load(); r != step.released || f != step.flushed {
				t.Errorf("%s: released %d times, flushed %d times; want %d and %d", step.name, r, f, step.released, step.flushed)
			}
		}
		stop()
	})
}

// TestLargeHeapIsReleasedRarely has pauses in a load. With much memory in use, not every pause is worth a release.
func TestLargeHeapIsReleasedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const live, pauses = 8 * minReleasableBytes, 12
		var allocated atomic.Uint64
		var released atomic.Int32
		r := NewMemoryReleaser(func() {}, func() error { return nil })
		r.heap = func() heapUse { return heapUse{allocated: allocated.Load(), live: live} }
		r.release = func() { released.Add(1) }
		stop := startJob(t, r.Run)
		time.Sleep(memoryCheckInterval / 2) // all steps end between two checks
		for range pauses {
			allocated.Add(minReleasableBytes + 1)
			time.Sleep(2 * memoryCheckInterval)
		}
		if got := released.Load(); got != pauses/4 {
			t.Errorf("released %d times in %d pauses, want one release per half of the memory in use: %d", got, pauses, pauses/4)
		}
		stop()
	})
}

// TestStallOfLargeMemberIsNoEndOfLoad has a load that stands still for two seconds again and again.
func TestStallOfLargeMemberIsNoEndOfLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const live = 1 << 30
		var allocated atomic.Uint64
		var released atomic.Int32
		r := NewMemoryReleaser(func() {}, func() error { return nil })
		r.heap = func() heapUse { return heapUse{allocated: allocated.Load(), live: live} }
		r.release = func() { released.Add(1) }
		stop := startJob(t, r.Run)
		time.Sleep(memoryCheckInterval / 2) // all steps end between two checks
		for range 5 {
			allocated.Add(live)
			time.Sleep(2 * time.Second)
		}
		if got := released.Load(); got != 0 {
			t.Errorf("released %d times during the load", got)
		}
		time.Sleep(flushDelay / 2)
		if got := released.Load(); got != 1 {
			t.Errorf("released %d times until after the load, want once", got)
		}
		stop()
	})
}
