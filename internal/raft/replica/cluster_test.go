package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// testCluster is a set of members that are connected in memory.
type testCluster struct {
	t              testing.TB
	disks          map[uint64]vfs.FS
	members        map[uint64]*fixture
	initialMembers []uint64
	options        func(o *Options)

	mu        sync.Mutex
	cut       map[[2]uint64]bool         // from, to
	delivered map[raftpb.MessageType]int // number of delivered messages
	hold      raftpb.MessageType         // messages of this type are not delivered
	held      []*raftpb.Message          // those messages
	latency   time.Duration              // delays the messages, in each direction
	runs      atomic.Uint64

	acknowledged mvcc.Rev // the highest revision of an acknowledged write, as far as a test records it
}

// newTestCluster creates and starts members with the given IDs.
func newTestCluster(t testing.TB, options func(o *Options), ids ...uint64) *testCluster {
	t.Helper()
	c := &testCluster{
		t: t, disks: map[uint64]vfs.FS{}, members: map[uint64]*fixture{}, initialMembers: ids, options: options,
		cut: map[[2]uint64]bool{}, delivered: map[raftpb.MessageType]int{}, hold: -1,
	}
	for _, id := range ids {
		c.disks[id] = vfs.NewMem()
		c.start(id)
	}
	return c
}

// start starts a member on its disk, and creates it first if the disk is empty.
func (c *testCluster) start(id uint64) {
	c.t.Helper()
	run := c.runs.Add(1)
	first := state.InitialState{LogID: 100*run + id, Local: membership.ID(id)}
	for _, m := range c.initialMembers {
		first.Members = append(first.Members, membership.Member{ID: membership.ID(m), PeerURLs: []string{fmt.Sprint("http://", m)}})
	}
	w := startFixture(c.t, c.disks[id], "", first, func(o *Options) {
		o.Heartbeat, o.Election, o.Seed, o.TickAdvance = 100*time.Millisecond, time.Second, run<<40, true
		if c.options != nil {
			c.options(o)
		}
	})
	c.mu.Lock()
	c.members[id] = w
	c.mu.Unlock()
	c.connect(id)
}

// connect connects a member with all others.
func (c *testCluster) connect(id uint64) {
	for other := range c.members {
		if other == id {
			continue
		}
		for _, way := range [][2]uint64{{id, other}, {other, id}} {
			from, to := c.members[way[0]], c.members[way[1]]
			if err := to.CheckGreeting(from.Greeting()); err != nil {
				c.t.Fatal(err)
			}
			for lane := range Lanes {
				box := from.Outbox(way[1], lane)
				box.Open()
				go c.deliver(box, from, to)
			}
			from.Connected(way[1])
		}
	}
}

// deliver delivers the messages of an outbox until one of the two members stops.
func (c *testCluster) deliver(box *Outbox, from, to *fixture) {
	defer box.Close()
	for {
		select {
		case <-from.stopped:
			return
		case <-to.stopped:
			return
		case <-box.Ready():
			messages := box.Take()
			c.mu.Lock()
			cut, latency := c.cut[[2]uint64{from.id, to.id}], c.latency
			if !cut {
				messages = slices.DeleteFunc(messages, func(m *raftpb.Message) bool {
					if m.GetType() == c.hold {
						c.held = append(c.held, m)
						return true
					}
					c.delivered[m.GetType()]++
					return false
				})
			}
			c.mu.Unlock()
			if !cut {
				if latency > 0 {
					select {
					case <-time.After(latency):
					case <-to.stopped:
					}
				}
				to.Receive(from.id, messages)
			}
		}
	}
}

// isolate cuts all connections of a member in both directions, or restores them.
func (c *testCluster) isolate(id uint64, cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for other := range c.members {
		c.cut[[2]uint64{id, other}], c.cut[[2]uint64{other, id}] = cut, cut
	}
}

// blockInbound cuts the connections to a member but not those from it, or restores them.
func (c *testCluster) blockInbound(id uint64, cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for other := range c.members {
		c.cut[[2]uint64{other, id}] = cut
	}
}

// holdMessages keeps all messages of a type from now on, instead of delivering them.
func (c *testCluster) holdMessages(kind raftpb.MessageType) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hold = kind
}

// heldMessages returns the messages that were kept.
func (c *testCluster) heldMessages() []*raftpb.Message {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held
}

// kill ends a member as kill -9 does. The others see its connections break; refused says whether they also find
// that its address refuses connections.
func (c *testCluster) kill(id uint64, refused bool) {
	c.t.Helper()
	w := c.members[id]
	if err := w.stop(); err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	delete(c.members, id)
	c.mu.Unlock()
	for _, other := range c.members {
		other.Disconnected(id, refused)
	}
}

// leader waits until all running members agree on a leader that runs and has applied an entry of its term, and
// returns its ID.
func (c *testCluster) leader() uint64 {
	c.t.Helper()
	for range 1000 {
		first, same := uint64(0), true
		for _, w := range c.members {
			l := w.Status().Leader
			same = same && l != 0 && (first == 0 || first == l)
			first = l
		}
		if w := c.members[first]; same && w != nil && w.Machine().Applied().Term == w.Status().Term {
			return first
		}
		time.Sleep(20 * time.Millisecond)
	}
	c.t.Fatal("no leader is agreed on")
	return 0
}

// view returns a linearizable read view of a member. Without LinearizableReadNotify the view could lack writes that
// another member has acknowledged.
func (c *testCluster) view(id uint64) *mvcc.View {
	c.t.Helper()
	if err := c.members[id].LinearizableReadNotify(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	return c.members[id].Machine().KV().View()
}

// follower returns the ID of a member that does not lead.
func (c *testCluster) follower() uint64 {
	leader := c.leader()
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		if id != leader {
			return id
		}
	}
	c.t.Fatal("there is no follower")
	return 0
}

// stopAll stops every member.
func (c *testCluster) stopAll() {
	for _, w := range c.members {
		if err := w.stop(); err != nil {
			c.t.Error(err)
		}
	}
	synctest.Wait()
}

// value reads a key on a member, linearizably.
func (c *testCluster) value(id uint64, key string) string {
	c.t.Helper()
	view := c.view(id)
	defer view.Close()
	item, ok := view.Get([]byte(key))
	if !ok {
		return ""
	}
	record, err := view.Record(item)
	if err != nil {
		c.t.Fatal(err)
	}
	var kv mvccpb.KeyValue
	if err := proto.Unmarshal(record, &kv); err != nil {
		c.t.Fatal(err)
	}
	return string(kv.Value)
}

// withCluster runs a test with three members, in simulated time.
func withCluster(t *testing.T, options func(o *Options), test func(t *testing.T, c *testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, options, 3, 4, 5)
		defer c.stopAll()
		test(t, c)
	})
}

func TestAcknowledgedWritesSurviveLeaderFailure(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		for round := range 6 {
			leader := c.leader()
			value := fmt.Sprint("round", round)
			if _, err := c.members[c.follower()].put(t.Context(), "k", value); err != nil {
				t.Fatal(err)
			}
			start := time.Now()
			c.kill(leader, round%2 == 0)
			next := c.leader()
			if took := time.Since(start); round%2 == 0 && took > time.Second {
				t.Errorf("after the leader's process exited, the next leader was elected only after %v", took)
			}
			if got := c.value(next, "k"); got != value {
				t.Fatalf("%q was acknowledged, but the next leader has %q", value, got)
			}
			c.start(leader)
		}
	})
}

func TestIsolatedLeaderServesNoRequests(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		old := c.leader()
		if _, err := c.members[old].put(t.Context(), "k", "before"); err != nil {
			t.Fatal(err)
		}
		c.isolate(old, true)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if err := c.members[old].LinearizableReadNotify(ctx); err == nil {
			t.Fatal("a leader without a quorum served a linearizable read")
		}
		ctx, cancel = context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := c.members[old].put(ctx, "k", "lost"); err == nil {
			t.Fatal("a leader without a quorum acknowledged a write")
		}
		rest := c.members[old]
		delete(c.members, old)
		next := c.leader()
		c.members[old] = rest
		if _, err := c.members[next].put(t.Context(), "k", "after"); err != nil {
			t.Fatal(err)
		}
		c.isolate(old, false)
		c.leader()
		if got := c.value(old, "k"); got != "after" {
			t.Fatalf("the old leader has %q", got)
		}
	})
}

func TestLeadershipTransfer(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		old, to := c.leader(), c.follower()
		if err := c.members[to].TransferLeader(t.Context(), old); !errors.Is(err, replication.ErrNotLeader) {
			t.Errorf("transfer by a follower: %v", err)
		}
		if err := c.members[old].TransferLeader(t.Context(), 99); !errors.Is(err, ErrBadLeaderTransferee) {
			t.Errorf("transfer to an unknown member: %v", err)
		}
		if err := c.members[old].TransferLeader(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		if got := c.leader(); got != to {
			t.Fatalf("%d leads, want %d", got, to)
		}
		if err := c.members[to].StepDown(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := c.leader(); got == to {
			t.Fatal("it still leads after StepDown")
		}
	})
}

func TestMembershipChangesAreSerialized(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		at := c.members[c.follower()]
		change := func(kind command.ChangeKind, id uint64, url string) error {
			r, err := at.ChangeMembership(t.Context(), command.MemberChange{Kind: kind, Member: id, PeerURLs: []string{url}})
			if err != nil {
				t.Fatal(err)
			}
			return r.Err
		}
		// Concurrent changes wait for each other.
		var wg sync.WaitGroup
		for i := range 4 {
			wg.Go(func() {
				if err := change(command.AddLearner, uint64(10+i), fmt.Sprint("http://new", i)); err != nil {
					t.Errorf("add learner %d: %v", i, err)
				}
			})
		}
		wg.Wait()
		for _, step := range []struct {
			kind command.ChangeKind
			id   uint64
			url  string
			want error
		}{
			{command.AddVoter, 10, "http://x", membership.ErrExists},
			{command.AddVoter, 20, "http://new1", membership.ErrPeerURLExists},
			{command.PromoteMember, 10, "", nil},
			{command.PromoteMember, 10, "", membership.ErrNotLearner},
			{command.PromoteMember, 77, "", membership.ErrNotFound},
			{command.RemoveMember, 10, "", nil},
			{command.RemoveMember, 10, "", membership.ErrRemoved},
			{command.AddLearner, 10, "http://x", membership.ErrRemoved},
			{command.RemoveMember, 11, "", nil},
		} {
			if err := change(step.kind, step.id, step.url); !errors.Is(err, step.want) {
				t.Errorf("%+v: %v", step, err)
			}
		}
		conf := at.Machine().ConfState()
		if !slices.Equal(conf.GetVoters(), []uint64{3, 4, 5}) || !slices.Equal(conf.GetLearners(), []uint64{12, 13}) {
			t.Errorf("the final configuration is %v", conf)
		}
		if !at.Machine().Members().Removed(10) || at.Machine().Members().Removed(12) {
			t.Error("the table of removed members is wrong")
		}
	})
}

func TestRemovedMemberStops(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		removed := c.leader()
		w, follower, start := c.members[removed], c.members[c.follower()], time.Now()
		if _, err := follower.ChangeMembership(t.Context(), command.MemberChange{Kind: command.RemoveMember, Member: removed}); err != nil {
			t.Fatal(err)
		}
		if _, err := follower.put(t.Context(), "at once", "v"); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took >= follower.opts.Election { // in synctest's time
			t.Errorf("the next leader was elected only after %v: leadership was not transferred before the removal", took)
		}
		if err := awaitRemoval(w, follower); !errors.Is(err, replication.ErrRemoved) {
			t.Fatalf("the member stopped with %v", err)
		}
		delete(c.members, removed)
		if err := errors.Join(w.log.Close(), w.engine.Close()); err != nil {
			t.Fatal(err)
		}
		next := c.leader()
		if _, err := c.members[next].put(t.Context(), "k", "v"); err != nil {
			t.Fatal(err)
		}
		if err := c.members[next].CheckGreeting(Greeting{From: removed, RunID: 1, Incarnation: w.log.ID()}); !errors.Is(err, replication.ErrRemoved) {
			t.Errorf("greeting of the removed member: %v", err)
		}
	})
}

func TestMemberWithLostDataIsRejected(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		leader, lost := c.leader(), c.follower()
		if _, err := c.members[lost].put(t.Context(), "k", "v"); err != nil {
			t.Fatal(err)
		}
		good := c.members[lost].Greeting()
		at := c.members[leader]
		for name, change := range map[string]func(g *Greeting){
			"wiped":            func(g *Greeting) { g.Incarnation++; g.LastIndex, g.Term = 1, 1 },
			"an older log":     func(g *Greeting) { g.LastIndex = 1 },
			"an older term":    func(g *Greeting) { g.Term-- },
			"not yet a member": func(g *Greeting) { g.From = 99 },
		} {
			g := good
			g.RunID += 7
			change(&g)
			want := ErrDataLost
			if g.From == 99 {
				want = ErrUnknownMember
			}
			if err := at.CheckGreeting(g); !errors.Is(err, want) {
				t.Errorf("%s: %v", name, err)
			}
		}
		good.RunID += 8
		if err := at.CheckGreeting(good); err != nil {
			t.Errorf("a restart without data loss: %v", err)
		}
	})
}

// Raft would panic on a heartbeat with a commit index after the end of the log.
func TestHeartbeatBeyondLogStopsMember(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		leader, f := c.leader(), c.follower()
		w := c.members[f]
		term := w.Status().Term
		w.Receive(leader, []*raftpb.Message{{
			Type: raftpb.MsgHeartbeat.Enum(), From: new(leader), To: new(f), Term: new(term), Commit: new(uint64(1 << 40)),
		}})
		if err := w.group.Wait(); !errors.Is(err, ErrDataLost) {
			t.Fatalf("the member stopped with %v", err)
		}
		delete(c.members, f)
		if err := errors.Join(w.log.Close(), w.engine.Close()); err != nil {
			t.Fatal(err)
		}
	})
}

func TestLeaderWithSlowDiskTransfersLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, nil)
		c.initialMembers = []uint64{3, 4, 5}
		slow := newStuckDisk()
		for _, id := range c.initialMembers {
			c.disks[id] = vfs.NewMem()
		}
		c.disks[3] = slow
		for _, id := range c.initialMembers {
			c.start(id)
		}
		defer c.stopAll()
		if l := c.leader(); l != 3 {
			if err := c.members[l].TransferLeader(t.Context(), 3); err != nil {
				t.Fatal(err)
			}
		}
		c.leader()
		slow.stuck.Store(true)
		go c.members[3].put(t.Context(), "k", "stuck") // the others commit this without member 3
		time.Sleep(2 * time.Second)
		if l := c.members[4].Status().Leader; l == 3 || l == 0 {
			t.Errorf("%d leads", l)
		}
		if _, err := c.members[4].put(t.Context(), "k", "v"); err != nil {
			t.Errorf("a write while one disk of three is stuck: %v", err)
		}
		time.Sleep(5 * time.Second)
		if c.members[3].Stalled() == nil {
			t.Error("the member does not know that it is stalled")
		}
		slow.stuck.Store(false)
		close(slow.release)
		c.leader()
		if got := c.value(3, "k"); got != "v" {
			t.Errorf("after the stall it has %q", got)
		}
	})
}

func TestHighestPriorityMemberBecomesLeader(t *testing.T) {
	options := func(o *Options) {
		if o.Machine.Members().LocalID() == 5 {
			o.Priority = 2
		}
	}
	withCluster(t, options, func(t *testing.T, c *testCluster) {
		c.leader()
		time.Sleep(30 * time.Second)
		if l := c.leader(); l != 5 {
			t.Errorf("%d leads", l)
		}
	})
}
