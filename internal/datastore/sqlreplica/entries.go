package sqlreplica

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/datastore/sqllog"
)

// Entries returns the entries from lo to before hi, about maxSize bytes of them. It returns raft.ErrCompacted if the log was
// truncated. It waits while the database is not available or refuses the statement, until Run ends.
func (r *Replica) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	entries, err := r.readApplied(lo, maxSize)
	for err != nil && !isFinal(err) && r.lifetime.Err() == nil {
		r.pause(r.lifetime, err)
		entries, err = r.readApplied(lo, maxSize)
	}
	if errors.Is(err, sqllog.ErrTruncated) {
		return nil, raft.ErrCompacted
	}
	if err != nil {
		return nil, err
	}
	var list []*raftpb.Entry
	for _, e := range entries {
		if e.Index < hi {
			list = append(list, raftEntry(e))
		}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("entry %d: %w", lo, raft.ErrUnavailable)
	}
	return list, nil
}

// readApplied reads entries starting at index lo. It returns sqllog.ErrDiverged if they may differ from those that this
// server has applied.
func (r *Replica) readApplied(lo, maxSize uint64) ([]sqllog.Entry, error) {
	entries, err := r.log.Read(r.lifetime, sqllog.Position{Index: lo - 1}, int(maxSize))
	applied := r.Position()
	if err == nil && !slices.ContainsFunc(entries, func(e sqllog.Entry) bool { return e.Position == applied }) {
		_, err = r.log.Read(r.lifetime, applied, 1)
	}
	return entries, err
}

// Term returns the term of an entry. The errors are those of Entries.
func (r *Replica) Term(index uint64) (uint64, error) {
	if index == 0 {
		return 0, nil
	}
	list, err := r.Entries(index, index+1, 1)
	if err != nil {
		return 0, err
	}
	return list[0].GetTerm(), nil
}

// raftEntry returns an entry in the type of raft's log.
func raftEntry(e sqllog.Entry) *raftpb.Entry {
	return &raftpb.Entry{Index: &e.Index, Term: &e.Term, Type: &e.Type, Data: e.Data}
}
