package consensus

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
)

func TestWriteDelay(t *testing.T) {
	const delay = 200 * time.Millisecond
	c := newCluster(t, 1, 2, 3)
	c.run(5 * election)
	id := c.leader()
	leader, follower := c.members[id], id%3+1
	leader.core.SetWriteDelay(delay)

	decision := &Proposal{Proposal: replication.Proposal{ID: 1 << 40, Op: &pb.LeaseGrantRequest{ID: 7, TTL: 9}, RequiredTerm: leader.core.View().Term, QueuedAt: c.now}}
	var err error
	if decision.Encoded, err = command.AppendEncoded(nil, command.Command{ID: decision.ID, Op: decision.Op}); err != nil {
		t.Fatal(err)
	}
	c.put(id, "first")
	c.step()
	leader.core.Propose(c.now, []*Proposal{decision})
	if c.step(); !decision.committed {
		t.Error("a decision of the leader waits")
	}

	own, forwarded := c.put(id, "own"), c.put(follower, "forwarded")
	c.run(delay - heartbeat/20)
	if own.committed || forwarded.committed {
		t.Errorf("committed before the delay has passed: own %v, forwarded %v", own.committed, forwarded.committed)
	}
	if wake := leader.last.WakeAt; !wake.Equal(c.now.Add(heartbeat/20)) || !leader.last.Idle {
		t.Errorf("the leader wakes in %v, and for a new command: %v", wake.Sub(c.now), leader.last.Idle)
	}
	if c.run(heartbeat / 20); !own.committed || !forwarded.committed {
		t.Errorf("committed after the delay: own %v, forwarded %v", own.committed, forwarded.committed)
	}

	c.put(id, "waits")
	change := c.change(id, command.MemberChange{Kind: command.RemoveMember, Member: follower})
	if c.step(); !change.committed {
		t.Error("a membership change waits")
	}
}
