package state

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/rbac"
	"github.com/keelson-db/keelson/internal/storage"
)

// View is a read view of a whole state after the entry at Applied. It reads the engine and not the tables in
// memory. The engine commits each group of commands and each step of a GC as one batch, so the view never contains
// half of one. The fields are read when the view is opened, and everything that may be large by methods. A View is
// safe for concurrent use.
type View struct {
	reader   storage.Reader
	snapshot *storage.View // nil unless Machine.View opened the view

	Applied   Position
	Time      int64  // latest time of an entry up to Applied, in milliseconds since 1970; 0 if none had a time
	Founded   int64  // see Machine.Founded
	Level     uint32 // feature level of the cluster
	LogID     uint64 // ID of the log whose entries are applied to the state
	ConfState *raftpb.ConfState
	Members   *membership.Table // a copy of its own, with the cluster ID and the local member ID
	Downgrade string            // see Machine.DowngradeTarget
	KV        *mvcc.HistoryView

	// Only Machine.View sets the sizes.
	Bytes     int64 // estimated size of the rows; never much too low
	DiskBytes int64 // estimated disk space of a copy; rather too high than too low
	LiveBytes int64 // the part of Bytes that is not the archive
}

// View opens a read view of the current state. It does not block writes. It must be closed: while it is open, removed
// and replaced data keeps its disk space.
func (m *Machine) View() (*View, error) {
	kv, sizes := m.kv.Stats(), m.engine.Stats()
	bytes := kv.Bytes + kv.ArchiveBytes
	snapshot, err := m.engine.View()
	if err != nil {
		return nil, err
	}
	v, err := OpenView(snapshot)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open a view of the state: %w", err), snapshot.Close())
	}
	v.snapshot, v.Bytes, v.DiskBytes = snapshot, bytes, min(bytes, sizes.LiveBytes+sizes.MemTableBytes)
	v.LiveBytes = kv.Bytes
	return v, nil
}

// OpenView returns a view of the state in r. It is valid as long as r is and need not be closed.
func OpenView(r storage.Reader) (*View, error) {
	if err := checkFormat(r); err != nil {
		return nil, err
	}
	v := &View{reader: r, ConfState: new(raftpb.ConfState)}
	for _, meta := range []struct {
		name   string
		decode func(row *storage.RowReader)
	}{
		{storage.MetaApplied, func(row *storage.RowReader) { v.Applied, v.Time = decodeApplied(row) }},
		{storage.MetaLog, func(row *storage.RowReader) { v.LogID = row.Uint64() }},
		{storage.MetaConfState, func(row *storage.RowReader) {
			if err := proto.Unmarshal(row.Rest(), v.ConfState); err != nil {
				row.Fail("it is no configuration of raft")
			}
		}},
	} {
		if err := storage.ReadMeta(r, meta.name, meta.decode); err != nil {
			return nil, err
		}
	}
	var err error
	if v.Founded, _, err = storage.MetaInt(r, storage.MetaFounded); err != nil {
		return nil, err
	}
	if v.Level, err = readLevel(r); err != nil {
		return nil, err
	}
	if v.Downgrade, err = readDowngrade(r); err != nil {
		return nil, err
	}
	if v.Members, err = membership.Open(r); err != nil {
		return nil, err
	}
	if v.KV, err = mvcc.NewHistoryView(r); err != nil {
		return nil, err
	}
	return v, nil
}

// ReadDir reads the fields of the state in a directory that no process has open. It writes nothing. The methods of the
// result must not be called, because the directory is closed again.
func ReadDir(o storage.Options) (_ *View, err error) {
	o.ReadOnly = true
	e, err := storage.Open(o)
	if err != nil {
		return nil, fmt.Errorf("read the state in %s: %w", o.Dir, err)
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	v, err := OpenView(e)
	if err != nil {
		return nil, fmt.Errorf("read the state in %s: %w", o.Dir, err)
	}
	return v, nil
}

// Leases reads the leases, sorted by ID.
func (v *View) Leases() ([]lease.Lease, error) {
	t, err := lease.Open(v.reader)
	if err != nil {
		return nil, err
	}
	return t.List(), nil
}

// Auth reads the users and roles.
func (v *View) Auth() (*rbac.View, error) {
	t, err := rbac.Open(v.reader)
	if err != nil {
		return nil, err
	}
	return t.View(), nil
}

// Alarms reads the raised alarms, sorted by member.
func (v *View) Alarms() ([]*pb.AlarmMember, error) {
	a, err := openAlarms(v.reader)
	if err != nil {
		return nil, err
	}
	return a.list(), nil
}

// Scratch creates a temporary file for need bytes, for data that is too large for memory. Only views of Machine.View
// have it.
func (v *View) Scratch(need int64) (*storage.Scratch, error) { return v.snapshot.Scratch(need) }

// Close releases a view of Machine.View. All its Rows must have been closed.
func (v *View) Close() error { return v.snapshot.Close() }
