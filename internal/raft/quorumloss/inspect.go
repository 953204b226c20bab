package quorumloss

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

var (
	// ErrInUse refuses the data directory of a running member.
	ErrInUse = errors.New("a process runs on it: stop the member to use its data")
	// ErrEtcd refuses the data directory of an etcd.
	ErrEtcd = errors.New("it holds the data of an etcd, which keeps it in another form")
)

// MemberStatus describes one member, as read from its data directory or as reported by the running member.
type MemberStatus struct {
	Source  string // its data directory, or the address where it was asked
	Running bool   // it answered while running: the end of its log beyond Commit is unknown
	Leader  uint64 // the leader as a running member sees it; 0 if none
	Problem error  // why some fields are missing; nil if all are known

	Cluster   uint64
	ID        membership.ID
	Name      string
	Learner   bool
	Replica   bool           // it is a read replica, or was one before a recovery that did not finish
	Removed   bool           // it was removed from its cluster
	Applied   uint64         // index of the last entry that is applied to its state
	Commit    uint64         // highest index that it knows to be committed
	Last      state.Position // the last entry of its log
	Revision  mvcc.Rev       // revision of its state, without the log entries after Applied
	Written   time.Time      // last modification time of its log
	LastWrite time.Time      // when the leader proposed the last write that it has; zero if that is unknown
	Members   []membership.Member

	terms  termHistory
	voters [][]membership.ID
}

// LogKnown reports whether all of a member's log is known.
func (s *MemberStatus) LogKnown() bool { return s.Problem == nil && !s.Running && s.ID != 0 }

// sameData reports whether two reads of a directory found the same content.
func (s *MemberStatus) sameData(old *MemberStatus) bool {
	return s.Cluster == old.Cluster && s.ID == old.ID && s.Last == old.Last && s.Applied == old.Applied && s.Commit == old.Commit
}

// Label returns the name of the member, or its ID if it has no name.
func (s *MemberStatus) Label() string { return membership.Member{ID: s.ID, Name: s.Name}.Label() }

// Inspect reads a member's data directory. It locks the directory meanwhile and changes nothing in it. Problem
// holds the error, if any.
func Inspect(d DataDir) *MemberStatus {
	s := &MemberStatus{Source: d.Path}
	s.Problem = s.read(d)
	return s
}

func (s *MemberStatus) read(d DataDir) (err error) {
	if d, err = locate(d); err != nil {
		return err
	}
	e, err := storage.Open(storage.Options{FS: d.FS, Dir: d.StateDir(), ReadOnly: true})
	if err != nil {
		return explainLocked(err)
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	view, err := state.OpenView(e)
	if err != nil {
		return err
	}
	s.Applied, s.Revision = view.Applied.Index, view.KV.Rev
	s.setIdentity(view.Members)
	s.Replica = view.Members.LocalIsReplica()
	l, err := raftlog.OpenReadOnly(raftlog.Options{FS: d.FS, Dir: d.LogDir()})
	if errors.Is(err, raftlog.ErrNotFound) {
		return fmt.Errorf("the state exists, but its raft log %s does not: name the log with --wal-dir if it is elsewhere; a server with --datastore has none, "+
			"and \"etcdctl snapshot save\" copies its data", d.LogDir())
	}
	if err != nil {
		return explainLocked(err)
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	if l.ID() != view.LogID {
		return fmt.Errorf("the raft log %s belongs to another member's state: name the right one with --wal-dir", d.LogDir())
	}
	s.Written = lastWritten(d)
	if err := s.readLog(e, l, view); err != nil {
		return err
	}
	return s.checkPendingSnapshot(d)
}

// setIdentity fills in the member's identity and the member list from a member table.
func (s *MemberStatus) setIdentity(t *membership.Table) {
	s.Cluster, s.ID = t.ClusterID(), t.LocalID()
	s.Removed = t.Removed(s.ID)
	self, _ := t.Get(s.ID)
	s.Name, s.Learner, s.Members = self.Name, self.Learner, t.List()
}

// checkPendingSnapshot looks for a transferred snapshot that the member has not yet switched to. Its entries are
// committed, but not in the log.
func (s *MemberStatus) checkPendingSnapshot(d DataDir) error {
	dir := storage.SnapshotReadyDir(d.StateDir())
	pending, err := storage.Exists(d.FS, dir)
	if err != nil || !pending {
		return err
	}
	view, err := state.ReadDir(storage.Options{FS: d.FS, Dir: dir})
	if err != nil {
		return err
	}
	s.Commit = max(s.Commit, view.Applied.Index)
	return ErrPendingSnapshot
}

// readLog reads the positions, the terms and the membership in the log.
func (s *MemberStatus) readLog(e *storage.Engine, l *raftlog.Log, view *state.View) error {
	var err error
	if s.terms, err = readTermHistory(l); err != nil {
		return err
	}
	s.Last = s.terms.last()
	if s.terms.first > view.Applied.Index || s.Last.Index < view.Applied.Index || s.terms.term(view.Applied.Index) != view.Applied.Term {
		return fmt.Errorf("log and state do not belong together: the log has entries %d to %d, and the state was applied up to entry %d of term %d",
			s.terms.first+1, s.Last.Index, view.Applied.Index, view.Applied.Term)
	}
	hard := l.HardState()
	// Applied entries are committed, but the log may not have recorded that before a crash.
	s.Commit = max(hard.GetCommit(), view.Applied.Index)
	lm, err := readLogMembership(e, l, view)
	if err != nil {
		return err
	}
	s.setIdentity(lm.table)
	s.voters = lm.voters
	if at := max(view.Time, lm.lastTime); at > 0 {
		s.LastWrite = time.UnixMilli(at)
	}
	return nil
}

// locate returns the paths of the member in a directory. It must be called before anything is opened there, because opening
// would create a lock file.
func locate(d DataDir) (DataDir, error) {
	d, content, err := d.Locate()
	switch {
	case err != nil:
		return d, err
	case content == datadir.Etcd:
		return d, ErrEtcd
	case content != datadir.Empty:
		return d, nil
	}
	there, err := storage.Exists(d.FS, d.Path)
	if err == nil && !there {
		return d, errors.New("there is no such directory")
	}
	return d, errors.Join(err, errors.New("it contains no data of a member"))
}

// explainLocked replaces the errors of a locked directory by one that says what to do.
func explainLocked(err error) error {
	if errors.Is(err, storage.ErrLocked) || errors.Is(err, raftlog.ErrLocked) {
		return ErrInUse
	}
	return err
}

// lastWritten returns the latest modification time of the log's files, or the zero time if it is unknown.
func lastWritten(d DataDir) (last time.Time) {
	names, err := d.FS.List(d.LogDir())
	if err != nil {
		return last
	}
	for _, name := range names {
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		if info, err := d.FS.Stat(d.FS.PathJoin(d.LogDir(), name)); err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}
