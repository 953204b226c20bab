package sqlreplica

import (
	"context"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// runApply applies the entries of the log, in their order.
func (r *Replica) runApply(ctx context.Context) error {
	applied := r.machine.Applied()
	last := sqllog.Position{Index: applied.Index, Term: applied.Term}
	look := true // other servers may have stored entries. The first look also compares the state with the log
	for {
		entries := r.takeStored(last)
		if len(entries) == 0 && (look || r.known.Load() > last.Index) {
			look = false
			var err error
			entries, err = r.log.Read(ctx, last, replication.MaxApplyBytes)
			if isFinal(err) {
				return err
			} else if err != nil {
				look = true
				if r.pause(ctx, err); ctx.Err() != nil {
					return nil
				}
				continue
			}
		}
		if len(entries) > 0 {
			before := last
			last = entries[len(entries)-1].Position
			r.setPosition(last)
			if err := r.apply(entries); err != nil {
				return err
			}
			if err := r.applied(before, last); err != nil {
				return err
			}
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.entriesStored:
		case <-r.termBegun:
			look = true
		case <-r.log.Wakeup():
			look = true
		}
	}
}

// setPosition records the last entry that becomes visible next.
func (r *Replica) setPosition(p sqllog.Position) { r.position.Store(&p) }

// Position returns the position of an entry in the log. The visible state has no changes of later entries.
func (r *Replica) Position() sqllog.Position { return *r.position.Load() }

// applied reports that entries are applied and visible. It returns an error if they have removed this server from the member list.
func (r *Replica) applied(before, last sqllog.Position) error {
	r.saw(last.Index)
	r.releaseReads(last.Index)
	if last.Term != before.Term {
		r.leaderChanged.Notify()
		r.leaderUnknown.Wake()
	}
	if r.machine.Members().Removed(membership.ID(r.id)) {
		return fmt.Errorf("server %x: %w", r.id, replication.ErrRemoved)
	}
	return nil
}

// takeStored returns the entries that this server has stored itself and that follow the last applied one, without gaps. A term begins
// with an empty entry, so an entry has the term of the one before it. If not, the database has lost entries and has others in their
// place. Reading the log finds that out.
func (r *Replica) takeStored(last sqllog.Position) (entries []sqllog.Entry) {
	next := last.Index + 1
	r.mu.Lock()
	defer r.mu.Unlock()
	done, size := 0, 0
	for _, b := range r.stored {
		if b.Index > next || size >= replication.MaxApplyBytes {
			break
		}
		done++
		if b.Index == next && b.Term == last.Term { // entries before it were read
			entries = append(entries, sqllog.Entry{Position: b.Position, Type: b.Type, Data: b.Data})
			size += len(b.Data)
			next++
		}
	}
	clear(r.stored[:done]) // the array lives long
	r.stored = r.stored[done:]
	return entries
}

// apply applies entries and answers the callers whose commands are in them.
func (r *Replica) apply(entries []sqllog.Entry) error {
	var own []*replication.Proposal
	var batches []*batch
	list := make([]*raftpb.Entry, len(entries))
	r.mu.Lock()
	for i, e := range entries {
		r.appliedBytes.Add(uint64(len(e.Data)))
		list[i] = raftEntry(e)
		if b := r.batches[e.Sequence]; b != nil && e.Writer == r.log.Writer() {
			own, batches = append(own, b.own...), append(batches, b)
		}
	}
	r.mu.Unlock()
	applied, err := replication.Apply(r.applier, list, own)
	if err != nil {
		return err
	}
	results := applied.Results
	for _, b := range batches {
		mine := results[:len(b.own):len(b.own)]
		results = results[len(b.own):]
		r.mu.Lock()
		confirmed := !b.confirmed.IsZero()
		if b.results = mine; confirmed {
			delete(r.batches, b.Sequence)
		}
		r.mu.Unlock()
		// An entry can be read before the database has confirmed it to this server: before its standbys have it.
		if confirmed {
			b.answer(mine)
		}
	}
	r.applier.RecordCounts()
	return nil
}
