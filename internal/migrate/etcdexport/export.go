package etcdexport

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/raft/quorumloss"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/quota"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// Options say what to export, and where to.
type Options struct {
	FS   vfs.FS
	From []quorumloss.DataDir // directories of stopped members of one cluster
	To   string               // must not exist, or be an empty directory
	// Release is the release of etcd that will start on the result, such as "3.7".
	Release string
	// Progress is called with the number of bytes written and the total; it may be nil.
	Progress func(done, total int64)
}

// Releases returns the releases of etcd that Run can export to, the newest first.
func Releases() []string { return []string{"3.7", "3.6"} }

// Result describes a finished export.
type Result struct {
	Source   *quorumloss.MemberStatus // the member with the most up-to-date log
	Applied  state.Position           // the last entry that the export contains
	Revision mvcc.Rev
	Members  []ExportedMember
	Marks    []string // the files that mark the source directories as exported
	// DroppedQuotas are the quotas of the cluster, which etcd does not have.
	DroppedQuotas []quota.Quota
	// DroppedReplicas are the cluster's read replicas, which the export lists as removed members.
	DroppedReplicas []membership.Member
}

// ExportedMember is a member and the data directory for its etcd.
type ExportedMember struct {
	membership.Member
	Dir string
}

// ErrDiverged refuses the state of a member that differs from that of most others.
var ErrDiverged = errors.New("its state was found to differ from that of most members: leave its directory out")

// Run exports. If it returns no error, the target exists and is durable; otherwise there is no target.
func Run(ctx context.Context, o Options) (*Result, error) {
	chosen, place, err := chooseSource(o.From)
	if err != nil {
		return nil, err
	}
	s, err := newStagingDir(o.FS, o.To)
	if err != nil {
		return nil, fmt.Errorf("export to %s: %w", o.To, err)
	}
	r := &Result{Source: chosen}
	err = r.build(ctx, o, s, place)
	if err == nil {
		err = r.publishMarked(o, s)
	}
	if err != nil {
		return nil, fmt.Errorf("export %s to %s: %w", place.Path, o.To, errors.Join(err, s.close()))
	}
	_ = s.close() // the target is valid now; an empty directory may be left, which the next export removes
	return r, nil
}

// publishMarked marks the source directories as exported and gives the result its name. If that fails, it takes the
// marks back.
func (r *Result) publishMarked(o Options, w *stagingDir) error {
	if err := w.removeCopy(); err != nil {
		return err
	}
	marks, err := markAll(o.From, o.To)
	if err == nil {
		// A member that started before its directory was marked holds the lock now, and the check fails.
		err = checkUnchanged(o.From, r.Source)
	}
	if err == nil {
		err = w.publish()
	}
	if err != nil {
		return errors.Join(err, undo(marks))
	}
	for _, m := range marks {
		r.Marks = append(r.Marks, m.path)
	}
	return nil
}

// checkUnchanged returns an error if the chosen member was started meanwhile.
func checkUnchanged(from []quorumloss.DataDir, chosen *quorumloss.MemberStatus) error {
	now, _, err := chooseSource(from)
	if err != nil {
		return err
	}
	if now.Source != chosen.Source || now.Last != chosen.Last {
		return quorumloss.ErrChanged
	}
	return nil
}

// build applies the log to a copy of the data and writes the data directories.
func (r *Result) build(ctx context.Context, o Options, s *stagingDir, from quorumloss.DataDir) (err error) {
	source := quorumloss.DataDir{FS: o.FS, Path: s.copyPath()}
	if err := quorumloss.CopyDataDir(from, source.Path, 0); err != nil {
		return err
	}
	l, err := raftlog.OpenReadOnly(raftlog.Options{FS: o.FS, Dir: source.LogDir()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	e, err := storage.Open(storage.Options{FS: o.FS, Dir: source.StateDir()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Discard()) }()
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		return err
	}
	if _, diverged, err := m.Diverged(); err != nil || diverged {
		return errors.Join(err, ErrDiverged)
	}
	if err := replica.Replay(l, m); err != nil {
		return err
	}
	r.DroppedQuotas, r.Applied = m.Quotas().List(), m.Applied()
	if err := r.dropReplicas(m); err != nil {
		return fmt.Errorf("leave out the read replicas: %w", err)
	}
	return r.write(ctx, o, s, m, l.HardState().GetTerm())
}

// dropReplicas removes the read replicas from the copy by applying one more entry. etcd would treat them as learners,
// and it refuses to start with more learners than --max-learners.
func (r *Result) dropReplicas(m *state.Machine) error {
	r.DroppedReplicas = slices.DeleteFunc(m.Members().List(), func(x membership.Member) bool { return !x.Replica })
	if len(r.DroppedReplicas) == 0 {
		return nil
	}
	m.Begin()
	for _, x := range r.DroppedReplicas {
		result, err := m.ApplyMemberChange(command.MemberChange{Kind: command.RemoveMember, Member: uint64(x.ID)})
		if err = errors.Join(err, result.Err); err != nil {
			return err
		}
	}
	return m.Commit(state.Position{Index: r.Applied.Index + 1, Term: r.Applied.Term})
}
