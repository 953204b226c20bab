package consensus

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// history returns three members that have gone through some steps: "put KEY" commits an entry, "elect" begins a term,
// and "compact" drops the logs.
func history(t *testing.T, steps ...string) *cluster {
	t.Helper()
	c := newCluster(t, 3, 4, 5)
	c.run(3 * time.Second)
	for _, step := range steps {
		switch step {
		case "elect":
			old := c.members[c.leader()]
			old.cut = true
			c.run(4 * time.Second)
			old.cut = false
		case "compact":
			for _, m := range c.members {
				if err := m.log.Compact(m.machine.Applied().Index); err != nil {
					t.Fatal(err)
				}
			}
		default:
			c.put(c.leader(), step)
		}
		c.run(time.Second)
	}
	return c
}

// TestOtherHistoryIsNoticed compares members of two clusters with the same beginning. The leader must notice every
// contradiction, because only its side can give the verdict.
func TestOtherHistoryIsNoticed(t *testing.T) {
	for name, h := range map[string]struct{ ours, theirs []string }{
		"longer log of an earlier term":  {[]string{"elect", "put a"}, []string{"put x", "put y", "put z", "put w"}},
		"shorter log of an earlier term": {[]string{"elect", "put a", "put b", "put c"}, []string{"put x", "put y"}},
		"higher term":                    {[]string{"put a", "put b"}, []string{"elect", "elect", "put x", "put y"}},
		"same index and term":            {[]string{"put a", "put b"}, []string{"put x", "put y"}},
		"far ahead, without its log":     {[]string{"put a"}, []string{"elect", "put x", "put y", "put z", "compact"}},
		"higher term, before our log":    {[]string{"put a", "put b", "put c", "compact"}, []string{"elect", "put x"}},
	} {
		ours, theirs := history(t, h.ours...), history(t, h.theirs...)
		leader := ours.leader()
		for id, m := range theirs.members {
			if id == leader {
				continue
			}
			g := m.core.Greeting()
			if err := ours.members[leader].core.CompareLogs(g); !errors.Is(err, ErrOtherHistory) {
				t.Errorf("%s: the leader answers %+v with %v", name, g, err)
			}
			break
		}
	}
}

// TestOneHistoryIsAccepted lets members that are behind, ahead or deposed greet each other.
func TestOneHistoryIsAccepted(t *testing.T) {
	c := history(t, "put a")
	deposed := c.leader()
	c.members[deposed].cut = true
	c.put(deposed, "never committed")
	c.run(4 * time.Second)
	for i := range 3 {
		c.put(c.leader(), fmt.Sprint(i))
		c.run(time.Second)
	}
	for _, to := range c.ids() {
		for _, from := range c.ids() {
			if err := c.members[to].core.CompareLogs(c.members[from].core.Greeting()); err != nil {
				t.Errorf("member %d refuses member %d: %v", to, from, err)
			}
		}
	}
}

// TestPausedLeaderAcceptsItsSuccessors greets a leader that has slept through an election. It may doubt the first
// member that is ahead of it, but not a majority.
func TestPausedLeaderAcceptsItsSuccessors(t *testing.T) {
	paused, ahead := history(t, "put a"), history(t, "put a", "elect", "put b")
	leader := paused.leader()
	var err error
	for _, id := range ahead.ids() {
		if id != leader {
			err = paused.members[leader].core.CompareLogs(ahead.members[id].core.Greeting())
		}
	}
	if err != nil {
		t.Error(err)
	}
}

// unreadableLog is a log whose entries cannot be read.
type unreadableLog struct{ raft.Storage }

func (unreadableLog) Entries(_, _, _ uint64) ([]*raftpb.Entry, error) {
	return nil, io.ErrUnexpectedEOF
}

// TestUnreadableEntryStopsTheLeader lets a leader read its log for a member that is behind. Raft alone would panic.
func TestUnreadableEntryStopsTheLeader(t *testing.T) {
	c := history(t)
	id := c.leader()
	leader, behind := c.members[id], c.members[3+(id-2)%3]
	behind.cut = true
	c.put(id, "a")
	c.run(time.Second / 2)
	leader.core.config.Log = unreadableLog{leader.log}
	behind.cut = false
	c.run(time.Second)
	if !errors.Is(leader.stopped, io.ErrUnexpectedEOF) {
		t.Errorf("the leader has stopped with %v", leader.stopped)
	}
}
