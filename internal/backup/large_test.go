package backup

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

func TestSnapshotLeavesOutArchivedLargeRecords(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func() *storage.Engine {
		e, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "state"})
		check(err)
		t.Cleanup(func() { check(e.Close()) })
		return e
	}
	m, source, founder := newTestMember(t, 1), open(), restoreOptions(nil, 0).Founder
	founder.Origin = m.Applied()
	check(state.Create(source, founder))
	var err error
	m.Machine, err = state.Open(source, mvcc.Options{Archive: archive.Policy{MaxBytes: 1 << 30, Retentions: []archive.Retention{{Keep: 1 << 40}}}})
	check(err)
	current := bytes.Repeat([]byte("new"), 2000)
	m.commit(t, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 6000)}, &pb.PutRequest{Key: []byte("k"), Value: current})
	m.commit(t, &pb.CompactionRequest{Revision: 3})
	_, _, err = m.KV().GC(t.Context(), 100)
	check(err)

	store, target := newMemoryStore(), open()
	snapshot, err := CreateSnapshot(t.Context(), store, m.Machine)
	check(err)
	check(snapshot.Restore(t.Context(), store, target, founder))
	for e, want := range map[*storage.Engine]bool{source: true, target: false} {
		if _, has, err := e.Get(storage.AppendLargeKey(nil, 2, 0), nil); has != want || err != nil {
			t.Errorf("the archived record is there: %t, want %t; %v", has, want, err)
		}
	}
	view := openMachine(t, target).KV().View()
	defer view.Close()
	if value, _, _, err := view.CurrentValue([]byte("k")); !bytes.Equal(value, current) {
		t.Errorf("the restored value has %d bytes: %v", len(value), err)
	}
}
