package server

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage"
)

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// largeVersion is a value of the key k that is stored apart from it.
type largeVersion struct {
	rev   int64
	value []byte
}

// writeLarge writes two versions that do not compress, and compacts the first.
func writeLarge(t *testing.T, s *serverFixture) (old, current largeVersion) {
	t.Helper()
	client := pb.NewKVClient(s.conn)
	for _, v := range []*largeVersion{&old, &current} {
		for len(v.value) < 6000 {
			v.value = append(v.value, rand.Text()...)
		}
		put, err := client.Put(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: v.value})
		failOn(t, err)
		v.rev = put.GetHeader().GetRevision()
	}
	_, err := client.Compact(t.Context(), &pb.CompactionRequest{Revision: current.rev, Physical: true})
	failOn(t, err)
	return old, current
}

func (v largeVersion) stored(t *testing.T, s *serverFixture) bool {
	t.Helper()
	record, _, err := s.data.engine.Get(storage.AppendLargeKey(nil, v.rev, 0), nil)
	failOn(t, err)
	return bytes.Contains(record, v.value)
}

func (v largeVersion) mustBeServed(t *testing.T, s *serverFixture) {
	t.Helper()
	got, err := pb.NewKVClient(s.conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("k")})
	if err != nil || len(got.GetKvs()) != 1 || !bytes.Equal(got.GetKvs()[0].GetValue(), v.value) || !v.stored(t, s) {
		t.Errorf("the large record of revision %d is not served: %d keys, %v", v.rev, len(got.GetKvs()), err)
	}
}

// legible reports whether a table of the state shows some part of the value.
func (v largeVersion) legible(t *testing.T, disk vfs.FS) bool {
	t.Helper()
	names, err := disk.List("d/" + stateDir)
	failOn(t, err)
	return slices.ContainsFunc(names, func(name string) bool {
		if filepath.Ext(name) != ".sst" {
			return false
		}
		f, err := disk.Open(disk.PathJoin("d", stateDir, name))
		failOn(t, err)
		content, err := io.ReadAll(f)
		failOn(t, errors.Join(err, f.Close()))
		for part := range slices.Chunk(v.value[:6000], 20) {
			if bytes.Contains(content, part) {
				return true
			}
		}
		return false
	})
}

func TestLargeRecordsAreEncrypted(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	failOn(t, os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600))
	for encrypted, flags := range map[bool][]string{false: nil, true: {"--encrypt-data", "--encryption-key=file://" + key}} {
		disk := vfs.NewMem()
		s := startServer(t, disk, flags...)
		archived, current := writeLarge(t, s)
		failOn(t, s.data.engine.Flush())
		failOn(t, s.shutDown(t))
		if archived.legible(t, disk) == encrypted || current.legible(t, disk) == encrypted {
			t.Errorf("encrypted: %t; legible: %t in the archive, %t as the current version", encrypted, archived.legible(t, disk), current.legible(t, disk))
		}
		s = startServer(t, disk, flags...)
		current.mustBeServed(t, s)
		if !archived.stored(t, s) {
			t.Error("the archive has lost its record")
		}
		failOn(t, s.shutDown(t))
	}
}

// TestLargeRecordsAreRebuiltFromDatastore starts a server without data from a snapshot in SQLite and the entries after it.
func TestLargeRecordsAreRebuiltFromDatastore(t *testing.T) {
	flag := "--datastore=sqlite:" + filepath.Join(t.TempDir(), "log.db")
	s := startServer(t, vfs.NewMem(), flag)
	for tick := time.Tick(10 * time.Millisecond); s.data.machine.Level() < command.LargeRecords; {
		<-tick
	}
	archived, current := writeLarge(t, s)
	_, err := s.backend.(*datastore).replica.Snapshot(t.Context())
	failOn(t, err)
	if !archived.stored(t, s) {
		t.Fatal("the archive has not taken over the record")
	}
	fromSnapshot := startServer(t, vfs.NewMem(), flag)
	current.mustBeServed(t, fromSnapshot)
	if archived.stored(t, fromSnapshot) {
		t.Error("the snapshot has a record that nothing refers to")
	}
	_, newest := writeLarge(t, s)
	failOn(t, errors.Join(fromSnapshot.shutDown(t), s.shutDown(t)))
	s = startServer(t, vfs.NewMem(), flag)
	newest.mustBeServed(t, s)
	failOn(t, s.shutDown(t))
}
