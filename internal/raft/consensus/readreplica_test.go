package consensus

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/replication"
)

const replicaID = 9

// newReplicaCluster returns three voters with a leader, and a read replica.
func newReplicaCluster(t *testing.T) (c *cluster, replica *member) {
	t.Helper()
	c = &cluster{t: t, now: time.Unix(1_000_000, 0), members: map[uint64]*member{}, replica: replicaID}
	ids := []uint64{3, 4, 5, replicaID}
	for _, id := range ids {
		c.start(id, ids)
	}
	c.run(3 * election)
	return c, c.members[replicaID]
}

func TestCutOffReplicaRefusesAtOnce(t *testing.T) {
	c, replica := newReplicaCluster(t)
	replica.cut = true
	sent := c.put(replicaID, "sent to the leader")
	c.run(2 * election)
	queued := c.put(replicaID, "queued")
	replica.core.Read(c.now, []*Read{{}})
	c.run(election / 2)
	if replica.readErr != nil || len(replica.errors) > 0 {
		t.Fatalf("refused during what may be an election: %v, %v", replica.readErr, replica.errors)
	}
	c.run(election)
	if !errors.Is(replica.readErr, replication.ErrCutOff) || !errors.Is(replica.errors[queued.ID], replication.ErrCutOff) {
		t.Errorf("the read ends with %v, and the write with %v", replica.readErr, replica.errors[queued.ID])
	}
	if err := replica.errors[sent.ID]; err != nil {
		t.Errorf("a write that may be in the leader's log ends with %v", err)
	}
	late := c.put(replicaID, "late")
	if c.step(); !errors.Is(replica.errors[late.ID], replication.ErrCutOff) {
		t.Errorf("a new write ends with %v", replica.errors[late.ID])
	}

	replica.cut = false
	c.run(election)
	replica.core.Read(c.now, []*Read{{}})
	if c.step(); replica.reads != 1 || replica.core.View().CutOff {
		t.Errorf("with a leader, the read ends with %v", replica.readErr)
	}
}

func TestVoterIsNeverCutOff(t *testing.T) {
	c, _ := newReplicaCluster(t)
	c.members[3].cut = true
	if c.run(2 * cutOffTimeouts * election); c.members[3].core.View().CutOff {
		t.Error("a voter refuses its clients")
	}
}

// TestReplicaGetsFewMessages writes and reads on the leader every millisecond for a second.
func TestReplicaGetsFewMessages(t *testing.T) {
	c, replica := newReplicaCluster(t)
	leader := c.leader()
	c.trace.Reset()
	for i := range 1000 {
		if c.now = c.now.Add(time.Millisecond); i%100 == 99 {
			c.members[leader].core.Tick(c.now, Work{})
		}
		c.put(leader, fmt.Sprint(i))
		c.members[leader].core.Read(c.now, []*Read{{}})
		c.step()
		if behind := c.members[leader].machine.Applied().Index - replica.machine.Applied().Index; behind > 11 {
			t.Fatalf("the replica is %d writes behind", behind)
		}
	}
	if n := strings.Count(c.trace.String(), fmt.Sprintf("->%x ", replicaID)); n < 50 || n > 120 {
		t.Errorf("the replica got %d messages", n)
	}
}

// TestReplicaClientsDoNotWaitForHeldAppends lets no time pass, so only what is sent at once arrives.
func TestReplicaClientsDoNotWaitForHeldAppends(t *testing.T) {
	c, replica := newReplicaCluster(t)
	leader := c.members[c.leader()]
	behind := func(key string) bool {
		c.put(c.leader(), key)
		c.step()
		return replica.machine.Applied() != leader.machine.Applied()
	}
	if first, second := behind("first"), behind("second"); first || !second {
		t.Fatalf("held back: the first write %v, the second %v", first, second)
	}
	replica.core.Read(c.now, []*Read{{}})
	if c.step(); replica.reads != 1 || replica.machine.Applied() != leader.machine.Applied() {
		t.Errorf("%d reads are answered at entry %v", replica.reads, replica.machine.Applied())
	}
	p := c.put(replicaID, "own")
	if c.step(); replica.results[p.ID].Rev != 4 {
		t.Errorf("the replica's write has the result %+v", replica.results[p.ID])
	}
}

// TestReplicaDoesNotConfirmLeader leaves the leader with nobody but the replica.
func TestReplicaDoesNotConfirmLeader(t *testing.T) {
	c, replica := newReplicaCluster(t)
	for id, m := range c.members {
		m.cut = id != c.leader() && id != replicaID
	}
	replica.core.Read(c.now, []*Read{{}})
	if c.run(election / 2); replica.reads > 0 {
		t.Error("a read is answered without a quorum")
	}
}

func TestFeedJoinsOnlyAppendsThatContinue(t *testing.T) {
	c := &Core{config: Config{Heartbeat: heartbeat}}
	message := func(term, after uint64, bytes int) *raftpb.Message {
		return &raftpb.Message{Term: &term, Index: &after, Entries: []*raftpb.Entry{{Index: new(after + 1), Data: make([]byte, bytes)}}}
	}
	for name, next := range map[string]*raftpb.Message{
		"continues": message(2, 6, 1), "repeats": message(2, 5, 1), "skips": message(2, 7, 1),
		"has another term": message(3, 6, 1), "is large": message(2, 6, maxMessageBytes),
	} {
		f, first := new(feed), message(2, 5, 1)
		c.holdAppend(f, first)
		if joined := c.holdAppend(f, next) == nil; joined != (name == "continues") || joined != (len(first.Entries) == 2) {
			t.Errorf("an append that %s: joined %v, %d entries", name, joined, len(first.Entries))
		}
	}
}
