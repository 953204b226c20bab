package snaptransfer

import (
	"bytes"
	"encoding/base64"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage"
)

// fileTransfer returns a source that sends files and a target that accepts them.
func fileTransfer(t *testing.T) (*source, *target) {
	t.Helper()
	s, d := newSource(t, 500), newTarget()
	s.o.Engine, d.o.Files = s.engine, true
	return s, d
}

func TestFilesAreNegotiated(t *testing.T) {
	for _, c := range []struct {
		sends, accepts bool
		version        string
	}{{true, true, "2"}, {true, false, "1"}, {false, true, "1"}} {
		s, d := fileTransfer(t)
		if d.o.Files = c.accepts; !c.sends {
			s.o.Engine = nil
		}
		if err := s.SetPurged(3); err != nil {
			t.Fatal(err)
		}
		versions := make(chan string, 1)
		p, err := d.fetch(t, listen(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if s.ServeHTTP(w, r); r.Method == http.MethodGet {
				versions <- w.Header().Get(headerStream)
			}
		})))
		if err != nil {
			t.Fatal(err)
		}
		d.mustEqualSource(t, s.machine, p)
		if got := <-versions; got != c.version {
			t.Errorf("%+v: version %s was sent", c, got)
		}
		if purged, err := openMachine(t, d.fs, testDir).Purged(); err != nil || purged != 0 {
			t.Errorf("%+v: the receiver claims purge %d of the source: %v", c, purged, err)
		}
		if left, err := s.engine.Checkpoints(); err != nil || len(left) > 0 {
			t.Errorf("%+v: the checkpoints %q are left: %v", c, left, err)
		}
	}
}

func TestFilesResume(t *testing.T) {
	s, d := fileTransfer(t)
	s.frameBytes = 300 // also cuts the small files into pieces
	h := &faultyHandler{Handler: s, cutAfter: func(int) int { return 900 }}
	p, err := d.fetch(t, listen(t, h))
	if err != nil {
		t.Fatal(err)
	}
	d.mustEqualSource(t, s.machine, p)
	if transfers := s.starts.take(); h.count() < 20 || transfers != "2:true" {
		t.Errorf("%d connections for the transfers %q, want many for one", h.count(), transfers)
	}
}

func TestDamagedFilesAreRefused(t *testing.T) {
	disk := vfs.NewMem()
	m := openMachine(t, disk, "source")
	m.put(t, 0, 3000, 100)
	if err := m.engine.Flush(); err != nil {
		t.Fatal(err)
	}
	names, err := disk.List("source")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if info, err := disk.Stat("source/" + name); err != nil || info.Size() < 100_000 {
			continue
		}
		f, err := disk.OpenReadWrite("source/"+name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte("damage"), 50_000); errors.Join(err, f.Close()) != nil {
			t.Fatal(err)
		}
	}
	d := newTarget()
	d.o.Files = true
	_, err = d.fetch(t, listen(t, NewServer(m.Machine, Options{Cluster: testCluster, Engine: m.engine})))
	if err == nil || !strings.Contains(err.Error(), "the files of the source are damaged") {
		t.Fatalf("got %v", err)
	}
	d.mustBeEmptyDir(t)
}

func TestDivergedSourceSendsNothing(t *testing.T) {
	s, d := fileTransfer(t)
	if err := s.SetDiverged(5); err != nil {
		t.Fatal(err)
	}
	if _, err := d.fetch(t, listen(t, s)); err == nil || !strings.Contains(err.Error(), "may differ") {
		t.Fatalf("got %v", err)
	}
}

func TestPiecesMustBeFilesOfAnEngineInOrder(t *testing.T) {
	const zero, one = "\x00\x00\x00\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x00\x00\x00\x01"
	for _, key := range []string{"", zero, "7/../../6.sst" + zero, "LOCK" + zero, "4.sst" + zero, "5.sst" + zero, "5.sst" + one, "6.sst" + one} {
		c, err := storage.NewFileCopy(vfs.NewMem(), "copy")
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Add([]byte("5.sst"+zero), []byte("ab")); err != nil {
			t.Fatal(err)
		}
		if err := c.Add([]byte(key), []byte("c")); err == nil {
			t.Errorf("the piece %q was accepted", key)
		}
	}
}

// withKey returns a file system that encrypts with a key that depends on n, or disk itself for 0.
func withKey(t *testing.T, disk vfs.FS, n byte) vfs.FS {
	t.Helper()
	if n == 0 {
		return disk
	}
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{n}, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := envelope.Parse("file://" + path)
	if err != nil {
		t.Fatal(err)
	}
	return envelope.NewFS(disk, keys, true)
}

func TestEachSideEncryptsFilesWithItsOwnKey(t *testing.T) {
	for _, keys := range [][2]byte{{1, 2}, {1, 0}, {0, 2}} {
		m := openMachine(t, withKey(t, vfs.NewMem(), keys[0]), "source")
		m.apply(t, &command.ClusterLevel{Level: command.LargeRecords})
		m.put(t, 0, 50, 100)
		m.put(t, 50, 52, 6000)
		s := NewServer(m.Machine, Options{Cluster: testCluster, Engine: m.engine})
		s.frameBytes = 64
		d := newTarget()
		d.o.FS, d.o.Files, d.o.retryPause = withKey(t, d.fs, keys[1]), true, time.Nanosecond
		if _, err := d.fetch(t, listen(t, &faultyHandler{Handler: s, cutAfter: func(int) int { return 300 }})); err != nil {
			t.Fatalf("keys %v: %v", keys, err)
		}
		ready := storage.SnapshotReadyDir(testDir)
		if _, err := state.ReadDir(storage.Options{FS: d.fs, Dir: ready}); envelope.IsNoKey(err) != (keys[1] != 0) {
			t.Errorf("keys %v: reading without a key: %v", keys, err)
		}
		received := openMachine(t, d.o.FS, ready)
		if _, apart, err := received.engine.Get(storage.AppendLargeKey(nil, int64(m.KV().Stats().Rev), 0), nil); err != nil || !apart {
			t.Errorf("keys %v: the last record is not stored as a large one: %v", keys, err)
		}
		got, _, err1 := received.KV().HashKV(t.Context(), 0)
		want, _, err2 := m.KV().HashKV(t.Context(), 0)
		if err := errors.Join(err1, err2); err != nil || got != want {
			t.Errorf("keys %v: the hash is %+v, of the source %+v: %v", keys, got, want, err)
		}
	}
}
