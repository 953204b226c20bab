package budget

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/keelson-db/keelson/internal/service/meter"
)

// testLimit gives a budget of 128 MiB, and a queue of 1,024.
const mib, testLimit = 1 << 20, 512 * mib

func holder(user, connection string) Holder { return Holder{meter.Client{User: user}, connection} }

func mustAcquire(t *testing.T, b *Budget, h Holder, bytes int64, peer Peer) *Share {
	t.Helper()
	s := b.NewShare(t.Context(), h, peer)
	if err := s.Acquire(t.Context(), Reads, bytes); err != nil {
		t.Fatal(err)
	}
	return s
}

// exhaust takes the whole budget, and returns a half of it.
func exhaust(t *testing.T, b *Budget) *Share {
	t.Helper()
	mustAcquire(t, b, holder("first", "1"), b.Limit().Quarter(), nil)
	return mustAcquire(t, b, holder("second", "2"), b.Limit().Quarter(), nil)
}

func TestConnectionHoldsLessThanIsFree(t *testing.T) {
	b := New(testLimit)
	for connection, want := range []int{64, 32, 16} {
		got := 0
		for b.NewShare(t.Context(), holder("", fmt.Sprint(connection)), nil).TryAcquire(Reads, mib) {
			got++
		}
		if got != want {
			t.Errorf("connection %d got %d MiB, want %d", connection, got, want)
		}
	}
}

func TestOneSlowClientHoldsUpNobody(t *testing.T) {
	for _, limit := range []Limit{MinLimit, 768 * mib, 64 << 30} {
		b := New(limit)
		mustAcquire(t, b, holder("", "slow"), limit.Quarter(), nil)
		if !b.NewShare(t.Context(), holder("", "other"), nil).TryAcquire(Reads, limit.Quarter()) {
			t.Errorf("under a limit of %v, the other client has to wait", limit)
		}
	}
}

func TestClientThatHoldsLeastGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(testLimit)
		half := exhaust(t, b)
		served := make(chan string, 4)
		for _, h := range []Holder{holder("first", "a"), holder("first", "b"), holder("x", "c"), holder("y", "d")} {
			go func() {
				s := b.NewShare(t.Context(), h, nil)
				_ = s.Acquire(t.Context(), Reads, 64*mib)
				served <- h.Connection
				s.Release()
			}()
			synctest.Wait()
		}
		half.Release()
		if got := <-served + <-served + <-served + <-served; got != "cdab" {
			t.Errorf("the order is %s", got)
		}
	})
}

func TestGrowingCallGoesFirstAndCannotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, h := New(testLimit), holder("", "a")
		admitted := mustAcquire(t, b, h, 64*mib, nil)
		go func() { _ = b.NewShare(t.Context(), h, nil).Acquire(t.Context(), Requests, 64*mib) }()
		synctest.Wait()
		if err := admitted.Acquire(t.Context(), Reads, 100*mib); err != nil || b.waiting != 1 {
			t.Errorf("%v, and %d wait", err, b.waiting)
		}
	})
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, hog := New(testLimit), holder("hog", "a")
		ask := func(h Holder, acquire func(*Share, context.Context, Kind, int64) error, bytes int64) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return acquire(b.NewShare(ctx, h, nil), ctx, Reads, bytes)
		}
		err := ask(hog, (*Share).Acquire, 129*mib)
		if !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), "--memory-limit (512 MiB)") {
			t.Errorf("more than a quarter of the limit: %v", err)
		}
		exhaust(t, b)
		for range testLimit / waiterBytes {
			go func() { _ = b.NewShare(t.Context(), hog, nil).Acquire(t.Context(), Reads, mib) }()
		}
		synctest.Wait()
		if err := ask(hog, (*Share).Acquire, mib); !errors.Is(err, ErrBusy) {
			t.Errorf("a full queue: %v", err)
		}
		if held := b.HeldBack.List(); len(held) != 1 || held[0].User != "hog" || held[0].Refused != 2 {
			t.Errorf("held back: %v", held)
		}
		if err := ask(hog, (*Share).Await, mib); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a stream must wait: %v", err)
		}
		if err := ask(holder("hog", "b"), (*Share).Acquire, mib); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("another connection must get a place: %v", err)
		}
	})
}

// fakePeer is a client that the server keeps waiting for.
type fakePeer struct {
	moves   bool
	moved   int64
	dropped chan error
}

func newPeer(moves bool) *fakePeer { return &fakePeer{moves: moves, dropped: make(chan error, 1)} }

func (p *fakePeer) Progress() (int64, bool) {
	if p.moves {
		p.moved++
	}
	return p.moved, true
}

func (p *fakePeer) Drop(reason error) { p.dropped <- reason }

func TestStalledClientIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(testLimit)
		go func() { _ = b.Run(t.Context()) }()
		reader, watcher, slow := newPeer(false), newPeer(false), newPeer(true)
		mustAcquire(t, b, holder("", "reader"), mib, reader)
		mustAcquire(t, b, holder("", "slow"), 64*mib, slow)
		b.NewShare(t.Context(), holder("", "watcher"), watcher).TryAcquire(Watches, 64*mib)
		start := time.Now()
		if err := <-reader.dropped; !errors.Is(err, ErrStalled) || time.Since(start) != readStallTime {
			t.Errorf("the paused reader: %v after %v", err, time.Since(start))
		}
		time.Sleep(time.Hour)
		if len(watcher.dropped) > 0 {
			t.Fatal("a watcher was dropped although nobody waits")
		}
		mustAcquire(t, b, holder("", "other"), mib, nil)
		if len(watcher.dropped) != 1 || len(slow.dropped) > 0 {
			t.Error("only the stalled client must lose its call")
		}
	})
}

func TestRequestThatWaitsForOthersStopsCounting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := New(testLimit), time.Now()
		go func() { _ = b.Run(t.Context()) }()
		b.NewShare(t.Context(), Holder{}, newPeer(true)).TryAcquire(Requests, 64*mib)
		mustAcquire(t, b, Holder{}, mib, nil)
		if time.Since(start) != requestTime {
			t.Errorf("it counted for %v", time.Since(start))
		}
	})
}

func TestIdleStreamsBlockNoWork(t *testing.T) {
	const stream = 32 << 10
	b := New(MinLimit)
	for connection, want := range []int{256, 128, 64, 32, 16, 8, 4, 4, 4} {
		got := 0
		for b.Tally(holder("", fmt.Sprint(connection))).Add(stream) == nil {
			got++
		}
		if got != want {
			t.Errorf("connection %d has %d streams, want %d", connection, got, want)
		}
	}
	if !b.NewShare(t.Context(), holder("", "0"), nil).TryAcquire(Requests, mib) {
		t.Error("a put has to wait")
	}
}

func TestRandomWorkLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(MinLimit)
		var all sync.WaitGroup
		for i := range 50 {
			all.Go(func() {
				rng := rand.New(rand.NewPCG(1, uint64(i)))
				for range 40 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rng.IntN(50))*time.Millisecond)
					s := b.NewShare(ctx, holder(fmt.Sprint(i%3), fmt.Sprint(i%7)), nil)
					if s.Acquire(ctx, Requests, 1<<rng.IntN(24)) == nil && !s.TryAcquire(Reads, 1<<rng.IntN(24)) {
						_ = s.Acquire(ctx, Reads, 1<<rng.IntN(24))
					}
					b.mu.Lock()
					if b.work.total > b.Limit().work()*3/2 {
						t.Errorf("%d bytes are in use", b.work.total)
					}
					b.mu.Unlock()
					time.Sleep(5 * time.Millisecond)
					cancel()
				}
			})
		}
		all.Wait()
		synctest.Wait()
		left := len(b.work.connections) + len(b.work.clients) + len(b.queues) + len(b.holding)
		if b.work.total != 0 || b.waiting != 0 || left != 0 || len(b.HeldBack.List()) == 0 {
			t.Errorf("in the end: %+v, %d waiting, %d entries", b.work, b.waiting, left)
		}
	})
}

func TestDefaultLimit(t *testing.T) {
	const none = 1 << 30
	for _, c := range []struct{ machine, cgroup, runtime, want int64 }{
		{8192, none, none, 4096}, {8192, 1024, none, 768}, {8192, 32, none, 64}, {0, none, none, 4096},
		{8192, 1024, 500, 500},
	} {
		if got := defaultLimit(uint64(c.machine*mib), uint64(c.cgroup*mib), c.runtime*mib); got != Limit(c.want*mib) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestCgroupHigh(t *testing.T) {
	root := fstest.MapFS{
		"proc/self/cgroup":                        {Data: []byte("1:cpu:/other\n0::/slice/unit\n")},
		"sys/fs/cgroup/slice/unit/memory.high":    {Data: []byte("max\n")},
		"sys/fs/cgroup/slice/memory.high":         {Data: []byte("2000\n")},
		"sys/fs/cgroup/memory.high":               {Data: []byte("3000\n")},
		"sys/fs/cgroup/slice/another/memory.high": {Data: []byte("1000\n")},
	}
	if got, without := cgroupHigh(root), cgroupHigh(fstest.MapFS{}); got != 2000 || without != math.MaxUint64 {
		t.Errorf("got %d, and %d without a cgroup", got, without)
	}
}

func TestCollectorSettings(t *testing.T) {
	if got := (memoryUse{live: 30 * mib, overhead: 40 * mib}).softLimit(MinLimit); got != 70*mib+minGarbageBytes {
		t.Errorf("over the limit, the runtime gets %d MiB", got/mib)
	}
	if got := (memoryUse{foreign: 60 * mib}).softLimit(testLimit); got != (448-32-60)*mib {
		t.Errorf("beside caches outside the heap, the runtime gets %d MiB", got/mib)
	}
	for live, want := range map[int64]int{0: 100, 128 * mib: 100, 256 * mib: 50, 4096 * mib: minGrowthPercent} {
		if got := (memoryUse{live: live}).growthPercent(); got != want {
			t.Errorf("%d MiB may grow by %d %%, want %d", live/mib, got, want)
		}
	}
	if use := measure(); use.overhead <= 0 {
		t.Errorf("measured %+v", use)
	}
}
