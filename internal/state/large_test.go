package state

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

func TestLargeRecordsNeedTheirLevel(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), mvcc.Options{})
	b := f.engine.NewBatch()
	defer b.Close()
	writeLevel(b, command.LargeRecords-1)
	f.must(f.engine.Commit(b))
	put := func(when string, want bool) {
		t.Helper()
		f.applyOne(&pb.PutRequest{Key: []byte("k"), Value: make([]byte, 6000)})
		_, apart, err := f.engine.Get(storage.AppendLargeKey(nil, int64(f.m.KV().Stats().Rev), 0), nil)
		if err != nil || apart != want {
			t.Errorf("%s, the record is stored apart: %t, %v", when, apart, err)
		}
	}
	f.restart(f.disk)
	put("below the level", false)
	f.applyOne(&command.ClusterLevel{Level: command.LargeRecords})
	put("at the level", true)
	f.restart(f.disk)
	put("after a restart", true)
}
