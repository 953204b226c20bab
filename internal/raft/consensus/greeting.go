package consensus

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// Greeting is what a member sends about itself at the start of every connection.
type Greeting struct {
	From        uint64
	Incarnation uint64 // identifies the member's data directory: the ID of its raft log
	RunID       uint64 // identifies this start of the process
	Term        uint64 // the member's durable term
	LastIndex   uint64 // index of the last durable entry
	Priority    int    // a voter with a higher priority is preferred as the leader
	LeaseReads  bool   // the member follows the rules that a leader's read lease relies on

	// Committed and Last are the last committed and the last durable entry. Earlier releases send neither.
	Committed, Last Mark
}

// peerInfo is what this member knows about another one from its greeting and its responses. It is lost when the process
// ends; the incarnation, which must survive a restart, is in the member table.
type peerInfo struct {
	runID        uint64
	incarnation  uint64
	term         uint64 // the highest durable term in its responses
	greetedTerm  uint64 // the term in its last greeting
	durableIndex uint64 // index of the last committed entry that it has acknowledged as durable
	priority     int
	leaseReads   bool
	feed         feed // if it is a read replica
}

// peer returns what this member knows about another one.
func (c *Core) peer(id uint64) *peerInfo {
	info := c.peers[id]
	if info == nil {
		info = new(peerInfo)
		c.peers[id] = info
	}
	return info
}

// Greeting returns what this member sends about itself. Other goroutines may call it if Config.Log allows it.
func (c *Core) Greeting() Greeting {
	o := &c.config
	g := Greeting{From: o.ID, Incarnation: o.Incarnation, RunID: o.Seed, Priority: o.Priority, LeaseReads: o.LeaseReads}
	// These reads fail only if the log has failed, which ends the member anyway.
	if hard, _, err := o.Log.InitialState(); err == nil {
		first, _ := o.Log.FirstIndex() // the entries before it were committed
		g.Term, g.Committed = hard.GetTerm(), markAt(o.Log, max(hard.GetCommit(), first-1))
	}
	if last, err := o.Log.LastIndex(); err == nil {
		g.LastIndex, g.Last = last, markAt(o.Log, last)
	}
	return g
}

// CheckGreeting checks the greeting of another member: it compares that member's data with what the cluster has recorded
// and with what earlier processes of the member have acknowledged. If it returns an error, no message of that member may
// be passed to Receive.
//
// A member that this one does not know is refused only while a known one leads. It may have joined while this member was
// down, and then be the leader, or needed for a majority. Raft lets members vote for and follow each other regardless of
// their own configurations (dissertation, section 4.1).
//
// One loss is not detected: that of a voter that loses its data before any log has its incarnation, if all others restart,
// too. A member publishes its incarnation as soon as it knows a leader, so this concerns the first second of its life. Until
// then nothing durable distinguishes its first start from a second one.
func (c *Core) CheckGreeting(g Greeting) error {
	members := c.config.Members
	known, ok := members.Get(membership.ID(g.From))
	switch {
	case members.Removed(membership.ID(g.From)):
		return replication.ErrRemoved
	case !ok && c.followsKnownLeader():
		return ErrUnknownMember
	case known.Incarnation != 0 && known.Incarnation != g.Incarnation:
		return fmt.Errorf("%w (the data directory has ID %x, and the cluster has recorded ID %x)", ErrDataLost, g.Incarnation, known.Incarnation)
	}
	info := c.peer(g.From)
	if g.RunID == info.runID {
		return nil // the greeting may be older than responses that this process has already sent
	}
	if known.Incarnation == 0 && info.incarnation == 0 {
		var err error
		if info.incarnation, err = c.incarnationInLog(g.From); err != nil {
			return err
		}
	}
	if known.Incarnation == 0 && known.Learner && g.Incarnation != info.incarnation {
		// Its first start may have failed. Nothing relies on what a learner has acknowledged.
		*info = peerInfo{}
		c.forgetPosition(g.From)
	}
	switch {
	case info.incarnation != 0 && g.Incarnation != info.incarnation:
		return fmt.Errorf("%w (the data directory has ID %x and had ID %x)", ErrDataLost, g.Incarnation, info.incarnation)
	case g.Term < info.term:
		return fmt.Errorf("%w (it is at term %d and had acknowledged term %d)", ErrDataLost, g.Term, info.term)
	case g.LastIndex < info.durableIndex:
		return fmt.Errorf("%w (its log ends at entry %d and it had acknowledged entry %d)", ErrDataLost, g.LastIndex, info.durableIndex)
	}
	info.incarnation, info.runID = g.Incarnation, g.RunID
	info.priority, info.leaseReads = g.Priority, g.LeaseReads
	return nil
}

func (c *Core) followsKnownLeader() bool {
	_, known := c.config.Members.Get(membership.ID(c.view.Leader))
	return known
}

// incarnationInLog returns the incarnation that a member has published in an entry that is not applied yet, 0 if there is
// none. After a restart such entries may be old: the state is flushed rarely.
func (c *Core) incarnationInLog(id uint64) (incarnation uint64, err error) {
	last, err := c.config.Log.LastIndex()
	if err != nil {
		return 0, fmt.Errorf("read the last index of the raft log: %w", err)
	}
	for next := c.applied.Index + 1; next <= last; {
		entries, err := c.config.Log.Entries(next, last+1, maxMessageBytes)
		if err != nil {
			return 0, fmt.Errorf("read the log: %w", err)
		}
		for _, e := range entries {
			next = e.GetIndex() + 1
			if e.GetType() != raftpb.EntryNormal {
				continue
			}
			err := command.Split(e.GetData(), func(encoded command.Encoded) bool {
				if encoded.Kind == command.AnnounceMember {
					op, err := encoded.Decode()
					if m, ok := op.(*command.MemberPublish); err == nil && ok && m.ID == id {
						incarnation = m.Incarnation
					}
				}
				return true
			})
			if err != nil {
				return 0, fmt.Errorf("decode entry %d: %w", e.GetIndex(), err)
			}
		}
	}
	return incarnation, nil
}

// forgetPosition makes this leader's raft node forget how far a learner is. Raft has no other way than to take the learner
// out of its configuration and to put it back.
func (c *Core) forgetPosition(learner uint64) {
	if !c.view.leads() {
		return
	}
	for _, kind := range []raftpb.ConfChangeType{raftpb.ConfChangeRemoveNode, raftpb.ConfChangeAddLearnerNode} {
		c.node.ApplyConfChange(&raftpb.ConfChange{Type: kind.Enum(), NodeId: new(learner)})
	}
}
