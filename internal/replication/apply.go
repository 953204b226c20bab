package replication

import (
	"cmp"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

// MaxApplyBytes bounds the entries that are applied together, in bytes.
const MaxApplyBytes = 8 << 20

// Machine is the state machine, a *state.Machine.
type Machine interface {
	Begin()
	// SetTime sets the time of the commands that follow, in milliseconds since 1970; 0 if it is not known.
	SetTime(at int64)
	// SetAnswered says whether a client is waiting for the responses of the commands that follow.
	SetAnswered(answered bool)
	Apply(op command.Op) (state.Result, error)
	ApplyMemberChange(c command.MemberChange) (state.Result, error)
	NextConfState() *raftpb.ConfState
	Commit(p state.Position) error
}

// Applied is the outcome of a group of entries.
type Applied struct {
	Last    state.Position
	Results []Result
	Changes []AppliedChange
}

// Result is the result of a proposal. Its waiter may have been answered meanwhile.
type Result struct {
	Proposal *Proposal
	state.Result
}

// AppliedChange is an applied membership change, for raft.
type AppliedChange struct {
	Raft      *raftpb.ConfChange
	ConfState *raftpb.ConfState
}

// Apply applies entries to the state machine and makes their changes visible. It commits them as one group, unless
// their deltas could expand to more than MaxApplyBytes. own lists, in log order, the proposals among the entries whose
// results are wanted. An error is final: the state can no longer follow the log.
func Apply(m Machine, entries []*raftpb.Entry, own []*Proposal) (Applied, error) {
	m.Begin()
	r := applyRun{Applied: Applied{Results: make([]Result, 0, len(own))}, machine: m, own: own}
	for _, e := range entries {
		if r.expanded > MaxApplyBytes {
			if err := m.Commit(r.Last); err != nil {
				return Applied{}, fmt.Errorf("apply entry %d: %w", r.Last.Index, err)
			}
			m.Begin()
			r.expanded = 0
		}
		if err := r.applyEntry(e); err != nil {
			return Applied{}, fmt.Errorf("apply entry %d: %w", e.GetIndex(), err)
		}
		r.Last = state.Position{Index: e.GetIndex(), Term: e.GetTerm()}
	}
	invariant.Check(len(r.own) == 0, "every proposal that was found in the log is applied")
	if err := m.Commit(r.Last); err != nil {
		return Applied{}, fmt.Errorf("apply entry %d: %w", r.Last.Index, err)
	}
	return r.Applied, nil
}

// applyRun is one call of Apply.
type applyRun struct {
	Applied
	machine Machine
	own     []*Proposal // those that are not applied yet
	// expanded is an upper bound on the size of the values that the deltas since the last commit expand to (bytes).
	expanded int
}

func (r *applyRun) applyEntry(e *raftpb.Entry) error {
	switch e.GetType() {
	case raftpb.EntryNormal:
		at, _, err := command.SplitHeader(e.GetData())
		if err != nil {
			return err
		}
		r.machine.SetTime(at)
		var failed error
		err = command.Split(e.GetData(), func(c command.Encoded) bool {
			failed = r.applyCommand(c)
			return failed == nil
		})
		return cmp.Or(err, failed)
	case raftpb.EntryConfChange:
		return r.applyChange(e)
	}
	return fmt.Errorf("%s: this release cannot change several members at once: "+
		"a newer release of Keelson wrote the log; start that release instead", e.GetType())
}

func (r *applyRun) applyCommand(c command.Encoded) error {
	var op command.Op
	var err error
	own := len(r.own) > 0 && r.own[0].Matches(c)
	if own {
		op = r.own[0].Op
	} else if op, err = c.Decode(); err != nil {
		return err
	}
	if c.BaseKind() == command.DeltaUpdate {
		r.expanded += command.MaxExpansion * len(c.Body)
	}
	r.machine.SetAnswered(own)
	result, err := r.machine.Apply(op)
	if own && err == nil {
		r.addResult(result)
	}
	return err
}

func (r *applyRun) applyChange(e *raftpb.Entry) error {
	cc, err := DecodeConfChange(e.GetData())
	if err != nil {
		return err
	}
	result, err := r.machine.ApplyMemberChange(cc.MemberChange)
	if err != nil {
		return err
	}
	if result.Err != nil {
		cc.Raft.NodeId = new(raft.None) // raft leaves its configuration unchanged, too
	}
	r.Changes = append(r.Changes, AppliedChange{cc.Raft, r.machine.NextConfState()})
	if len(r.own) > 0 && r.own[0].IsChange && r.own[0].ID == cc.ID {
		r.addResult(result)
	}
	return nil
}

// addResult records the result of the next own proposal.
func (r *applyRun) addResult(result state.Result) {
	r.Results = append(r.Results, Result{r.own[0], result})
	r.own = r.own[1:]
}
