package consensus

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// TestMemberWithoutLeaderAcceptsUnknownMembers greets a member as one that it does not know. It may be the leader, or needed
// for a majority, so it is refused only while there is a leader.
func TestMemberWithoutLeaderAcceptsUnknownMembers(t *testing.T) {
	c := newCluster(t, 3, 4, 5)
	c.run(3 * time.Second)
	m := c.members[5]
	joined := Greeting{From: 6, Incarnation: 6, Term: 1}
	if err := m.core.CheckGreeting(joined); !errors.Is(err, ErrUnknownMember) {
		t.Errorf("a member with a leader answers %v", err)
	}
	m.cut = true
	c.run(5 * election)
	if err := m.core.CheckGreeting(joined); err != nil {
		t.Errorf("a member without a leader answers %v", err)
	}
}

// A leader serves no client while it reads its log for a member that is behind.
func TestLeaderSendsABacklogInSmallSteps(t *testing.T) {
	const valueBytes, backlogBytes, stepBytes = 256 << 10, 32 << 20, 10 << 20
	c := newCluster(t, 1, 2, 3)
	c.run(3 * time.Second)
	id := c.leader()
	leader, behind := c.members[id], c.members[id%3+1]
	behind.cut = true
	for range backlogBytes / valueBytes {
		c.propose(id, &pb.PutRequest{Key: []byte("key"), Value: make([]byte, valueBytes)})
		c.run(heartbeat / 10)
	}
	behind.cut, leader.mostSent = false, 0
	c.run(election)
	if got, want := behind.machine.Applied(), leader.machine.Applied(); got != want {
		t.Errorf("the member has applied %v, the leader %v", got, want)
	}
	if leader.mostSent > stepBytes || leader.mostSent == 0 {
		t.Errorf("the leader has sent %d bytes in one step, want some and at most %d", leader.mostSent, stepBytes)
	}
}
