package consensus

import (
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// settled returns a cluster of three members with a leader, and its followers.
func settled(t *testing.T) (c *cluster, leader *member, followers [2]*member) {
	t.Helper()
	c = newCluster(t, 3, 4, 5)
	c.run(5 * time.Second)
	n := 0
	for _, id := range c.ids() {
		if id == c.leader() {
			leader = c.members[id]
			continue
		}
		followers[n] = c.members[id]
		n++
	}
	return c, leader, followers
}

// TestCommitNeedsQuorumOfDisks holds the writes to the log of two members out of three. One of them is the leader,
// whose own disk counts like the others'.
func TestCommitNeedsQuorumOfDisks(t *testing.T) {
	for _, leaderIsSlow := range []bool{false, true} {
		c, leader, followers := settled(t)
		slow := followers
		if leaderIsSlow {
			slow[0] = leader
		}
		slow[0].holdAppends, slow[1].holdAppends = true, true
		p := c.put(leader.core.config.ID, "k")
		c.run(election / 2)
		if _, ok := leader.results[p.ID]; ok {
			t.Fatalf("a write is acknowledged that one of three members has written (the leader is slow: %v)", leaderIsSlow)
		}
		slow[0].holdAppends = false
		c.run(election / 2)
		if _, ok := leader.results[p.ID]; !ok {
			t.Fatalf("a write is not acknowledged that two of three members have written (the leader is slow: %v)", leaderIsSlow)
		}
	}
}

// TestVoteIsWrittenBeforeItIsSent lets one of two members vote while its disk is stuck.
func TestVoteIsWrittenBeforeItIsSent(t *testing.T) {
	c, leader, followers := settled(t)
	leader.cut = true
	followers[0].holdAppends = true
	c.run(10 * election)
	if followers[1].core.View().leads() {
		t.Fatal("a member leads with a vote that is not written")
	}
	followers[0].holdAppends = false
	c.run(10 * election)
	if !followers[0].core.View().leads() && !followers[1].core.View().leads() {
		t.Fatal("no member leads")
	}
}

// TestVoteSurvivesRestart asks a member for a second vote in the same term after a restart.
func TestVoteSurvivesRestart(t *testing.T) {
	c, leader, followers := settled(t)
	leader.cut, followers[0].cut, followers[1].cut = true, true, true
	voter, id := followers[0], followers[0].core.config.ID
	candidates := []uint64{leader.core.config.ID, followers[1].core.config.ID}
	term := voter.core.View().Term + 5
	ask := func(candidate uint64) (vote uint64) {
		last, err := voter.log.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		c.now = c.now.Add(election)
		voter.core.Receive(c.now, candidate, []*raftpb.Message{{
			Type: raftpb.MsgVote.Enum(), From: new(candidate), To: new(id), Term: new(term),
			LogTerm: new(term), Index: new(last), Context: []byte(campaignTransfer), // so that it votes although there is a leader
		}})
		c.step()
		return voter.core.vote
	}
	if got := ask(candidates[0]); got != candidates[0] {
		t.Fatalf("the member votes for %d, want %d", got, candidates[0])
	}
	c.restart(id, 99)
	if got := ask(candidates[1]); got != candidates[0] {
		t.Fatalf("after a restart the member votes for %d, but it had voted for %d in the same term", got, candidates[0])
	}
}

// TestReadNeedsQuorum reads on a leader that no other member hears.
func TestReadNeedsQuorum(t *testing.T) {
	c, leader, _ := settled(t)
	leader.cut = true
	leader.core.Read(c.now, []*Read{{}})
	c.run(election / 2)
	if leader.reads != 0 {
		t.Fatal("a leader without followers answers a linearizable read")
	}
	leader.cut = false
	c.run(2 * election)
	if leader.reads != 1 {
		t.Fatal("a linearizable read is not answered")
	}
}

// TestReadWaitsForState reads on a follower that has not applied the last write.
func TestReadWaitsForState(t *testing.T) {
	c, leader, followers := settled(t)
	follower := followers[0]
	follower.holdApplies = true
	p := c.put(leader.core.config.ID, "k")
	c.run(election / 2)
	if _, ok := leader.results[p.ID]; !ok {
		t.Fatal("the write is not acknowledged")
	}
	follower.core.Read(c.now, []*Read{{}})
	c.run(election / 2)
	if follower.reads != 0 {
		t.Fatal("a member answers a linearizable read before it has applied what was acknowledged")
	}
	follower.holdApplies = false
	c.run(election / 2)
	if follower.reads != 1 {
		t.Fatal("a linearizable read is not answered")
	}
}

// TestChangesAreProposedOneByOne adds four learners at the same time, through a follower and through the leader, and
// promotes one of them.
func TestChangesAreProposedOneByOne(t *testing.T) {
	c, leader, followers := settled(t)
	var changes []*Proposal
	for i, m := range []*member{leader, leader, followers[0], followers[0]} {
		added := command.MemberChange{Kind: command.AddLearner, Member: uint64(6 + i), PeerURLs: []string{string(rune('a' + i))}}
		changes = append(changes, c.change(m.core.config.ID, added))
	}
	c.run(5 * time.Second)
	for i, p := range changes {
		m := leader
		if i >= 2 {
			m = followers[0]
		}
		if r, ok := m.results[p.ID]; !ok || r.Err != nil {
			t.Errorf("change %d has the result %v and the errors %v, %v", i, ok, r.Err, m.errors[p.ID])
		}
	}
	if conf := leader.machine.ConfState(); len(conf.GetLearners()) != 4 || len(conf.GetVoters()) != 3 {
		t.Errorf("after four learners were added, the configuration is %v", conf)
	}
	c.change(leader.core.config.ID, command.MemberChange{Kind: command.PromoteMember, Member: 6})
	c.run(time.Second)
	if conf := leader.machine.ConfState(); len(conf.GetLearners()) != 3 || len(conf.GetVoters()) != 4 {
		t.Errorf("after one of them was promoted, the configuration is %v", conf)
	}
}

// TestLostDataIsDetected greets a member in the name of another one that has lost some of its data.
func TestLostDataIsDetected(t *testing.T) {
	c, leader, followers := settled(t)
	for range 2 { // the second acknowledgement covers an entry that the leader knows to be committed
		c.put(leader.core.config.ID, "k")
		c.run(election)
	}
	good := followers[0].core.Greeting()
	for name, lose := range map[string]func(g *Greeting){
		"another data directory":         func(g *Greeting) { g.Incarnation++ },
		"a vote or a term":               func(g *Greeting) { g.Term-- },
		"an entry that was acknowledged": func(g *Greeting) { g.LastIndex -= 2 },
	} {
		g := good
		g.RunID++ // another start of the process
		lose(&g)
		if err := leader.core.CheckGreeting(g); !errors.Is(err, ErrDataLost) {
			t.Errorf("a member that has lost %s is greeted with the error %v", name, err)
		}
	}
	good.RunID++
	if err := leader.core.CheckGreeting(good); err != nil {
		t.Errorf("a restarted member is refused: %v", err)
	}

	// The incarnation in the member table counts after all other members were restarted, too.
	publish := &command.MemberPublish{ID: good.From, Incarnation: good.Incarnation, Level: command.Level}
	encoded, err := command.AppendEncoded(nil, command.Command{ID: 99, Op: publish})
	if err != nil {
		t.Fatal(err)
	}
	leader.core.Propose(c.now, []*Proposal{{Proposal: replication.Proposal{ID: 99, Op: publish, Encoded: encoded, QueuedAt: c.now}}})
	c.run(election)
	leader = c.restart(leader.core.config.ID, 99)
	c.run(5 * election)
	good = followers[0].core.Greeting() // of the present term: only the data directory is another one
	good.Incarnation++
	if err := leader.core.CheckGreeting(good); !errors.Is(err, ErrDataLost) {
		t.Errorf("a member with another data directory is greeted with the error %v after a restart", err)
	}
	good.From = 77
	if err := leader.core.CheckGreeting(good); !errors.Is(err, ErrUnknownMember) {
		t.Errorf("an unknown member is greeted with the error %v", err)
	}
}

// TestRemovedMemberIsRefused removes a member and lets it come back.
func TestRemovedMemberIsRefused(t *testing.T) {
	c, leader, followers := settled(t)
	removed := followers[0]
	removed.cut = true
	id := removed.core.config.ID
	p := c.change(leader.core.config.ID, command.MemberChange{Kind: command.RemoveMember, Member: id})
	c.run(election)
	if r, ok := leader.results[p.ID]; !ok || r.Err != nil {
		t.Fatalf("the member is not removed: %v, %v", ok, r.Err)
	}
	if !leader.machine.Members().Removed(membership.ID(id)) {
		t.Fatal("the member table has no removed member")
	}
	if err := leader.core.CheckGreeting(removed.core.Greeting()); !errors.Is(err, replication.ErrRemoved) {
		t.Fatalf("a removed member is greeted with the error %v", err)
	}
}

// TestHeartbeatBeyondLogIsDataLoss sends a member a commit index that it has never acknowledged.
func TestHeartbeatBeyondLogIsDataLoss(t *testing.T) {
	c, leader, followers := settled(t)
	m := followers[0]
	last, err := m.log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	from := leader.core.config.ID
	m.core.Receive(c.now, from, []*raftpb.Message{{
		Type: raftpb.MsgHeartbeat.Enum(), From: new(from), To: new(m.core.config.ID), Term: new(m.core.View().Term), Commit: new(last + 1),
	}})
	if _, err := m.core.Advance(c.now); !errors.Is(err, ErrDataLost) {
		t.Fatalf("a member whose log has lost committed entries goes on: %v", err)
	}
}

// TestForwardedCommandsAreForOneLeader delivers forwarded commands to the leader of a later term. Their sender proposes
// them again, so they would take effect twice.
func TestForwardedCommandsAreForOneLeader(t *testing.T) {
	c, leader, followers := settled(t)
	op := &pb.PutRequest{Key: []byte("k")}
	entry, err := command.AppendEncoded([]byte{command.FormatV1}, command.Command{ID: 1000, Op: op})
	if err != nil {
		t.Fatal(err)
	}
	from, to, term := followers[0].core.config.ID, leader.core.config.ID, leader.core.View().Term
	for _, test := range []struct {
		term uint64
		keys int64
	}{{term - 1, 0}, {term, 1}} {
		leader.core.Receive(c.now, from, []*raftpb.Message{{
			Type: raftpb.MsgProp.Enum(), From: new(from), To: new(to), Term: new(test.term),
			Entries: []*raftpb.Entry{{Data: entry}},
		}})
		c.run(election / 2)
		view := leader.machine.KV().View()
		if got := view.Keys(); got != test.keys {
			t.Errorf("a command for the leader of term %d is applied in term %d: there are %d keys, want %d", test.term, term, got, test.keys)
		}
		view.Close()
	}
}

// TestCommandsTakeEffectOnce writes through all members while the leader is cut off again and again. Commands are
// forwarded, lost and proposed again, and each key is written once.
func TestCommandsTakeEffectOnce(t *testing.T) {
	c, _, _ := settled(t)
	for range 4 {
		cut := c.members[c.leader()]
		cut.cut = true
		for range 40 {
			for _, id := range c.ids() {
				c.put(id, fmt.Sprint(c.lastID))
			}
			c.run(heartbeat)
		}
		cut.cut = false
		c.run(2 * election)
	}
	c.run(20 * time.Second)
	view := c.members[3].machine.KV().View()
	defer view.Close()
	if view.Keys() < 3*40 {
		t.Errorf("only %d keys are written", view.Keys())
	}
	view.Items([]byte{0}, []byte{0}, func(it *mvcc.Item) bool {
		if it.Version != 1 {
			t.Errorf("command %s took effect %d times", it.Key(), it.Version)
		}
		return true
	})
}

// TestReadAfterCrashOfOnlyMember crashes the only member after a write. The state lacks the write, and the log does not
// say that it was committed.
func TestReadAfterCrashOfOnlyMember(t *testing.T) {
	c := newCluster(t, 3)
	c.run(election)
	p := c.put(3, "k")
	c.step()
	if _, ok := c.members[3].results[p.ID]; !ok {
		t.Fatal("the write is not acknowledged")
	}
	m := c.restart(3, 99)
	m.holdAppends = true
	for range 10 {
		c.step()
		if m.core.View().leads() {
			break
		}
		c.append(m, m.appends[0]) // its vote for itself
		m.appends = m.appends[1:]
	}
	if !m.core.View().leads() {
		t.Fatal("the only member does not lead")
	}
	m.core.Read(c.now, []*Read{{}})
	c.run(heartbeat)
	if m.reads != 0 {
		t.Fatal("a read is answered before the member knows which entries are committed")
	}
	m.holdAppends = false
	c.run(election)
	view := m.machine.KV().View()
	defer view.Close()
	if m.reads != 1 || view.Keys() != 1 {
		t.Fatalf("%d reads are answered, with %d keys", m.reads, view.Keys())
	}
}

// TestReadLeaseCountsFromRequest lets the responses of the quorum arrive late. The other members may elect another leader
// an election timeout after the request, not after their responses.
func TestReadLeaseCountsFromRequest(t *testing.T) {
	c, leader, _ := settled(t)
	for _, id := range c.ids() {
		core := c.members[id].core
		core.config.LeaseReads = true
		for _, other := range c.ids() {
			core.peer(other).leaseReads = true
		}
	}
	c.run(election)
	sent := c.now
	leader.core.Tick(c.now, Work{})
	c.stepMember(leader.core.config.ID, leader)
	c.now = c.now.Add(election / 2)
	c.step()
	until := leader.core.view.leaseUntil
	if !until.After(c.now) {
		t.Fatal("the leader has no read lease")
	}
	if until.After(sent.Add(election)) {
		t.Fatalf("the lease ends %v after the request that the quorum has answered", until.Sub(sent))
	}
}

// TestMemberBehindLogNeedsSnapshot truncates the leader's log while a member is cut off. Raft offers that member a
// snapshot, which the member fetches by a snapshot transfer.
func TestMemberBehindLogNeedsSnapshot(t *testing.T) {
	c, leader, followers := settled(t)
	behind := followers[0]
	behind.cut = true
	for range 5 {
		c.put(leader.core.config.ID, "k")
		c.run(heartbeat)
	}
	applied := leader.machine.Applied().Index
	if _, err := leader.log.CreateSnapshot(applied, leader.machine.ConfState(), nil); err != nil {
		t.Fatal(err)
	}
	if err := leader.log.Compact(applied); err != nil {
		t.Fatal(err)
	}
	behind.cut = false
	for range 50 {
		c.run(heartbeat)
		if needed := behind.needed; needed != nil {
			if needed.From != leader.core.config.ID || needed.Index != applied {
				t.Fatalf("the member is told to fetch entry %d from %d, want entry %d from the leader", needed.Index, needed.From, applied)
			}
			return
		}
	}
	t.Fatal("the member does not learn that it needs a snapshot transfer")
}
