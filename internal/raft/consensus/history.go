package consensus

import (
	"errors"
	"fmt"
	"hash/crc32"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// Raft assumes that no majority ever forgets. If machines are restored from copies of different moments, the older ones
// can commit other entries than a newer one has. Raft would then count acknowledgements of entries that a member does
// not hold, or let the newer member lead and replace what the others have committed since. So members compare their
// logs before they exchange any message.

// Mark identifies an entry of a member's log. The zero value says nothing.
type Mark struct {
	Index, Term uint64
	// Sum is a checksum of the entry, because two histories can use the same index and term. It is 0 if it is not known.
	Sum uint32
}

// markAt returns the mark of an entry, or the zero value if the log does not reach it.
func markAt(log raft.Storage, index uint64) Mark {
	entries, err := log.Entries(index, index+1, maxMessageBytes)
	if err == nil && len(entries) == 1 {
		return Mark{Index: index, Term: entries[0].GetTerm(), Sum: checksum(entries[0])}
	}
	return positionAt(log, index)
}

// positionAt is markAt without the checksum, so it reads nothing from the disk.
func positionAt(log raft.Storage, index uint64) Mark {
	term, err := log.Term(index)
	if err != nil {
		return Mark{}
	}
	return Mark{Index: index, Term: term}
}

// checksum returns Mark.Sum. An entry without a time has none: it may come from an etcd's log, which each member has
// translated with its own settings.
func checksum(e *raftpb.Entry) uint32 {
	at, _, err := command.SplitHeader(e.GetData())
	if e.GetType() != raftpb.EntryNormal || err != nil || at == 0 {
		return 0
	}
	return crc32.ChecksumIEEE(e.GetData())
}

// CompareLogs returns an error that wraps ErrOtherHistory if the log of another member contradicts this member's. No
// message of that member may then be passed to Receive.
//
// The error does not say which of the two is wrong, and it may only mean that this member is a leader that was replaced
// without noticing. The other member is wrong for certain if the error remains after a linearizable read here that
// began after the greeting: this member then has everything that the cluster had committed.
func (c *Core) CompareLogs(g Greeting) error {
	known, _ := c.config.Members.Get(membership.ID(g.From))
	if known.Incarnation != 0 && known.Incarnation != g.Incarnation {
		return nil // CheckGreeting refuses it
	}
	c.peer(g.From).greetedTerm = g.Term
	index, err := c.config.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the last index of the raft log: %w", err)
	}
	last := positionAt(c.config.Log, index)
	leads := c.leadsUnopposed()
	committed := positionAt(c.config.Log, max(c.applied.Index, c.durableCommit))
	// A leader has everything that was committed before its term, and so does a log with one of its entries.
	needsCommitted := leads || last.Term > g.Term ||
		g.Committed.Index <= committed.Index || g.Committed.Term < committed.Term
	switch {
	case g.Committed == Mark{}: // an earlier release
		return nil
	case c.hasOtherContent(g.Committed), needsCommitted && !c.holds(g.Committed, last):
		return fmt.Errorf("%w (it has committed entry %d of term %d)", ErrOtherHistory, g.Committed.Index, g.Committed.Term)
	case c.hasOtherContent(g.Last), leads && g.Last.Term >= c.view.Term && !c.holds(g.Last, last):
		return fmt.Errorf("%w (it has entry %d of term %d)", ErrOtherHistory, g.Last.Index, g.Last.Term)
	}
	return nil
}

// leadsUnopposed reports whether this member leads, and a majority of the voters may still be in its term.
func (c *Core) leadsUnopposed() bool {
	voters, following := c.conf.GetVoters(), 0
	for _, id := range voters {
		if id == c.config.ID || c.peer(id).greetedTerm <= c.view.Term {
			following++
		}
	}
	return c.view.leads() && following > len(voters)/2
}

// holds reports whether this member's log, which ends with last, has an entry with the index and the term of a mark. Of
// the entries that it has dropped, it knows only that none had a later term than the last of them.
func (c *Core) holds(m, last Mark) bool {
	if m.Index > last.Index {
		// A leader sends its entries while it writes them.
		return c.view.leads() && m.Term == c.view.Term && m.Index <= c.appendedIndex
	}
	term, err := c.config.Log.Term(m.Index)
	if !errors.Is(err, raft.ErrCompacted) {
		return err == nil && term == m.Term
	}
	first, _ := c.config.Log.FirstIndex()
	dropped, err := c.config.Log.Term(first - 1)
	return err != nil || m.Term <= dropped
}

// hasOtherContent reports whether this member has an entry with the index and the term of a mark, but other commands.
func (c *Core) hasOtherContent(m Mark) bool {
	if m.Sum == 0 || positionAt(c.config.Log, m.Index).Term != m.Term {
		return false
	}
	own := markAt(c.config.Log, m.Index)
	return own.Term == m.Term && own.Sum != 0 && own.Sum != m.Sum
}
