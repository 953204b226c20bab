package server

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/datastore/sqlreplica"
)

// TestServersAboveDatastore writes through one server and reads, watches and renews leases through the other. Then one of them loses
// its data directory.
func TestServersAboveDatastore(t *testing.T) {
	t.Parallel()
	flag := "--datastore=sqlite:" + filepath.Join(t.TempDir(), "log.db")
	disk := vfs.NewMem()
	a, b := startServer(t, disk, flag), startServer(t, vfs.NewMem(), flag)
	watch, err := pb.NewWatchClient(b.conn).Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := watch.Recv(); err != nil {
		t.Fatal(err)
	}
	granted, err := pb.NewLeaseClient(a.conn).LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 100})
	if err != nil {
		t.Fatal(err)
	}
	put, err := pb.NewKVClient(a.conn).Put(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: []byte("v"), Lease: granted.ID})
	if err != nil {
		t.Fatal(err)
	}
	event, err := watch.Recv()
	if err != nil || len(event.Events) != 1 || event.Events[0].Kv.ModRevision != put.Header.Revision {
		t.Errorf("event %v, %v", event, err)
	}
	for name, s := range map[string]*serverFixture{"a": a, "b": b} {
		mustHaveLease(t, name, s, granted.ID)
		members, err := pb.NewClusterClient(s.conn).MemberList(t.Context(), &pb.MemberListRequest{Linearizable: true})
		if err != nil || len(members.Members) != 2 {
			t.Errorf("%s: members %v, %v", name, members, err)
		}
	}
	if err := a.shutDown(t); err != nil {
		t.Error(err)
	}
	a = startServer(t, vfs.NewMem(), flag)
	got, err := pb.NewKVClient(a.conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("k")})
	if err != nil || len(got.Kvs) != 1 || !bytes.Equal(got.Kvs[0].Value, []byte("v")) {
		t.Errorf("without its data directory, the server has %v, %v", got, err)
	}
	for _, s := range []*serverFixture{a, b} {
		if err := s.shutDown(t); err != nil {
			t.Error(err)
		}
	}
}

// mustHaveLease renews a lease, and asks how long it lives.
func mustHaveLease(t *testing.T, name string, s *serverFixture, id int64) {
	t.Helper()
	client := pb.NewLeaseClient(s.conn)
	left, err := client.LeaseTimeToLive(t.Context(), &pb.LeaseTimeToLiveRequest{ID: id, Keys: true})
	if err != nil || left.TTL < 1 || left.GrantedTTL != 100 || len(left.Keys) != 1 {
		t.Errorf("%s: time to live %v, %v", name, left, err)
	}
	stream, err := client.LeaseKeepAlive(t.Context())
	if err == nil {
		err = stream.Send(&pb.LeaseKeepAliveRequest{ID: id})
	}
	if err != nil {
		t.Fatal(err)
	}
	if renewed, err := stream.Recv(); err != nil || renewed.TTL != 100 {
		t.Errorf("%s: keepalive %v, %v", name, renewed, err)
	}
}

// TestDataDirectoriesAreNotMixedUp starts a server on the directory of the other kind.
func TestDataDirectoriesAreNotMixedUp(t *testing.T) {
	t.Parallel()
	flag := "--datastore=sqlite:" + filepath.Join(t.TempDir(), "log.db")
	member, above := vfs.NewMem(), vfs.NewMem()
	for _, s := range []*serverFixture{startServer(t, member), startServer(t, above, flag)} {
		if err := s.shutDown(t); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := openServer(t.Context(), member, flag); err == nil || !strings.Contains(err.Error(), "leave out --datastore") {
		t.Errorf("a member's directory with --datastore: %v", err)
	}
	if _, _, err := openServer(t.Context(), above, "--name", "x"); err == nil || !strings.Contains(err.Error(), "start it with --datastore") {
		t.Errorf("a directory without --datastore: %v", err)
	}
	for _, disk := range []vfs.FS{member, above} {
		if _, err := disk.Stat("d/" + stateDir + ".lost"); err == nil {
			t.Error("the data was set aside")
		}
	}
}

// TestRestoredDatabase replaces the database by an older copy. A server that has applied later entries drops them, and keeps its ID.
func TestRestoredDatabase(t *testing.T) {
	t.Parallel()
	file, disk := filepath.Join(t.TempDir(), "log.db"), vfs.NewMem()
	flag := "--datastore=sqlite:" + file
	var id uint64
	for round, key := range []string{"old", "new"} {
		s := startServer(t, disk, flag)
		id = uint64(s.data.machine.Members().LocalID())
		if _, err := pb.NewKVClient(s.conn).Put(t.Context(), &pb.PutRequest{Key: []byte(key)}); err != nil {
			t.Fatal(err)
		}
		if err := s.shutDown(t); err != nil {
			t.Fatal(err)
		}
		if round == 0 {
			copyFile(t, file, file+".backup")
		}
	}
	copyFile(t, file+".backup", file)
	s := startServer(t, disk, flag)
	got, err := pb.NewKVClient(s.conn).Range(t.Context(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Key) != "old" || got.Header.MemberId != id {
		t.Errorf("the server %x has %v, %v", id, got, err)
	}
	if err := s.shutDown(t); err != nil {
		t.Fatal(err)
	}
}

// TestReplacedStateEndsItsAlarm removes the state of a server whose data was found to differ. The next start restores it from the
// database.
func TestReplacedStateEndsItsAlarm(t *testing.T) {
	t.Parallel()
	flag, disk := "--datastore=sqlite:"+filepath.Join(t.TempDir(), "log.db"), vfs.NewMem()
	s := startServer(t, disk, flag)
	raise := &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: uint64(s.data.machine.Members().LocalID()), Alarm: pb.AlarmType_CORRUPT,
	}
	if _, err := pb.NewMaintenanceClient(s.conn).Alarm(t.Context(), raise); err != nil {
		t.Fatal(err)
	}
	for _, alarms := range []int{1, 0} {
		if err := s.shutDown(t); err != nil {
			t.Fatal(err)
		}
		if alarms == 0 {
			if err := disk.RemoveAll("d/" + stateDir); err != nil {
				t.Fatal(err)
			}
		}
		s = startServer(t, disk, flag)
		if got := s.data.machine.Alarms(); len(got) != alarms {
			t.Errorf("alarms %v, want %d", got, alarms)
		}
	}
	if err := s.shutDown(t); err != nil {
		t.Fatal(err)
	}
}

// TestDamagedStateIsRestoredFromDatastore removes the file that names the engine's MANIFEST.
func TestDamagedStateIsRestoredFromDatastore(t *testing.T) {
	t.Parallel()
	flag, disk := "--datastore=sqlite:"+filepath.Join(t.TempDir(), "log.db"), vfs.NewMem()
	s := startServer(t, disk, flag)
	if _, err := pb.NewKVClient(s.conn).Put(t.Context(), &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Fatal(err)
	}
	if err := s.shutDown(t); err != nil {
		t.Fatal(err)
	}
	names, err := disk.List("d/" + stateDir)
	marker := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "marker.manifest.") })
	if marker < 0 {
		t.Fatalf("the state has the files %q: %v", names, err)
	}
	if err := disk.Remove("d/" + stateDir + "/" + names[marker]); err != nil {
		t.Fatal(err)
	}
	s = startServer(t, disk, flag)
	got, err := pb.NewKVClient(s.conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("k")})
	if err != nil || got.Count != 1 {
		t.Errorf("the server answers %v, %v", got, err)
	}
	if err := s.shutDown(t); err != nil {
		t.Fatal(err)
	}
}

// TestCopiedDataDirectory gives a server another ID, as one gets whose data directory is a copy.
func TestCopiedDataDirectory(t *testing.T) {
	t.Parallel()
	flag, disk := "--datastore=sqlite:"+filepath.Join(t.TempDir(), "log.db"), vfs.NewMem()
	s := startServer(t, disk, flag)
	id := s.data.machine.Members().LocalID()
	if err := s.shutDown(t); err != nil {
		t.Fatal(err)
	}
	if err := s.backend.recover(t.Context(), fmt.Errorf("serve: %w", sqlreplica.ErrDuplicateID)); err != nil {
		t.Fatal(err)
	}
	s = startServer(t, disk, flag)
	if all := s.data.machine.Members(); all.LocalID() == id || len(all.List()) != 2 {
		t.Errorf("server %x became %x: %v", uint64(id), uint64(all.LocalID()), all.List())
	}
	if err := s.shutDown(t); err != nil {
		t.Fatal(err)
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestOtherDatastore starts a server with another database than before. It keeps the old data aside.
func TestOtherDatastore(t *testing.T) {
	t.Parallel()
	dir, disk := t.TempDir(), vfs.NewMem()
	for _, file := range []string{"a.db", "b.db"} {
		s := startServer(t, disk, "--datastore=sqlite:"+filepath.Join(dir, file))
		kv := pb.NewKVClient(s.conn)
		if got, err := kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("k")}); err != nil || got.Count != 0 {
			t.Errorf("%s is not empty: %v %v", file, got, err)
		}
		if _, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte("k")}); err != nil {
			t.Fatal(err)
		}
		if err := s.shutDown(t); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := disk.Stat("d/" + stateDir + ".lost"); err != nil {
		t.Error(err)
	}
}

// repair removes a directory when something is logged.
type repair string

// Write implements io.Writer.
func (r repair) Write(b []byte) (int, error) { return len(b), os.RemoveAll(string(r)) }

// TestReopenDatastore opens a database that is not available at first. Only a server that has run before waits for it.
func TestReopenDatastore(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "log.db")
	if err := os.Mkdir(file, 0o700); err != nil {
		t.Fatal(err)
	}
	b := &base{config: &config.Config{Datastore: "sqlite:" + file}, log: slog.New(slog.NewTextHandler(repair(file), nil))}
	if _, err := b.openLog(t.Context()); err == nil {
		t.Error("the first start does not report the error")
	}
	b.env.restarted = true
	log, err := b.openLog(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Error(err)
	}
}
