package replica

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
)

// atEachTick runs a test after each number of heartbeats in an election timeout. At one of them raft forgets who has responded.
func atEachTick(t *testing.T, options func(*Options), test func(*testing.T, *testCluster)) {
	t.Helper()
	const ticks = 10
	for tick := range ticks {
		t.Run(fmt.Sprint(tick), func(t *testing.T) {
			withCluster(t, options, func(t *testing.T, c *testCluster) {
				o := c.members[c.leader()].opts
				time.Sleep(o.Election + time.Duration(tick)*o.Election/ticks)
				synctest.Wait() // for a tick that is due now
				test(t, c)
			})
		})
	}
}

// awaitRemoval returns why a removed member stops. The leader may have applied the removal before the member heard of it. Then the
// member would learn of it from the refusal of its greeting, in package peer: it is stopped here, and the refusal returned.
func awaitRemoval(w, other *fixture) error {
	select {
	case <-w.stopped:
		return w.group.Wait()
	case <-time.After(2 * w.opts.Election):
		w.cancel()
		if err := w.group.Wait(); err != nil {
			return err
		}
		if members := w.machine.Members(); members.Removed(members.LocalID()) {
			return errors.New("it has applied its removal and went on running")
		}
		return other.CheckGreeting(w.Greeting())
	}
}

func TestLeaderIsRemovedWithoutElectionTimeout(t *testing.T) {
	atEachTick(t, nil, func(t *testing.T, c *testCluster) {
		removed, follower, start := c.leader(), c.members[c.follower()], time.Now()
		if _, err := follower.ChangeMembership(t.Context(), command.MemberChange{Kind: command.RemoveMember, Member: removed}); err != nil {
			t.Fatal(err)
		}
		if _, err := follower.put(t.Context(), "at once", "v"); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took >= follower.opts.Election { // in synctest's time
			t.Errorf("writes went on only after %v", took)
		}
		w := c.members[removed]
		delete(c.members, removed)
		if err := errors.Join(awaitRemoval(w, follower), w.log.Close(), w.engine.Close()); !errors.Is(err, replication.ErrRemoved) {
			t.Errorf("the member stopped with %v", err)
		}
	})
}

func TestLeadershipReturnsToHighestPriority(t *testing.T) {
	const preferred, other = 5, 3
	options := func(o *Options) {
		if o.Machine.Members().LocalID() == preferred {
			o.Priority = 2
		}
	}
	atEachTick(t, options, func(t *testing.T, c *testCluster) {
		for _, to := range []uint64{preferred, other} {
			if err := c.members[c.leader()].TransferLeader(t.Context(), to); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Second)
		if l := c.leader(); l != preferred {
			t.Errorf("%d leads", l)
		}
	})
}

// A follower that hears the leader is told of its removal and needs no refusal.
func TestRemovedFollowerStopsByItself(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		leader, removed := c.members[c.leader()], c.follower()
		time.Sleep(leader.opts.Election)
		if _, err := leader.ChangeMembership(t.Context(), command.MemberChange{Kind: command.RemoveMember, Member: removed}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * leader.opts.Election)
		w := c.members[removed]
		delete(c.members, removed)
		if err := w.stop(); !errors.Is(err, replication.ErrRemoved) {
			t.Errorf("the member stopped with %v", err)
		}
	})
}
