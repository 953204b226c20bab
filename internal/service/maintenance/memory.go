package maintenance

import (
	"context"
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// memoryCheckInterval is the time between two checks of how much memory the process allocates.
	memoryCheckInterval = 200 * time.Millisecond
	// quietBytes is the allocation between two checks below which the process counts as quiet (bytes). 250 puts allocate
	// about as much.
	quietBytes = 800 << 10
	// minReleasableBytes is the allocation after which memory is released again (bytes).
	minReleasableBytes = 16 << 20
	// liveBytesPerSecond is for how much memory in use, above the first such amount, a release waits for one more quiet second. A
	// busy member is quiet too while it waits for its disk, and collecting a large heap would hold up the writes that follow.
	liveBytesPerSecond = 128 << 20
	// flushDelay is the time after which a quiet member also flushes its state, and releases memory whatever its size.
	flushDelay = 20 * time.Second
)

// MemoryReleaser returns memory to the operating system after the start and after a load. Without it, a quiet process would
// keep the space that the garbage collector needed.
type MemoryReleaser struct {
	evict func()
	flush func() error

	// Tests replace these functions.
	heap    func() heapUse
	release func()
}

// heapUse is the use of the Go heap.
type heapUse struct {
	allocated uint64 // bytes that the process has allocated since its start
	live      uint64 // bytes that were in use at the last garbage collection
}

// NewMemoryReleaser returns a MemoryReleaser. The function evict removes copies of recent writes from memory that can be read
// from disk, and flush writes the state to disk.
func NewMemoryReleaser(evict func(), flush func() error) *MemoryReleaser {
	return &MemoryReleaser{evict: evict, flush: flush, heap: readHeapUse, release: debug.FreeOSMemory}
}

// Run checks five times a second, until the context is done, whether a load has ended. It returns the error of flush.
func (r *MemoryReleaser) Run(ctx context.Context) error {
	var quiet time.Duration
	last := r.heap().allocated
	released := last
	started := false // whether the memory of the start was released
	for ctxtime.Sleep(ctx, memoryCheckInterval) {
		now := r.heap()
		if now.allocated-last > quietBytes {
			quiet = 0
		} else {
			quiet += memoryCheckInterval
		}
		last = now.allocated
		flushes := quiet == flushDelay
		if flushes {
			if err := r.flush(); err != nil {
				return fmt.Errorf("flush the state of a quiet member: %w", err)
			}
		}
		// A release collects all garbage. That takes longer if more memory is in use, and is then done less often.
		due := !started || now.allocated-released > max(minReleasableBytes, now.live/2)
		if flushes || quiet > releaseDelay(now.live) && due {
			r.evict()
			r.release()
			started = true
			last = r.heap().allocated
			released = last
		}
	}
	return nil
}

// releaseDelay returns how long a member with this much memory in use (bytes) must have been quiet before a release.
func releaseDelay(live uint64) time.Duration {
	return time.Duration(max(live/liveBytesPerSecond, 1)-1) * time.Second
}

func readHeapUse() heapUse {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	return heapUse{allocated: samples[0].Value.Uint64(), live: samples[1].Value.Uint64()}
}
