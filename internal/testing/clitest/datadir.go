package clitest

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// CreateMember creates the data directory of one of three members. Its log has the given number of puts, all of
// term 2, and the state has applied half of them.
func CreateMember(t *testing.T, dir string, id membership.ID, puts int) {
	t.Helper()
	fs := vfs.Default
	origin := raftlog.Origin{ID: uint64(id), Index: 1, Term: 1}
	l, err := raftlog.Create(raftlog.Options{FS: fs, Dir: filepath.Join(dir, LogDir)}, origin)
	if err != nil {
		t.Fatal(err)
	}
	e, err := storage.Open(storage.Options{FS: fs, Dir: filepath.Join(dir, StateDir)})
	if err != nil {
		t.Fatal(err)
	}
	var members []membership.Member
	for i, name := range []string{"m1", "m2", "m3"} {
		members = append(members, membership.Member{
			ID: membership.ID(0xa1 + i*0x11), Name: name, PeerURLs: []string{"http://" + name + ":2380"},
		})
	}
	err = state.Create(e, state.InitialState{
		Origin: state.Position{Index: 1, Term: 1}, LogID: l.ID(), Cluster: 0xc1, Local: id, Members: members,
		Level: command.Authors,
	})
	if err != nil {
		t.Fatal(err)
	}
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range puts {
		if i == puts/2 {
			if err := replica.Replay(l, m); err != nil {
				t.Fatal(err)
			}
		}
		put := command.Command{ID: uint64(i), Op: &pb.PutRequest{Key: []byte{byte(i)}}}
		data, err := command.AppendEncoded([]byte{command.FormatV1}, put)
		if err != nil {
			t.Fatal(err)
		}
		entry := &raftpb.Entry{
			Index: new(uint64(i + 2)), Term: new(uint64(2)), Type: raftpb.EntryNormal.Enum(), Data: data,
		}
		if _, err := l.Append(raftlog.Batch{Entries: []*raftpb.Entry{entry}, Sync: true}); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(l.Close(), e.Close()); err != nil {
		t.Fatal(err)
	}
}

// The directories of the state and of the raft log, relative to the data directory.
const (
	StateDir = "member/snap/db"
	LogDir   = "member/wal"
)
