package budget

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// fill adds calls until one is refused, and returns their number.
func fill(t *testing.T, tally *Tally) (calls int64) {
	t.Helper()
	for ; ; calls++ {
		if err := tally.Add(CallBytes); err != nil {
			if !errors.Is(err, ErrBusy) {
				t.Fatal(err)
			}
			return calls
		}
	}
}

func TestTallyRefusesWhoHasMost(t *testing.T) {
	const step = 8 * CallBytes
	p := New(NewPlan(640 * mib)).Calls // 128 MiB, and a lane of 16 MiB for connections with up to 4 MiB
	for i, want := range []int64{4096 + 8, 128 + 8, 128 + 8, 128 + 8, 128 + 8, 8} {
		if got := fill(t, p.Tally(Client{Connection: string(rune('a' + i))}, step)); got != want {
			t.Errorf("connection %d has %d calls, want %d", i, got, want)
		}
	}
	if st := p.status(); st.Refused != 6 || len(st.HeldBack) != 1 {
		t.Errorf("the status is %+v", st)
	}
}

func TestTallyFollowsItsBytes(t *testing.T) {
	const step = 8 << 10
	p, rng := New(NewPlan(MinLimit)).Calls, rand.New(rand.NewPCG(1, 2))
	tally := p.Tally(Client{}, step)
	var held []int64
	for i := 0; i < 5000 || len(held) > 0; i++ {
		if i < 5000 && (len(held) == 0 || rng.IntN(2) == 0) {
			held = append(held, 1<<rng.IntN(16))
			if err := tally.Add(held[len(held)-1]); err != nil {
				t.Fatal(err)
			}
		} else {
			tally.Remove(held[0])
			held = held[1:]
		}
		if p.used+step < tally.bytes || p.used > tally.bytes+step/2 {
			t.Fatalf("%d bytes count as %d", tally.bytes, p.used)
		}
	}
	if len(p.connections) > 0 {
		t.Error("an empty tally has a share")
	}
}

func TestSlowClientLosesItsTurnButNotItsCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(NewPlan(512 * mib))
		go func() { _ = b.Run(t.Context()) }()
		share := mustAcquire(t, b.Reads, Client{}, b.Reads.capacity)
		peer := &fakePeer{share: share, moves: true, dropped: make(chan error, 1)}
		share.Shrinkable(mib)
		share.Watch(peer)
		start := time.Now()
		mustAcquire(t, b.Reads, Client{}, 50*mib)
		if took := time.Since(start); took != slowChecks*checkInterval || b.Reads.status().Used != 51*mib || len(peer.dropped) > 0 {
			t.Errorf("after %v: %+v", took, b.Reads.status())
		}
	})
}
