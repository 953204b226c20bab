package state

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/quota"
	"github.com/keelson-db/keelson/internal/state/rbac"
	"github.com/keelson-db/keelson/internal/storage"
)

// format is the version of the state's layout. Other versions are refused. Format 2 added the checksums of
// records to the revision index.
const format = 2

// Position is the position of an entry in the log.
type Position struct {
	Index uint64
	Term  uint64
}

// InitialState is the initial state of a new cluster.
type InitialState struct {
	Origin  Position // position before the first entry of the log: the state counts as applied up to here
	LogID   uint64   // ID of the log whose entries are applied to the state
	Cluster uint64
	Local   membership.ID
	Members []membership.Member
	Level   uint32 // feature level; 0 for that of this release. Refound only raises the level up to it

	// Imported is the state that was imported from another server's data; nil for a new cluster.
	Imported *ImportedState
}

// ImportedState is the imported state except for the records of keys. It must be equal on all members of the
// cluster.
type ImportedState struct {
	Level     uint32 // feature level of the cluster, independent of the release that imports the data
	Keys      ImportedHistory
	Removed   []membership.ID
	Leases    []lease.Lease
	Auth      rbac.InitialData
	Quotas    []quota.Quota // needs the level command.Quotas
	Alarms    []*pb.AlarmMember
	Downgrade string // target version of an enabled downgrade; empty if there is none
}

// ImportedHistory describes the history of keys whose records were loaded in bulk.
type ImportedHistory struct {
	Rev        mvcc.Rev
	CompactRev mvcc.Rev // the newest compaction requested; 0 if none
	GCRev      mvcc.Rev // the newest compaction executed; 0 if none
	Written    int64    // bytes of all versions, as the quota counts them
}

func (h ImportedHistory) write(b *storage.Batch) {
	b.SetMetaInt(storage.MetaRevision, int64(max(h.Rev, mvcc.FirstRev)))
	b.SetMetaInt(storage.MetaWritten, h.Written)
	if h.CompactRev > 0 {
		b.SetMetaInt(storage.MetaCompact, int64(h.CompactRev))
	}
	if h.GCRev > 0 {
		b.SetMetaInt(storage.MetaCompacted, int64(h.GCRev))
	}
}

// write adds the imported state to the batch of the initial state.
func (i *ImportedState) write(b *storage.Batch) {
	writeLevel(b, i.Level)
	i.Keys.write(b)
	membership.WriteRemoved(b, i.Removed)
	lease.WriteInitial(b, i.Leases)
	rbac.WriteInitial(b, i.Auth)
	quota.WriteInitial(b, i.Quotas)
	if i.Downgrade != "" {
		b.Set(storage.MetaKey(nil, storage.MetaDowngrade), []byte(i.Downgrade))
	}
	if len(i.Alarms) == 0 {
		return
	}
	var list alarms
	for _, a := range i.Alarms {
		list.working = append(list.working, alarm{a.MemberID, a.Alarm})
	}
	slices.SortFunc(list.working, alarm.compare)
	list.write(b)
}

// Exists reports whether the engine contains a state.
func Exists(e *storage.Engine) (bool, error) {
	_, ok, err := e.Get(storage.MetaKey(nil, storage.MetaFormat), nil)
	if err != nil {
		return false, fmt.Errorf("read the state's format: %w", err)
	}
	return ok, nil
}

// Create writes the initial state of a new cluster. It is durable when Create returns.
func Create(e *storage.Engine, f InitialState) error {
	b := e.NewBatch()
	defer b.Close()
	b.Set(storage.MetaKey(nil, storage.MetaFormat), []byte{format})
	writeLevel(b, cmp.Or(f.Level, command.Level))
	if err := f.write(b, 0); err != nil {
		return err
	}
	if f.Imported != nil {
		f.Imported.write(b)
	}
	if err := e.Commit(b); err != nil {
		return fmt.Errorf("write the first state: %w", err)
	}
	if err := e.Flush(); err != nil {
		return fmt.Errorf("write the first state: %w", err)
	}
	return nil
}

// write writes what identifies the cluster, its members and its log. latestTime is that of the latest earlier write.
func (f *InitialState) write(b *storage.Batch, latestTime int64) error {
	writeApplied(b, f.Origin, latestTime)
	b.Set(storage.MetaKey(nil, storage.MetaLog), binary.BigEndian.AppendUint64(nil, f.LogID))
	conf := new(raftpb.ConfState)
	for _, m := range f.Members {
		if m.Learner {
			conf.Learners = append(conf.Learners, uint64(m.ID))
		} else {
			conf.Voters = append(conf.Voters, uint64(m.ID))
		}
	}
	row, err := proto.Marshal(conf)
	if err != nil {
		return fmt.Errorf("encode the voters: %w", err)
	}
	b.Set(storage.MetaKey(nil, storage.MetaConfState), row)
	membership.WriteInitial(b, f.Cluster, f.Local, f.Members)
	return nil
}

// Refound makes a new cluster of a state that no process uses: it keeps the keys with their history, the leases and the
// users, and gets the members, the identity and the log of f, whose field Imported is ignored. If bumpRevision is not 0,
// the newest revision is raised by it and everything up to there counts as compacted. The change is durable when
// Refound returns.
func Refound(e *storage.Engine, f InitialState, bumpRevision int64) error {
	old, err := OpenView(e)
	if err != nil {
		return fmt.Errorf("make a new cluster of a state: %w", err)
	}
	b := e.NewBatch()
	defer b.Close()
	if err := storage.EachMember(e, func(id uint64, row *storage.RowReader) {
		row.Rest()
		b.Delete(storage.MemberKey(nil, id))
	}); err != nil {
		return fmt.Errorf("make a new cluster of a state: %w", err)
	}
	for _, name := range [...]string{storage.MetaAlarms, storage.MetaDowngrade, storage.MetaDiverged, storage.MetaFounded} {
		b.Delete(storage.MetaKey(nil, name))
	}
	if err := f.write(b, old.Time); err != nil {
		return err
	}
	writeLevel(b, max(old.Level, f.Level))
	if bumpRevision > 0 {
		b.SetMetaInt(storage.MetaRevision, int64(old.KV.Rev)+bumpRevision)
		b.SetMetaInt(storage.MetaCompact, int64(old.KV.Rev)+bumpRevision)
	}
	if err := e.Commit(b); err != nil {
		return fmt.Errorf("make a new cluster of a state: %w", err)
	}
	if err := e.Flush(); err != nil {
		return fmt.Errorf("make a new cluster of a state: %w", err)
	}
	return nil
}

// SetLocal changes the ID of the local member in a state that no process uses.
func SetLocal(e *storage.Engine, local membership.ID) error {
	view, err := OpenView(e)
	if err != nil {
		return fmt.Errorf("change the ID of this member: %w", err)
	}
	b := e.NewBatch()
	defer b.Close()
	membership.WriteInitial(b, view.Members.ClusterID(), local, nil)
	if err := errors.Join(e.Commit(b), e.Flush()); err != nil {
		return fmt.Errorf("change the ID of this member: %w", err)
	}
	return nil
}

// SetFirstLevel changes the feature level of a new cluster's state, which no process uses and to which no entry has
// been applied.
func SetFirstLevel(e *storage.Engine, level uint32) error {
	b := e.NewBatch()
	defer b.Close()
	writeLevel(b, level)
	if err := errors.Join(e.Commit(b), e.Flush()); err != nil {
		return fmt.Errorf("change the feature level of the first state: %w", err)
	}
	return nil
}

func checkFormat(r storage.Reader) error {
	var found byte
	if err := storage.ReadMeta(r, storage.MetaFormat, func(row *storage.RowReader) { found = row.Byte() }); err != nil {
		return err
	}
	if found != format {
		return fmt.Errorf("the state has format %d and this release reads format %d: start the release that wrote it", found, format)
	}
	return nil
}

// writeApplied writes the applied position and the latest time of an entry, which is left out if it is 0. Each number has 8
// bytes, big endian.
func writeApplied(b *storage.Batch, p Position, latestTime int64) {
	var space [24]byte
	row := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(space[:0], p.Index), p.Term)
	if latestTime != 0 {
		row = binary.BigEndian.AppendUint64(row, uint64(latestTime))
	}
	b.Set(storage.MetaKey(nil, storage.MetaApplied), row)
}

func decodeApplied(row *storage.RowReader) (p Position, latestTime int64) {
	p = Position{Index: row.Uint64(), Term: row.Uint64()}
	if row.More() {
		latestTime = int64(row.Uint64())
	}
	return p, latestTime
}
