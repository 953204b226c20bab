package quorumloss

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// ErrRemoved refuses to recover a cluster from a member that was removed from it.
var ErrRemoved = errors.New("this member was removed from its cluster, and what was written since is not here: " +
	"use the directory of a member that was not removed, or restore a backup")

// ForceNewCluster makes a stopped member the only member of its cluster, and a voter. It keeps the member ID and the
// cluster ID, applies all entries of the member's log, and removes all other members, so that they stop when
// they come back. It returns the removed members; none if the member was alone already. After an error, the
// member is either unchanged or recovered.
func ForceNewCluster(e *storage.Engine, l *raftlog.Log, m *state.Machine) ([]membership.Member, error) {
	removed, err := forceNewCluster(e, l, m)
	if err != nil {
		return nil, fmt.Errorf("make this member the only one of its cluster: %w", err)
	}
	return removed, nil
}

func forceNewCluster(e *storage.Engine, l *raftlog.Log, m *state.Machine) ([]membership.Member, error) {
	self := m.Members().LocalID()
	if m.Members().Removed(self) {
		return nil, ErrRemoved
	}
	if err := replica.CheckLog(l, m); err != nil {
		return nil, err
	}
	view, err := state.OpenView(e)
	if err != nil {
		return nil, err
	}
	lm, err := readLogMembership(e, l, view)
	if err != nil {
		return nil, err
	}
	batch, err := recoveryBatch(l, lm)
	if err != nil {
		return nil, err
	}
	if _, err := l.Append(batch); err != nil {
		return nil, err
	}
	if err := replica.Replay(l, m); err != nil {
		return nil, err
	}
	if voters := m.ConfState().GetVoters(); !slices.Equal(voters, []uint64{uint64(self)}) || len(m.Members().List()) != 1 {
		return nil, fmt.Errorf("after the log was applied, the voters are %x", voters)
	}
	return lm.others(), nil
}

// recoveryBatch builds the single batch that creates the new cluster: the missing membership changes after all
// existing entries, and a commit index that covers everything.
func recoveryBatch(l *raftlog.Log, lm *logMembership) (raftlog.Batch, error) {
	hard := l.HardState()
	_, last := l.Bounds()
	batch := raftlog.Batch{HardState: hard, Sync: true}
	if lm.removal > 0 {
		var err error
		if batch.Entries, err = entriesWithoutRemoval(l, lm); err != nil {
			return raftlog.Batch{}, err
		}
	}
	if changes := missingChanges(lm); len(changes) > 0 {
		// A new term distinguishes these entries from those that a leader of the old cluster may have written
		// at the same indexes.
		hard.Term, hard.Vote = new(hard.GetTerm()+1), new(uint64(lm.table.LocalID()))
		for _, c := range changes {
			data, err := replication.EncodeConfChange(0, c)
			if err != nil {
				return raftlog.Batch{}, err
			}
			last++
			batch.Entries = append(batch.Entries, &raftpb.Entry{
				Index: new(last), Term: new(hard.GetTerm()), Type: raftpb.EntryConfChange.Enum(), Data: data,
			})
		}
	}
	hard.Commit = new(last)
	return batch, nil
}

// missingChanges returns the changes that lead from the membership at the end of the log to this member
// alone.
func missingChanges(lm *logMembership) (changes []command.MemberChange) {
	self := lm.table.LocalID()
	if m, _ := lm.table.Get(self); m.Learner {
		changes = append(changes, command.MemberChange{Kind: command.PromoteMember, Member: uint64(self)})
	}
	for _, m := range lm.others() {
		changes = append(changes, command.MemberChange{Kind: command.RemoveMember, Member: uint64(m.ID)})
	}
	return changes
}

// entriesWithoutRemoval returns the end of the log from the first entry that removes this member, with such entries
// replaced by empty ones: the only remaining member cannot be removed. All other entries keep their index and
// content.
func entriesWithoutRemoval(l *raftlog.Log, lm *logMembership) (entries []*raftpb.Entry, err error) {
	err = eachEntry(l, lm.removal, func(e *raftpb.Entry) error {
		c, ok, err := decodeMemberChange(e)
		if err != nil {
			return err
		}
		if ok && c.Kind == command.RemoveMember && membership.ID(c.Member) == lm.table.LocalID() {
			e = &raftpb.Entry{Index: e.Index, Term: e.Term, Type: raftpb.EntryNormal.Enum()}
		}
		entries = append(entries, e)
		return nil
	})
	return entries, err
}
