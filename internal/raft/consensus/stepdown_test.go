package consensus

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// TestPauseIsNotBlamedOnDiskOrPeers pauses all members for a minute, as a frozen virtual machine does, while the leader's
// log is a little behind and a follower has just become silent.
func TestPauseIsNotBlamedOnDiskOrPeers(t *testing.T) {
	c := newCluster(t, 1, 2, 3, 4, 5)
	c.run(3 * time.Second)
	id := c.leader()
	leader, silent := c.members[id], id%5+1
	c.members[silent].cut = true
	c.run(2 * election)
	leader.holdAppends = true
	c.put(id, "k")
	c.run(heartbeat)
	if leader.core.stepDown.behindSince.IsZero() {
		t.Fatal("the leader's log is not behind")
	}
	c.now = c.now.Add(time.Minute)
	c.run(heartbeat)
	if !leader.core.stepDown.lastTransfer.IsZero() {
		t.Error("the leader transfers leadership because of its disk")
	}
	if got := leader.core.View().Progress[silent].SilentFor(c.now); got > 3*election {
		t.Errorf("the follower counts as silent for %v", got)
	}
	c.run(election)
	if leader.core.stepDown.lastTransfer.IsZero() {
		t.Error("the leader stays although its log stays behind")
	}
}

// TestBulkWritesAreNotBlamedOnDisk holds the leader's log back while it has a second's worth of large entries to write, and then
// while more of them keep arriving.
func TestBulkWritesAreNotBlamedOnDisk(t *testing.T) {
	c := newCluster(t, 1, 2, 3)
	c.run(3 * time.Second)
	id := c.leader()
	leader := c.members[id]
	leader.holdAppends = true
	bulk := func() {
		const puts = 4
		for range puts {
			c.propose(id, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, busyLogBytesPerSecond/puts)})
		}
	}
	bulk()
	if c.run(time.Second); leader.core.stepDown.behindSince.IsZero() || !leader.core.stepDown.lastTransfer.IsZero() {
		t.Fatalf("the leader is not behind, or transfers leadership already: %+v", leader.core.stepDown)
	}
	for range 5 {
		bulk()
		c.run(heartbeat)
	}
	if leader.core.stepDown.lastTransfer.IsZero() {
		t.Error("the leader stays although its log is slower than a busy one")
	}
}

// TestBusyLogMayLieBehind lets the leader's log write twice the rate of a busy one, while its backlog stays the same or grows.
func TestBusyLogMayLieBehind(t *testing.T) {
	const putBytes = 2 * busyLogBytesPerSecond / int(time.Second/heartbeat)
	c := newCluster(t, 1, 2, 3)
	c.run(3 * time.Second)
	id := c.leader()
	leader := c.members[id]
	leader.holdAppends = true
	// step lets puts arrive and a heartbeat pass, in which the log writes one of them.
	step := func(puts int) {
		for range puts {
			c.propose(id, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, putBytes)})
			c.run(heartbeat / 20) // each gets an append of its own
		}
		for wrote := false; !wrote; leader.appends = leader.appends[1:] {
			wrote = len(leader.appends[0].Entries) > 0
			c.append(leader, leader.appends[0])
		}
		c.run(heartbeat)
	}
	step(3)
	for range 2 * election / heartbeat {
		step(1)
	}
	if m := leader.core.stepDown; c.now.Sub(m.behindSince) < election || m.behindSince.IsZero() || !m.lastTransfer.IsZero() {
		t.Fatalf("the leader was not behind all the time, or transfers leadership: %+v", m)
	}
	const more = 8
	for range maxUncommittedBytes/putBytes/more + 2 {
		step(1 + more)
	}
	if lacks := leader.core.inflightBytes; lacks > maxUncommittedBytes || lacks < maxUncommittedBytes/2 {
		t.Errorf("the leader's log lacks %d bytes", lacks)
	}
}
