package consensus

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
)

// queueCore returns a core that can only queue proposals.
func queueCore() *Core {
	return &Core{config: Config{Level: func() uint32 { return 1 }}, effects: new(Effects), returned: new(Effects), proposals: proposals{waiting: map[uint64]*Proposal{}}}
}

// TestBatchContents batches a member's own commands with forwarded ones, and puts the batch back.
func TestBatchContents(t *testing.T) {
	for name, test := range map[string]struct {
		forwarded, own []string
		want           string
	}{
		"own":                {nil, []string{"a", "b"}, "\x01ab"},
		"forwarded together": {[]string{"xy"}, nil, "\x01xy"},
		"forwarded":          {[]string{"x", "y"}, nil, "\x01xy"},
		"both":               {[]string{"x", "y"}, []string{"a", "b"}, "\x01xyab"},
	} {
		c := queueCore()
		for _, commands := range test.forwarded {
			c.proposals.addForwarded(forwarded{[]byte("\x01" + commands), len(commands)}, 1)
		}
		for i, encoded := range test.own {
			c.Propose(time.Time{}, []*Proposal{{Proposal: replication.Proposal{ID: uint64(i), Encoded: []byte(encoded)}}})
		}
		for range 2 {
			b := c.nextBatch(1, true)
			if string(b.entry) != test.want || b.commands != len(test.want)-1 || len(b.own) != len(test.own) {
				t.Errorf("%s: %q, %d commands, %d own", name, b.entry, b.commands, len(b.own))
			}
			if c.proposals.forwardedBytes != 0 || !c.proposals.empty() {
				t.Errorf("%s: the queue is not empty", name)
			}
			c.putBack(b)
		}
	}
}

// TestLeaderSetsTimeOfEntry proposes commands in clusters with and without times. Followers may have forwarded them before
// they or the leader learned that the cluster has reached the level.
func TestLeaderSetsTimeOfEntry(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	for level, want := range map[uint32]int64{command.Authors - 1: 0, command.Authors: now.UnixMilli()} {
		for _, sent := range []int64{0, 5} {
			for _, own := range []string{"", "own"} {
				for _, from := range [][]string{nil, {"a"}, {"a", "b"}} {
					c := queueCore()
					c.config.Level, c.now = func() uint32 { return level }, now
					for _, commands := range from {
						c.proposals.addForwarded(forwarded{append(command.AppendHeader(nil, sent), commands...), 1}, 1)
					}
					if own != "" {
						c.Propose(now, []*Proposal{{Proposal: replication.Proposal{ID: 1, Encoded: []byte(own)}}})
					}
					at, commands, err := command.SplitHeader(c.nextBatch(1, true).entry)
					if len(from)+len(own) > 0 && at != want || string(commands) != strings.Join(from, "")+own || err != nil {
						t.Errorf("level %d, forwarded %q with time %d, own %q: time %d, commands %q, %v", level, from, sent, own, at, commands, err)
					}
				}
			}
		}
	}
}

// TestBatchFitsEntry queues more commands than one entry holds, and single ones that are larger than an entry.
func TestBatchFitsEntry(t *testing.T) {
	const third = command.MaxEntryBytes / 3
	c := queueCore()
	for i, size := range []int{third, third, third, 2 * command.MaxEntryBytes, 7} {
		c.proposals.addForwarded(forwarded{append([]byte{command.FormatV1}, bytes.Repeat([]byte("p"), size)...), 1}, 1)
		c.Propose(time.Time{}, []*Proposal{{Proposal: replication.Proposal{ID: uint64(i), Encoded: bytes.Repeat([]byte("o"), size)}}})
	}
	count, commands := 0, 0
	for b := c.nextBatch(1, true); b.entry != nil; b = c.nextBatch(1, true) {
		if len(b.entry) > command.MaxEntryBytes && b.commands > 1 {
			t.Errorf("%d commands in an entry of %d bytes", b.commands, len(b.entry))
		}
		if rest := bytes.TrimLeft(bytes.TrimLeft(b.entry[1:], "p"), "o"); len(rest) > 0 {
			t.Error("the forwarded commands do not come first")
		}
		count, commands = count+1, commands+b.commands
	}
	if commands != 10 || count < 6 {
		t.Errorf("%d commands in %d entries", commands, count)
	}
}

// TestCanceledProposalsReachNoEntry cancels proposals before the core gets them, in the queue, and when they are proposed.
func TestCanceledProposalsReachNoEntry(t *testing.T) {
	c := queueCore()
	list := make([]*Proposal, 4)
	for i := range list {
		list[i] = &Proposal{Proposal: replication.Proposal{ID: uint64(i), Encoded: []byte{'a' + byte(i)}}}
	}
	cancel := func(p *Proposal, proposed, waited bool) {
		t.Helper()
		if gotProposed, gotWaited := c.Cancel(p); gotProposed != proposed || gotWaited != waited {
			t.Errorf("proposal %d: proposed %v, waited %v", p.ID, gotProposed, gotWaited)
		}
	}
	cancel(list[0], false, true)
	c.Propose(time.Time{}, list)
	cancel(list[1], false, true)
	if b := c.nextBatch(1, true); string(b.entry) != "\x01cd" {
		t.Errorf("the entry is %q", b.entry)
	}
	cancel(list[2], true, true)
	cancel(list[2], true, false)
	if len(c.proposals.waiting) != 1 {
		t.Errorf("%d proposals wait", len(c.proposals.waiting))
	}
}

// TestUnsentForwardsAreRequeued loses a forwarded batch twice before it is sent. Its proposals are in no log, and are
// forwarded once more, also a membership change.
func TestUnsentForwardsAreRequeued(t *testing.T) {
	c := queueCore()
	var all []*Proposal
	for id := range uint64(3) {
		encoded, err := command.AppendEncoded(nil, command.Command{ID: id, Op: &pb.PutRequest{Key: []byte("k")}})
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, &Proposal{Proposal: replication.Proposal{ID: id, Encoded: encoded}})
	}
	data, err := replication.EncodeConfChange(7, command.MemberChange{Kind: command.RemoveMember, Member: 5})
	if err != nil {
		t.Fatal(err)
	}
	c.Propose(time.Time{}, all)
	change := &Proposal{Proposal: replication.Proposal{ID: 7, Encoded: data, IsChange: true}, term: 4}
	c.proposals.waiting[7] = change // it was proposed
	first := c.nextBatch(4, false)
	c.Cancel(all[1])
	lost := &raftpb.Message{Type: raftpb.MsgProp.Enum(), To: new(uint64(9)), Entries: []*raftpb.Entry{{Data: first.entry}}}
	c.Dropped(time.Time{}, lost)
	c.Dropped(time.Time{}, lost)
	c.Dropped(time.Time{}, &raftpb.Message{Type: raftpb.MsgProp.Enum(), To: new(uint64(9)), Entries: []*raftpb.Entry{
		{Type: raftpb.EntryConfChange.Enum(), Data: data},
	}})
	if all[0].proposed() || all[2].proposed() || change.proposed() {
		t.Error("a proposal that was not sent counts as proposed")
	}
	if len(c.changes) != 1 || c.changes[0] != change {
		t.Errorf("%d membership changes are queued", len(c.changes))
	}
	if again := c.nextBatch(4, false); again.commands != 2 || again.own[0] != all[0] || again.own[1] != all[2] {
		t.Errorf("%d commands are sent again, want the two whose clients wait", again.commands)
	}
}

// TestProposalExpiresWhileApplying passes a proposal to a state machine that hangs. The client is answered when its time
// is over, and not again when the state machine has recovered.
func TestProposalExpiresWhileApplying(t *testing.T) {
	c := newCluster(t, 3)
	m := c.members[3]
	c.run(time.Second)
	m.holdApplies = true
	p := c.put(3, "k")
	c.run(replication.RequestTimeout + 3*election)
	if !errors.Is(m.errors[p.ID], replication.ErrTimeout) {
		t.Errorf("the client got %v", m.errors[p.ID])
	}
	m.holdApplies = false
	c.run(time.Second)
	if p.answered && m.machine.KV().View().Rev() != 2 {
		t.Error("the command took no effect")
	}
}

// TestIdle checks when a core asks for the next proposal at once: not while others are queued.
func TestIdle(t *testing.T) {
	c := newCluster(t, 3)
	c.run(time.Second)
	m := c.members[3]
	if !m.last.Idle {
		t.Error("a core without proposals is not idle")
	}
	m.holdAppends = true
	c.put(3, "in flight")
	c.step()
	if !m.last.Idle {
		t.Error("a core whose queue is empty is not idle")
	}
	c.put(3, "queued")
	c.step()
	if m.last.Idle {
		t.Error("a core that cannot propose what is queued asks for more")
	}
	m.holdAppends = false
	c.run(time.Second)
	if rev := m.machine.KV().View().Rev(); rev != 3 || !m.last.Idle {
		t.Errorf("revision %d, idle %v", rev, m.last.Idle)
	}
}

// TestQueueWithoutLeader proposes a command while there is no leader. It keeps its place in the queue.
func TestQueueWithoutLeader(t *testing.T) {
	c := newCluster(t, 3, 4, 5)
	p := c.put(4, "k")
	c.step()
	if m := c.members[4]; m.core.view.Leader != raft.None || p.proposed() || m.core.proposals.empty() {
		t.Error("a proposal left the queue without a leader")
	}
	c.run(3 * time.Second)
	if !p.answered {
		t.Error("the proposal was not proposed when there was a leader")
	}
}

func TestFollowerWithBusyDiskForwards(t *testing.T) {
	c := newCluster(t, 1, 2, 3)
	c.run(5 * election)
	leader := c.leader()
	follower := c.members[leader%3+1]
	follower.holdAppends = true
	c.put(leader, "keeps the disk busy")
	c.step()
	p := c.put(leader%3+1, "waits")
	if c.step(); p.proposed() {
		t.Error("the command was forwarded without waiting for others")
	}
	if wake := follower.last.WakeAt.Sub(c.now); wake != heartbeat/pipelineDivisor {
		t.Errorf("the follower wakes in %v", wake)
	}
	if c.run(heartbeat / pipelineDivisor); !p.proposed() {
		t.Error("the command waits as long as the disk is busy")
	}
}
