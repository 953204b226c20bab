package budget

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

// testPool has 32 MiB, a lane of 4 MiB for connections with up to 1 MiB, and a queue of 409.
func testPool() (*Budget, *Pool) {
	b := New(NewPlan(512 * mib))
	b.Requests = newPool("requests", 32*mib, 32*mib, b.Plan)
	return b, b.Requests
}

func mustAcquire(t *testing.T, p *Pool, c Client, bytes int64) *Share {
	t.Helper()
	s, err := p.Acquire(t.Context(), c, bytes)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// grantOrder queues shares behind one that fills the pool, and returns the connections in the order in which they are served.
func grantOrder(t *testing.T, clients []Client, bytes func(Client) int64) string {
	t.Helper()
	_, p := testPool()
	first := mustAcquire(t, p, Client{User: "first"}, p.capacity)
	served := make(chan string, len(clients))
	for _, c := range clients {
		go func() {
			s, _ := p.Acquire(t.Context(), c, bytes(c))
			served <- c.Connection
			s.Release()
		}()
		synctest.Wait()
	}
	first.Release()
	var order strings.Builder
	for range clients {
		order.WriteString(<-served)
	}
	return order.String()
}

func TestQueueIsFair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := Client{User: "x", Connection: "a"}, Client{User: "x", Connection: "b"}, Client{User: "y", Connection: "c"}
		if got := grantOrder(t, []Client{a, a, b, b, c, c, c}, func(Client) int64 { return 20 * mib }); got != "acbcacb" && got != "acbcbca" && got != "acbccab" {
			t.Errorf("order = %s, want users in turn, and the connections of one in turn", got)
		}
		sizes := func(of Client) int64 { return map[string]int64{"a": 100 * mib, "c": 30 * mib}[of.Connection] }
		if got := grantOrder(t, []Client{a, a, c, c, c, c, c}, sizes); got != "accccac" {
			t.Errorf("order = %s, want equal bytes for both", got)
		}
	})
}

func TestModestWorkPassesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p := testPool()
		hog, other := Client{Connection: "hog"}, Client{Connection: "other"}
		mustAcquire(t, p, hog, p.capacity)
		go func() { _, _ = p.Acquire(t.Context(), hog, 2*mib) }()
		synctest.Wait()
		if p.TryAcquire(hog, mib) != nil {
			t.Error("the connection that fills the pool has passed the queue")
		}
		s := p.TryAcquire(other, mib/2)
		if s == nil || !s.TryGrow(mib) || s.TryGrow(2*mib) {
			t.Error("another connection must get 1 MiB at once, and no more")
		}
	})
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, p := testPool()
		hog := Client{User: "hog", Address: "10.0.0.1"}
		if _, err := p.Acquire(t.Context(), hog, 257*mib); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), "--memory-limit (512 MiB)") {
			t.Errorf("more than half of the limit: %v", err)
		}
		mustAcquire(t, p, hog, 256*mib) // larger than the pool, but alone
		for range p.maxWaiting {
			go func() { _, _ = p.Acquire(t.Context(), hog, 2*mib) }()
		}
		synctest.Wait()
		if _, err := p.Acquire(t.Context(), hog, 2*mib); !errors.Is(err, ErrBusy) {
			t.Errorf("full queue: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := p.Acquire(ctx, Client{User: "other"}, 2*mib); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("another user must still get a place in the queue: %v", err)
		}
		time.Sleep(2 * HeldBackTime)
		held := b.Status()[0].HeldBack
		if len(held) != 1 || held[0].User != "hog" || held[0].Address != "10.0.0.1" || held[0].Refused != 2 || held[0].Waiting != p.maxWaiting {
			t.Errorf("held back: %+v", held)
		}
	})
}

// fakePeer releases its share when it is dropped.
type fakePeer struct {
	share   *Share
	moves   bool
	moved   int64
	dropped chan error
}

func (p *fakePeer) Progress() (int64, bool) {
	if p.moves {
		p.moved++
	}
	return p.moved, true
}

func (p *fakePeer) Drop(reason error) { p.dropped <- reason; p.share.Release() }

func TestStalledClientIsDroppedOnlyForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, p := testPool()
		go func() { _ = b.Run(t.Context()) }()
		stalled, slow := &fakePeer{dropped: make(chan error, 1)}, &fakePeer{moves: true, dropped: make(chan error, 1)}
		for _, peer := range []*fakePeer{stalled, slow} {
			peer.share = mustAcquire(t, p, Client{}, 16*mib)
			peer.share.Watch(peer)
		}
		if time.Sleep(time.Hour); len(stalled.dropped) > 0 {
			t.Fatal("dropped although nobody waits")
		}
		mustAcquire(t, p, Client{}, 16*mib)
		if err := <-stalled.dropped; !errors.Is(err, ErrStalled) || len(slow.dropped) > 0 {
			t.Errorf("stalled: %v; slow client dropped %d times", err, len(slow.dropped))
		}
	})
}

func TestSlowClientsMakeWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Plan{Limit: 4096 * mib}) // the reserve for reads has 627 MiB
		go func() { _ = b.Run(t.Context()) }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		start := func(moves bool) *fakePeer {
			share, err := b.Reads.Acquire(ctx, Client{}, 300*mib)
			if err != nil {
				t.Fatal(err)
			}
			peer := &fakePeer{share: share, moves: moves, dropped: make(chan error, 1)}
			share.Watch(peer)
			return peer
		}
		slow, paused, third := start(true), start(false), start(true)
		if time.Sleep(time.Minute); len(paused.dropped) > 0 || b.Reads.status().Used != 900*mib {
			t.Fatalf("while the reserve has room: %+v", b.Reads.status())
		}
		fourth := start(true)
		if len(paused.dropped) != 1 || len(slow.dropped)+len(third.dropped) > 0 {
			t.Error("a full reserve must cost only the paused client its call")
		}
		for _, peer := range []*fakePeer{slow, third, fourth} {
			peer.share.Release()
		}
		if used := b.Reads.status().Used; used != 0 {
			t.Errorf("%d bytes are left", used)
		}
	})
}

func TestWatchersAreNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(NewPlan(MinLimit)).Watches
		first := mustAcquire(t, p, Client{}, p.capacity)
		var all sync.WaitGroup
		for range 500 {
			all.Go(func() {
				s, err := p.Acquire(t.Context(), Client{}, mib)
				if s.Release(); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		first.Release()
		all.Wait()
	})
}

func TestRuntimeLimitLeavesRoomForGarbage(t *testing.T) {
	const live, stacks = 30 * mib, 40 * mib
	if got := NewPlan(MinLimit).runtimeLimit(live, stacks); got != live+stacks+minGarbageBytes {
		t.Errorf("limit = %d MiB", got/mib)
	}
	if _, overhead := runtimeMemory(); overhead <= 0 {
		t.Errorf("overhead = %d", overhead)
	}
}

func TestRandomWorkLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p := testPool()
		var all sync.WaitGroup
		for i := range 50 {
			all.Go(func() {
				rng := rand.New(rand.NewPCG(1, uint64(i)))
				c := Client{User: fmt.Sprint(i % 3), Connection: fmt.Sprint(i % 7)}
				for range 40 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rng.IntN(50))*time.Millisecond)
					if s, err := p.Acquire(ctx, c, 1<<rng.IntN(24)); err == nil {
						s.TryGrow(1 << rng.IntN(24))
						if st := p.status(); st.Used > p.capacity+p.capacity/laneDivisor {
							t.Errorf("%d bytes are in use", st.Used)
						}
						time.Sleep(5 * time.Millisecond)
						s.Release()
					}
					cancel()
				}
			})
		}
		all.Wait()
		if p.used != 0 || p.lane != 0 || p.waiting+len(p.owners)+len(p.connections)+len(p.backlogged) != 0 || p.totals.Delayed == 0 {
			t.Errorf("in the end: %+v", p.status())
		}
	})
}

func TestDefaultLimit(t *testing.T) {
	for _, c := range []struct{ cgroup, machine, want int64 }{
		{0, 8192, 4096}, {1024, 8192, 768}, {1 << 20, 8192, 4096}, {32, 8192, 64}, {0, 0, 4096},
	} {
		if got := defaultLimit(uint64(c.cgroup*mib), uint64(c.machine*mib)); got != c.want*mib {
			t.Errorf("%+v: got %d MiB", c, got/mib)
		}
	}
}

func TestAwaitNeedsNoRoomInTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p := testPool()
		hog := Client{Connection: "hog"}
		first := mustAcquire(t, p, hog, p.capacity)
		var all sync.WaitGroup
		queue := func(acquire func(context.Context, Client, int64) (*Share, error)) {
			all.Go(func() {
				s, err := acquire(t.Context(), hog, SmallBytes)
				if s.Release(); err != nil {
					t.Error(err)
				}
			})
		}
		for range 3 * p.maxWaiting {
			queue(p.Await)
		}
		synctest.Wait()
		queue(p.Acquire)
		if synctest.Wait(); p.status().Waiting != 3*p.maxWaiting+1 {
			t.Errorf("%d shares wait", p.status().Waiting)
		}
		first.Release()
		all.Wait()
	})
}

func TestLargeHeapGrowsLess(t *testing.T) {
	for live, want := range map[int64]int{0: 100, 128 * mib: 100, 256 * mib: 50, 4096 * mib: minGrowthPercent} {
		if got := growthPercent(live); got != want {
			t.Errorf("%d MiB may grow by %d %%, want %d", live/mib, got, want)
		}
	}
}
