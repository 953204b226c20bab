package backup

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keelson-db/keelson/internal/state/membership"
)

// site is a follower and two read replicas that share a store.
type site struct {
	voter    *Archiver
	replicas [2]*Archiver
	stops    [2]func()
	lags     [2]atomic.Int64
}

// startSite starts the Archivers of a follower and of two read replicas. The leader and a third
// replica have no backup.
func startSite(t *testing.T, m *testMember, store *memoryStore) *site {
	t.Helper()
	members := []membership.Member{{ID: 1, Learner: true, Replica: true}, {ID: 2}, {ID: 3}, {ID: 4, Learner: true, Replica: true}, {ID: 5, Learner: true, Replica: true}}
	s, turns := &site{voter: m.archiver(store, 0)}, new(Turns)
	s.voter.o.Turn = func() int { return turns.Of(3, 2, members) }
	start(t, s.voter)
	for i := range s.replicas {
		a, id := m.archiver(store, 0), membership.ID(4+i)
		a.o.Turn = func() int { return turns.Of(id, 2, members) }
		a.o.ReplicaLag = func() time.Duration { return time.Duration(s.lags[i].Load()) }
		stop, stopOffers := start(t, a), run(t, func(ctx context.Context) error {
			a.RunOffers(ctx, turns, id, func(context.Context) {})
			return nil
		})
		s.replicas[i], s.stops[i] = a, func() { stop(); stopOffers() }
	}
	return s
}

func TestReplicaWritesWhileItKeepsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 44), newMemoryStore()
		s := startSite(t, m, store)
		want := func(when string, d time.Duration, writer *Archiver) {
			t.Helper()
			for range d / time.Second {
				if m.writeFor(t, time.Second, interval/3); !s.voter.Status().UpToDate() {
					t.Fatalf("%s, the backup is behind: %+v", when, s.voter.Status())
				}
			}
			if n := writers(append(s.replicas[:], s.voter)); n != 1 || !writer.Status().Writing {
				t.Fatalf("%s, %d members write; the expected one: %v", when, n, writer.Status().Writing)
			}
		}
		const handover = 20 * time.Second
		want("at the start", handover, s.replicas[0])
		s.stops[0]()
		want("after the first replica has stopped", handover, s.replicas[1])
		s.lags[1].Store(int64(2 * maxReplicaLag))
		want("while the other one lags", handover, s.voter)
		s.lags[1].Store(0)
		want("right after it has caught up", handover, s.voter)
		want("when it has kept up for a while", offerPause, s.replicas[1])
		if got, _ := restored(t, m.waitStored(t, store), store, Target{}, 0); hash(t, got) != hash(t, m.Machine) {
			t.Error("the restored state differs")
		}
	})
}

// TestCutOffReplicaKnowsOnlyTheStore checks that a replica which has stored all that it has does not call the backup up to date,
// unless it sees another member write it.
func TestCutOffReplicaKnowsOnlyTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		founded, store := time.Now().UnixMilli(), newMemoryStore()
		voter, cutOff := newTestMemberAt(t, founded), newTestMemberAt(t, founded)
		replica, cut := cutOff.archiver(store, 3), time.Now()
		replica.o.ReplicaLag = func() time.Duration { return time.Since(cut) }
		start(t, replica)
		time.Sleep(time.Minute)
		if s := replica.Status(); s.Stored != cutOff.Applied().Index || s.UpToDate() || s.Lag() < time.Minute {
			t.Errorf("alone, it reports %+v", s)
		}
		start(t, voter.archiver(store, 0))
		for range 20 {
			voter.commitAt(t, time.Now())
			time.Sleep(time.Second)
		}
		if s := replica.Status(); s.Writing || s.Lag() > 2*lookInterval {
			t.Errorf("next to a voter that writes, it reports %+v", s)
		}
	})
}
