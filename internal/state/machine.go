package state

import (
	"errors"
	"fmt"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/quota"
	"github.com/keelson-db/keelson/internal/state/rbac"
	"github.com/keelson-db/keelson/internal/storage"
)

// Machine is the state of one member.
type Machine struct {
	engine  *storage.Engine
	kv      *mvcc.Store
	leases  *lease.Table
	auth    *rbac.Table
	members *membership.Table
	alarms  *alarms
	authors *Authors
	quotas  *quota.Table
	marks   *marks
	conf    atomic.Pointer[raftpb.ConfState]
	level   atomic.Uint32
	logID   uint64
	applied atomic.Pointer[Position]
	founded atomic.Int64 // see Founded
	written atomic.Int64 // see LatestTime

	downgrade atomic.Pointer[string]
	purges    atomic.Pointer[Purges]

	// The fields for writing; only the apply goroutine uses them.
	batch  *storage.Batch
	writer *mvcc.Writer // nil unless between Begin and Commit
	// nextConf is raft's configuration after this group; nil if the group does not change it.
	nextConf *raftpb.ConfState
	counts   Counts
	value    []byte // buffer for the value of an update
	// unanswered is set while no client of this member waits for the commands.
	unanswered bool
	// nextPurges are the purges after this group.
	nextPurges *Purges
	// Times in milliseconds since 1970: that of the present log entry, 0 if it has none, and that of the latest entry
	// with a time.
	entryTime, latestTime int64
	firstTime             int64 // see Founded, which returns it as soon as it is stored
}

// Result is the outcome of a command.
type Result struct {
	Rev mvcc.Rev // the store's revision after the command
	// Response is the response in etcd's type for the command, without a header; nil if Err is set.
	Response any
	Err      error   // the error of the command, the same on every member
	Timings  Timings // set by package replica
}

// Timings is the time that a command spent in each phase, in nanoseconds.
type Timings struct {
	Queue  int64 // until it was part of a log entry
	Sync   int64 // until this member had written that entry durably
	Quorum int64 // from then until a quorum had written it, or until the leader had reported that
	Apply  int64 // until it was applied and its effects were visible
}

// ErrKeyNotFound is returned for a put that keeps the value or lease of a key that does not exist.
var ErrKeyNotFound = errors.New("key not found")

// isCommandError reports whether err is the error of a command, which is the same on every member.
func isCommandError(err error) bool {
	for _, v := range [...]error{
		ErrKeyNotFound, ErrNoSpace, ErrCorrupt, ErrBadHash, ErrBaseDiffers, quota.ErrExceeded, quota.ErrNotFound,
		quota.ErrTooMany,
		mvcc.ErrCompacted, mvcc.ErrFutureRev, lease.ErrNotFound, lease.ErrExists,
		membership.ErrRemoved, membership.ErrExists, membership.ErrNotFound, membership.ErrNotLearner, membership.ErrPeerURLExists, membership.ErrLastVoter,
	} {
		if errors.Is(err, v) {
			return true
		}
	}
	return rbac.IsCommandError(err)
}

// Open opens the state in the engine. Create must have created it.
func Open(e *storage.Engine, o mvcc.Options) (*Machine, error) {
	v, err := OpenView(e)
	if err != nil {
		return nil, err
	}
	m := &Machine{engine: e, marks: &marks{}, members: v.Members, logID: v.LogID, latestTime: v.Time}
	m.applied.Store(&v.Applied)
	m.conf.Store(v.ConfState)
	m.level.Store(v.Level)
	m.firstTime = v.Founded
	m.founded.Store(v.Founded)
	m.written.Store(v.Time)
	m.setDowngrade(v.Downgrade)
	if m.leases, err = lease.Open(e); err != nil {
		return nil, err
	}
	if m.auth, err = rbac.Open(e); err != nil {
		return nil, err
	}
	if m.alarms, err = openAlarms(e); err != nil {
		return nil, err
	}
	if m.authors, err = OpenAuthors(e); err != nil {
		return nil, err
	}
	if m.quotas, err = quota.Open(e); err != nil {
		return nil, err
	}
	if err = m.openPurges(); err != nil {
		return nil, err
	}
	if m.kv, err = mvcc.Open(e, o); err != nil {
		return nil, err
	}
	m.useFormats()
	for key, id := range m.kv.Leased {
		m.leases.Attach(lease.ID(id), key)
	}
	m.batch = e.NewBatch()
	return m, nil
}

// Auth returns the users and roles.
func (m *Machine) Auth() *rbac.Table { return m.auth }

// KV returns the keys.
func (m *Machine) KV() *mvcc.Store { return m.kv }

// Leases returns the leases.
func (m *Machine) Leases() *lease.Table { return m.leases }

// Members returns the members.
func (m *Machine) Members() *membership.Table { return m.members }

// LogID returns the ID of the log whose entries are applied to this state. Entries of other logs must not be
// applied.
func (m *Machine) LogID() uint64 { return m.logID }

// Founded returns the time of the first entry that has one since the cluster was founded, also if it was founded with
// restored data (milliseconds since 1970); 0 if there is none yet. All members agree on it. Together with the cluster ID it
// identifies a history: two clusters that are founded with the same settings have the same cluster ID.
func (m *Machine) Founded() int64 { return m.founded.Load() }

// LatestTime returns the time of the latest applied entry that has one (milliseconds since 1970).
func (m *Machine) LatestTime() int64 { return m.written.Load() }

// ConfState returns raft's configuration: voters and learners. The caller must not change it.
func (m *Machine) ConfState() *raftpb.ConfState { return m.conf.Load() }

// Applied returns the position of the last entry that is applied and visible.
func (m *Machine) Applied() Position { return *m.applied.Load() }

// DurableApplied returns the position of the last entry whose effects would survive a crash now. The log may
// be truncated up to there.
func (m *Machine) DurableApplied() (Position, error) {
	row, ok, err := m.engine.GetDurable(storage.MetaKey(nil, storage.MetaApplied))
	if err != nil || !ok {
		return Position{}, err
	}
	r := storage.NewRowReader("meta", []byte(storage.MetaApplied), row)
	p, _ := decodeApplied(r)
	return p, r.End()
}

// Begin starts a group of commands.
func (m *Machine) Begin() {
	invariant.Check(m.writer == nil, "a group of commands begins only after the one before it was committed")
	m.batch.Reset()
	m.writer = m.kv.Begin(m.batch)
	m.entryTime, m.unanswered = 0, false
}

// SetAnswered says whether a client of this member is waiting for the responses to the group's next commands. If not,
// the responses omit their records, which could be as large as the whole store.
func (m *Machine) SetAnswered(answered bool) { m.unanswered = !answered }

// Apply executes one command of the group. The returned error is a failure of this member, which must then
// stop; the error of the command is in the Result.
func (m *Machine) Apply(op command.Op) (Result, error) {
	invariant.Check(m.writer != nil, "a command is applied within a group")
	var by command.Identity
	if s, ok := op.(command.Authenticated); ok {
		by, op = s.Caller, s.Op
	}
	response, rev, err := m.applyAs(by, op)
	if err != nil {
		if !isCommandError(err) {
			return Result{}, fmt.Errorf("apply %T: %w", op, err)
		}
		return Result{Rev: m.writer.Rev(), Err: err}, nil
	}
	return Result{Rev: rev, Response: response}, nil
}

// applyAs executes a command if no alarm forbids it and its caller has the permissions.
func (m *Machine) applyAs(by command.Identity, op command.Op) (any, mvcc.Rev, error) {
	if u, ok := op.(*command.Update); ok {
		txn, err := m.expand(u)
		if err != nil {
			return nil, 0, err
		}
		op = txn
	}
	if err := m.checkAlarms(op); err != nil {
		return nil, 0, err
	}
	if err := m.checkPermissions(by, op); err != nil {
		return nil, 0, err
	}
	m.setAuthor(by, op)
	return m.apply(op)
}

func (m *Machine) apply(op command.Op) (any, mvcc.Rev, error) {
	switch op := op.(type) {
	case *pb.PutRequest:
		tx := m.writer.NewTx()
		if err := m.checkPut(tx, op); err != nil {
			return endTx(tx, nil, err)
		}
		if err := m.chargePut(tx, op); err != nil {
			return endTx(tx, nil, err)
		}
		r, err := m.put(tx, op)
		return endTx(tx, r, err)
	case *pb.DeleteRangeRequest:
		tx := m.writer.NewTx()
		if err := m.chargeDelete(tx, op.Key, op.RangeEnd); err != nil {
			return endTx(tx, nil, err)
		}
		r, err := m.deleteRange(tx, op)
		return endTx(tx, r, err)
	case *pb.TxnRequest:
		tx := m.writer.NewTx()
		r, err := m.txn(tx, op)
		return endTx(tx, r, err)
	}
	return m.applyOther(op)
}

// applyOther executes a command that is not a write of keys.
func (m *Machine) applyOther(op command.Op) (any, mvcc.Rev, error) {
	switch op := op.(type) {
	case *pb.CompactionRequest:
		return &pb.CompactionResponse{}, m.writer.Rev(), m.writer.Compact(mvcc.Rev(op.Revision))
	case *pb.LeaseGrantRequest:
		r, err := m.grant(op)
		return r, m.writer.Rev(), err
	case *pb.LeaseKeepAliveRequest:
		l, _ := m.leases.Renew(m.batch, lease.ID(op.ID)) // the TTL 0 says that the lease does not exist
		return &pb.LeaseKeepAliveResponse{ID: op.ID, TTL: l.TTL}, m.writer.Rev(), nil
	case *command.LeaseRevoke:
		err := m.revoke(op)
		return &pb.LeaseRevokeResponse{}, m.writer.Rev(), err
	case *command.LeaseCheckpoint:
		for _, l := range op.Leases {
			m.leases.Checkpoint(m.batch, lease.ID(l.ID), l.Seconds)
		}
		return nil, m.writer.Rev(), nil
	case *command.MemberPublish:
		m.members.UpdateAttributes(m.batch, membership.Member{
			ID: membership.ID(op.ID), Name: op.Name, ClientURLs: op.ClientURLs, Incarnation: op.Incarnation, Level: op.Level, Version: op.Version,
		})
		return nil, m.writer.Rev(), nil
	case *command.MemberUpdate:
		err := m.members.UpdatePeerURLs(m.batch, membership.ID(op.ID), op.PeerURLs)
		return MemberList(m.members), m.writer.Rev(), err
	case *command.DigestMark:
		return nil, m.writer.Rev(), m.applyMark(op)
	case *command.DigestReport:
		m.marks.reported = append(m.marks.reported, *op)
		return nil, m.writer.Rev(), nil
	case *command.Purge:
		n, err := m.applyPurge(op)
		return n, m.writer.Rev(), err
	case *command.PurgeReport:
		m.applyPurgeReport(op)
		return nil, m.writer.Rev(), nil
	case *keelsonpb.SetQuotaRequest:
		return &keelsonpb.SetQuotaResponse{}, m.writer.Rev(), m.setQuota(op)
	case *command.QuotaCount:
		return nil, m.writer.Rev(), m.countQuota()
	case *command.ClusterLevel:
		return nil, m.writer.Rev(), m.raiseLevel(op.Level)
	case *pb.AlarmRequest:
		return m.alarms.set(m.batch, op), m.writer.Rev(), nil
	case *command.Downgrade:
		m.applyDowngrade(op.Target)
		return &pb.DowngradeResponse{}, m.writer.Rev(), nil
	}
	r, err := m.applyAuth(op)
	return r, m.writer.Rev(), err
}

// endTx ends the transaction of a command. Commands check before they write, so a failed command has written
// nothing.
func endTx(tx *mvcc.Tx, response any, err error) (any, mvcc.Rev, error) {
	if err != nil {
		if isCommandError(err) {
			tx.Abort()
		}
		return nil, 0, err
	}
	return response, tx.End(), nil
}

// Commit commits the group in one batch and makes its changes visible. p is the position of the entry with
// the group's last command. After an error the machine must not be used again.
func (m *Machine) Commit(p Position) error {
	invariant.Check(m.writer != nil, "only a group that has begun is committed")
	invariant.Check(p.Index > m.Applied().Index, "the log is applied forwards")
	m.writer.Finish()
	m.quotas.Write(m.batch)
	writeApplied(m.batch, p, m.latestTime)
	if m.firstTime != m.founded.Load() {
		m.batch.SetMetaInt(storage.MetaFounded, m.firstTime)
	}
	if err := m.engine.Commit(m.batch); err != nil {
		return fmt.Errorf("commit a group of commands: %w", err)
	}
	// Publish permissions before keys: a reader that sees a key is checked against permissions at least as
	// new.
	m.auth.Publish()
	m.alarms.publish()
	m.authors.publish()
	m.quotas.Publish()
	m.writer.Publish()
	m.writer = nil
	m.leases.Notify()
	if m.nextConf != nil {
		m.conf.Store(m.nextConf)
		m.nextConf = nil
	}
	m.marks.publish()
	m.purges.Store(m.nextPurges)
	m.founded.Store(m.firstTime)
	m.written.Store(m.latestTime)
	// Publish the position last: a reader that sees it also sees the effects of all commands up to it.
	m.applied.Store(&p)
	return nil
}
