package quorumloss

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

var (
	// ErrChanged refuses a recovery from a directory that has changed since Inspect read it.
	ErrChanged = errors.New("the directory has changed since it was read: was the member started? run the command again")
	// ErrPendingSnapshot refuses a directory that contains a newer transferred snapshot beside its state.
	ErrPendingSnapshot = errors.New("the directory has a snapshot of the cluster's state that the member has not installed yet: " +
		"start the member once, stop it again and repeat this, or start it with --force-new-cluster")
)

// DataDir locates the data of a stopped member, in either layout.
type DataDir = datadir.Dir

// Recovered is the result of Recover.
type Recovered struct {
	Removed []membership.Member
	// LastRevision is that of the last write, and Revision the one from which the cluster goes on.
	LastRevision, Revision mvcc.Rev
}

// Recover makes the member whose directory Inspect has read the only member of its cluster. If bump is not 0, it then raises the
// revision by that much and marks all earlier ones as compacted, so that clients which have seen lost writes start over. The change
// is durable when Recover returns. After a crash it must be repeated, because the revision may not be raised yet.
func Recover(d DataDir, inspected *MemberStatus, bump mvcc.Rev, logger *slog.Logger) (Recovered, error) {
	r, err := recoverMember(d, inspected, bump, logger)
	if err != nil {
		return Recovered{}, fmt.Errorf("recover the cluster from %s: %w", d.Path, err)
	}
	return r, nil
}

func recoverMember(d DataDir, inspected *MemberStatus, bump mvcc.Rev, logger *slog.Logger) (r Recovered, err error) {
	// Read the directory again: it was not locked since the first Inspect.
	if now := Inspect(d); now.Problem != nil {
		return r, now.Problem
	} else if !now.sameData(inspected) {
		return r, ErrChanged
	}
	if d, err = locate(d); err != nil {
		return r, err
	}
	l, err := raftlog.Open(raftlog.Options{FS: d.FS, Dir: d.LogDir(), Logger: logger})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	e, err := storage.Open(storage.Options{FS: d.FS, Dir: d.StateDir(), Logger: logger})
	if err != nil {
		return r, err
	}
	// Closing flushes the state. If that fails, the log still has everything.
	defer func() { err = errors.Join(err, e.Close()) }()
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		return r, err
	}
	if r.Removed, err = ForceNewCluster(e, l, m); err != nil {
		return r, err
	}
	r.LastRevision = m.KV().Stats().Rev
	if r.Revision = r.LastRevision + bump; bump == 0 {
		return r, nil
	}
	return r, raiseRevision(e, r.Revision)
}
