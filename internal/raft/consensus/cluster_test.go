package consensus

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	heartbeat = 100 * time.Millisecond
	election  = time.Second
)

// cluster is a set of cores that one goroutine steps in simulated time.
type cluster struct {
	t       testing.TB
	now     time.Time
	members map[uint64]*member
	lastID  uint64
	starts  uint64 // of members on an empty disk
	trace   strings.Builder
	replica uint64 // the member that is a read replica; 0 for none
}

// member is one core with its log and state. All of its work ends at once unless a test holds it.
type member struct {
	core        *Core
	incarnation uint64
	log         *raft.MemoryStorage
	disk        *storage.MemoryDisk // holds the state
	machine     *state.Machine
	last        *Effects // returned by the last Advance
	inbox       []*raftpb.Message
	appends     []*Append
	applies     []*Apply
	holdAppends bool
	holdApplies bool
	cut         bool // its messages are lost
	results     map[uint64]replication.Result
	errors      map[uint64]error
	reads       int             // answered without an error
	readErr     error           // of the last read that was answered
	needed      *NeededSnapshot // from the effects
	stopped     error           // why it has stopped; nil while it runs
	mostSent    int64           // the most bytes of entries that it has sent in one step
}

func newCluster(t testing.TB, ids ...uint64) *cluster {
	t.Helper()
	c := &cluster{t: t, now: time.Unix(1_000_000, 0), members: map[uint64]*member{}}
	for _, id := range ids {
		c.start(id, ids)
	}
	for _, from := range ids {
		for _, to := range ids {
			if from == to {
				continue
			}
			if err := c.members[to].core.CheckGreeting(c.members[from].core.Greeting()); err != nil {
				t.Fatal(err)
			}
		}
	}
	return c
}

// start creates and starts a member of a cluster with the given members.
func (c *cluster) start(id uint64, ids []uint64) {
	c.t.Helper()
	first := state.InitialState{LogID: id, Local: membership.ID(id), Cluster: 5, Origin: state.Position{Index: 1, Term: 1}}
	for _, other := range ids {
		first.Members = append(first.Members, membership.Member{ID: membership.ID(other), Learner: other == c.replica, Replica: other == c.replica})
	}
	c.starts++
	m := &member{incarnation: c.starts, log: raft.NewMemoryStorage(), disk: storage.NewMemoryDisk(), results: map[uint64]replication.Result{}, errors: map[uint64]error{}}
	c.members[id] = m
	if err := state.Create(c.openEngine(m), first); err != nil {
		c.t.Fatal(err)
	}
	conf := &raftpb.ConfState{Voters: ids}
	if last := len(ids) - 1; ids[last] == c.replica {
		conf.Voters, conf.Learners = ids[:last], ids[last:]
	}
	err := m.log.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(1)), Term: new(uint64(1)), ConfState: conf}})
	if err != nil {
		c.t.Fatal(err)
	}
	c.restart(id, id<<40+c.starts)
}

// openEngine opens what a crash would leave of a member's state: all that was flushed.
func (c *cluster) openEngine(m *member) *storage.Engine {
	c.t.Helper()
	m.disk = m.disk.Crash(0)
	engine, err := storage.Open(storage.Options{Memory: m.disk})
	if err != nil {
		c.t.Fatal(err)
	}
	return engine
}

// restart starts a member with what its log and its state hold after a crash.
func (c *cluster) restart(id, seed uint64) *member {
	c.t.Helper()
	m := c.members[id]
	var err error
	if m.machine, err = state.Open(c.openEngine(m), mvcc.Options{}); err != nil {
		c.t.Fatal(err)
	}
	m.inbox, m.appends, m.applies = nil, nil, nil
	m.core, err = New(c.now, Config{
		ID: id, Log: m.log, Applied: m.machine.Applied(), Members: m.machine.Members(), Level: m.machine.Level, Incarnation: m.incarnation, Seed: seed,
		Heartbeat: heartbeat, Election: election, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return m
}

// run steps all members until the given time has passed.
func (c *cluster) run(d time.Duration) {
	c.t.Helper()
	for end := c.now.Add(d); c.now.Before(end); {
		c.now = c.now.Add(heartbeat / 20)
		if c.now.UnixNano()%int64(heartbeat) == 0 {
			for _, id := range c.ids() {
				c.members[id].core.Tick(c.now, Work{})
			}
		}
		c.step()
	}
}

func (c *cluster) ids() []uint64 { return slices.Sorted(maps.Keys(c.members)) }

// step steps all members until none has anything left to do.
func (c *cluster) step() {
	c.t.Helper()
	for busy := true; busy; {
		busy = false
		for _, id := range c.ids() {
			busy = c.stepMember(id, c.members[id]) || busy
		}
	}
}

// stepMember delivers the messages of a member and does what its core decides. It reports whether anything happened.
func (c *cluster) stepMember(id uint64, m *member) bool {
	c.t.Helper()
	inbox := m.inbox
	m.inbox = nil
	for _, received := range inbox {
		m.core.Receive(c.now, received.GetFrom(), []*raftpb.Message{received})
	}
	effects, err := m.core.Advance(c.now)
	if err != nil {
		m.stopped = err
		delete(c.members, id)
		return true
	}
	m.last = effects
	if v := effects.View; v != nil {
		fmt.Fprintf(&c.trace, "%v %d: %s in term %d, leader %d, commit %d\n", c.now.UnixMilli(), id, v.Role, v.Term, v.Leader, v.Commit)
	}
	if effects.NeededSnapshot != nil {
		m.needed = effects.NeededSnapshot
	}
	c.deliver(m, effects.Messages)
	for _, a := range effects.Answers {
		m.errors[a.Proposal.ID] = a.Err
	}
	for _, read := range effects.Reads {
		if m.readErr = read.Err; read.Err == nil {
			m.reads++
		}
	}
	m.appends, m.applies = append(m.appends, effects.Appends...), append(m.applies, effects.Applies...)
	busy := len(inbox)+len(effects.Messages) > 0
	for ; len(m.appends) > 0 && !m.holdAppends; m.appends = m.appends[1:] {
		c.append(m, m.appends[0])
		busy = true
	}
	for ; len(m.applies) > 0 && !m.holdApplies; m.applies = m.applies[1:] {
		c.apply(m, m.applies[0])
		busy = true
	}
	return busy
}

func (c *cluster) append(m *member, a *Append) {
	c.t.Helper()
	if a.Write {
		if err := m.log.SetHardState(a.HardState); err != nil {
			c.t.Fatal(err)
		}
		if err := m.log.Append(a.Entries); err != nil {
			c.t.Fatal(err)
		}
	}
	c.deliver(m, a.Messages)
	m.core.Appended(c.now, a)
}

func (c *cluster) apply(m *member, a *Apply) {
	c.t.Helper()
	results, err := a.To(m.machine)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, r := range results {
		m.results[r.Proposal.ID] = r
	}
	m.core.Applied(c.now, a)
}

// deliver passes messages to their recipients, unless the sender or the recipient is cut off.
func (c *cluster) deliver(from *member, messages []*raftpb.Message) {
	var sent int64
	for _, message := range messages {
		sent += dataBytes(message.GetEntries())
		from.mostSent = max(from.mostSent, sent)
		fmt.Fprintf(&c.trace, "%v %s\n", c.now.UnixMilli(), raft.DescribeMessage(message, func([]byte) string { return "" }))
		if to := c.members[message.GetTo()]; to != nil && !to.cut && !from.cut {
			to.inbox = append(to.inbox, message)
		}
	}
}

// put proposes a put on a member.
func (c *cluster) put(id uint64, key string) *Proposal {
	c.t.Helper()
	return c.propose(id, &pb.PutRequest{Key: []byte(key), Value: []byte("v")})
}

// propose proposes a command on a member.
func (c *cluster) propose(id uint64, op command.Op) *Proposal {
	c.t.Helper()
	c.lastID++
	encoded, err := command.AppendEncoded(nil, command.Command{ID: c.lastID, Op: op})
	if err != nil {
		c.t.Fatal(err)
	}
	p := &Proposal{Proposal: replication.Proposal{ID: c.lastID, Op: op, Encoded: encoded, QueuedAt: c.now}}
	c.members[id].core.Propose(c.now, []*Proposal{p})
	return p
}

// change proposes a membership change on a member.
func (c *cluster) change(id uint64, change command.MemberChange) *Proposal {
	c.t.Helper()
	c.lastID++
	encoded, err := replication.EncodeConfChange(c.lastID, change)
	if err != nil {
		c.t.Fatal(err)
	}
	p := &Proposal{Proposal: replication.Proposal{ID: c.lastID, Encoded: encoded, IsChange: true, QueuedAt: c.now}}
	c.members[id].core.Propose(c.now, []*Proposal{p})
	return p
}

// leader returns the member that leads in the highest term.
func (c *cluster) leader() uint64 {
	c.t.Helper()
	leader, term := uint64(0), uint64(0)
	for _, id := range c.ids() {
		if v := c.members[id].core.View(); v.leads() && v.Term > term {
			leader, term = id, v.Term
		}
	}
	if leader == 0 {
		c.t.Fatal("no member leads")
	}
	return leader
}

// TestSameSeedSameTrace runs a cluster with elections, writes through all members and reads twice. All messages and all
// changes of the members' views are the same: nothing depends on a random source, a clock or the order of a map.
func TestSameSeedSameTrace(t *testing.T) {
	run := func() string {
		c := newCluster(t, 3, 4, 5)
		for range 5 {
			c.run(4 * time.Second)
			cut := c.members[c.leader()]
			for i := range 10 {
				for _, id := range c.ids() {
					c.put(id, fmt.Sprint(i))
					c.members[id].core.Read(c.now, []*Read{{}, {}})
				}
			}
			cut.cut = true
			c.run(4 * time.Second)
			cut.cut = false
		}
		c.run(4 * time.Second)
		for _, id := range c.ids() {
			m := c.members[id]
			if rev := m.machine.KV().View().Rev(); rev != 1+5*3*10 {
				t.Errorf("member %d is at revision %d after 150 puts", id, rev)
			}
			if m.reads != 100 {
				t.Errorf("member %d has answered %d reads", id, m.reads)
			}
		}
		return c.trace.String()
	}
	first, second := strings.Split(run(), "\n"), strings.Split(run(), "\n")
	for i := range min(len(first), len(second)) {
		if first[i] != second[i] {
			t.Fatalf("line %d differs:\n%s\n%s", i+1, first[i], second[i])
		}
	}
	if len(first) != len(second) || len(first) < 1000 {
		t.Errorf("the traces have %d and %d lines", len(first), len(second))
	}
}
