package quorumloss

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// chunkBytes is the size of the chunks in which a log is read, in bytes of entries.
const chunkBytes = 8 << 20

// logMembership is the membership that results from a state and the log entries after it. It changes its own copy of
// the member table and writes the rows into a batch that is never committed.
type logMembership struct {
	table *membership.Table
	batch *storage.Batch
	// voters holds the voters of every membership from the state's to the one at the end of the log. Any of
	// them may be in force, because this member does not know how far the log is committed.
	voters [][]membership.ID
	// removal is the index of the first entry that removes this member; 0 if there is none.
	removal uint64
	// lastTime is the latest time of the entries, in milliseconds since 1970; 0 if none has one.
	lastTime int64
}

// readLogMembership applies the membership changes in the log to the member table of the state.
func readLogMembership(e *storage.Engine, l *raftlog.Log, view *state.View) (*logMembership, error) {
	lm := &logMembership{table: view.Members, batch: e.NewBatch()}
	defer lm.batch.Close()
	lm.recordVoters()
	self := lm.table.LocalID()
	err := eachEntry(l, view.Applied.Index+1, func(e *raftpb.Entry) error {
		if e.GetType() == raftpb.EntryNormal {
			if at, _, err := command.SplitHeader(e.GetData()); err == nil {
				lm.lastTime = max(lm.lastTime, at)
			}
		}
		c, ok, err := decodeMemberChange(e)
		if err != nil || !ok {
			return err
		}
		if c.Kind == command.RemoveMember && membership.ID(c.Member) == self {
			if lm.removal == 0 {
				lm.removal = e.GetIndex()
			}
			return nil
		}
		lm.applyChange(c)
		return nil
	})
	return lm, err
}

// applyChange applies one change. As in the replicated state, an invalid change has no effect.
func (lm *logMembership) applyChange(c command.MemberChange) {
	id, err := membership.ID(c.Member), error(nil)
	switch c.Kind {
	case command.AddVoter, command.AddLearner, command.AddReplica:
		err = lm.table.Add(lm.batch, membership.Member{ID: id, PeerURLs: c.PeerURLs, Learner: c.Kind.AddsLearner(), Replica: c.Kind == command.AddReplica})
	case command.PromoteMember:
		err = lm.table.Promote(lm.batch, id)
	case command.RemoveMember:
		err = lm.table.Remove(lm.batch, id)
	}
	if err == nil {
		lm.recordVoters()
	}
}

// recordVoters records the current voters.
func (lm *logMembership) recordVoters() {
	var voters []membership.ID
	for _, m := range lm.table.List() {
		if !m.Learner {
			voters = append(voters, m.ID)
		}
	}
	lm.voters = append(lm.voters, voters)
}

// others returns all members except the local one.
func (lm *logMembership) others() []membership.Member {
	return slices.DeleteFunc(lm.table.List(), func(m membership.Member) bool { return m.ID == lm.table.LocalID() })
}

// decodeMemberChange decodes the membership change of an entry; ok is false if the entry holds none.
func decodeMemberChange(e *raftpb.Entry) (c command.MemberChange, ok bool, err error) {
	switch e.GetType() {
	case raftpb.EntryNormal:
		return c, false, nil
	case raftpb.EntryConfChange:
		var entry replication.ConfChange
		entry, err = replication.DecodeConfChange(e.GetData())
		c = entry.MemberChange
	default:
		err = fmt.Errorf("%s: this release does not change several members at once: the log was written by a newer one; use that one instead", e.GetType())
	}
	if err != nil {
		return c, false, fmt.Errorf("read entry %d: %w", e.GetIndex(), err)
	}
	return c, true, nil
}

// eachEntry calls yield for each entry of a log, beginning at index from.
func eachEntry(l *raftlog.Log, from uint64, yield func(*raftpb.Entry) error) error {
	_, last := l.Bounds()
	for from <= last {
		entries, err := l.Entries(from, last+1, chunkBytes)
		if err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
		for _, e := range entries {
			if err := yield(e); err != nil {
				return err
			}
		}
		from += uint64(len(entries))
	}
	return nil
}
