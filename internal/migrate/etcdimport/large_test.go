package etcdimport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// addVersions appends records to the database in a snapshot file, whose checksum becomes wrong.
func addVersions(t *testing.T, file string, records ...*mvccpb.KeyValue) {
	t.Helper()
	db, err := bbolt.Open(file, 0o600, &bbolt.Options{NoSync: true})
	mustSucceed(t, err)
	err = db.Update(func(tx *bbolt.Tx) error {
		for _, kv := range records {
			record, err := proto.Marshal(kv)
			key := binary.BigEndian.AppendUint64(append(binary.BigEndian.AppendUint64(nil, uint64(kv.GetModRevision())), '_'), 0)
			if err := errors.Join(err, tx.Bucket([]byte("key")).Put(key, record)); err != nil {
				return err
			}
		}
		return nil
	})
	mustSucceed(t, errors.Join(err, db.Close()))
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyASoleMemberRestoresLargeRecordsApart(t *testing.T) {
	for name, c := range map[string]struct {
		change              func(*RestoreOptions)
		level               uint32
		restored, compacted int // large records
	}{
		"two members": {func(*RestoreOptions) {}, importLevel, 0, 0},
		"alone":       {func(ro *RestoreOptions) { ro.Members = ro.Members[1:] }, command.LargeRecords, 3, 3},
		"bumped":      {func(ro *RestoreOptions) { ro.Members, ro.BumpRevision = ro.Members[1:], 50 }, command.LargeRecords, 3, 2},
	} {
		t.Run(name, func(t *testing.T) {
			o, ro := backupOf(t, "3.7")
			ro.SkipHashCheck = true
			c.change(&ro)
			current := bytes.Repeat([]byte("new"), 2000)
			addVersions(t, ro.File,
				&mvccpb.KeyValue{Key: []byte("large"), CreateRevision: 1000, ModRevision: 1000, Version: 1, Value: make([]byte, 5000)},
				&mvccpb.KeyValue{Key: []byte("another"), CreateRevision: 1001, ModRevision: 1001, Version: 1, Value: make([]byte, 5000)},
				&mvccpb.KeyValue{Key: []byte("large"), CreateRevision: 1000, ModRevision: 1002, Version: 2, Value: current})
			_, err := Restore(t.Context(), o, ro)
			mustSucceed(t, err)
			e, err := storage.Open(storage.Options{FS: o.FS, Dir: o.Dir().StateDir()})
			mustSucceed(t, err)
			defer func() { mustSucceed(t, e.Close()) }()
			m, err := state.Open(e, mvcc.Options{})
			mustSucceed(t, err)
			_, end := storage.LargeRecords.Bounds()
			large := func() int { return len(rowsOf(t, e, storage.AppendLargeKey(nil, 1000, 0), end)) }
			if m.Level() != c.level || large() != c.restored {
				t.Errorf("level %d with %d large records, want %d with %d", m.Level(), large(), c.level, c.restored)
			}
			for done := false; !done; {
				_, done, err = m.KV().GC(t.Context(), 1000)
				mustSucceed(t, err)
			}
			if large() != c.compacted {
				t.Errorf("%d large records are left after the pending compaction, want %d", large(), c.compacted)
			}
			_, _, _, err = m.KV().Verify(mvcc.Pos{}, 1002, 1<<30)
			mustSucceed(t, err)
			view := m.KV().View()
			defer view.Close()
			if value, _, _, err := view.CurrentValue([]byte("large")); !bytes.Equal(value, current) {
				t.Errorf("the restored value has %d bytes: %v", len(value), err)
			}
		})
	}
}
