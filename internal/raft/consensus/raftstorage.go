package consensus

import (
	"errors"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// raftStorage is the log as raft reads it. Raft would panic at an entry that cannot be read. The core fails with the
// error instead, so that the server can tell a damaged file from a bug.
type raftStorage struct {
	raft.Storage
	core *Core
}

// Entries implements raft.Storage.
func (s raftStorage) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	entries, err := s.core.config.Log.Entries(lo, hi, maxSize)
	if err == nil || errors.Is(err, raft.ErrCompacted) || errors.Is(err, raft.ErrUnavailable) {
		return entries, err
	}
	s.core.fail(err)
	return nil, raft.ErrCompacted // nothing that raft concludes from this leaves a core that has failed
}
