package snaptransfer

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

const volumeBytes = 100 << 30

// machineWithHistory returns a state of 1 MB with 3 MB of history. Both have small and large records, and live large
// records lie before, between and after archived ones.
func machineWithHistory(t *testing.T) *machine {
	t.Helper()
	m := openMachine(t, vfs.NewMem(), "source")
	keep := archive.Policy{Retentions: []archive.Retention{{Keep: 1 << 40}}, MaxBytes: 1 << 30}
	var err error
	if m.Machine, err = state.Open(m.engine, mvcc.Options{Archive: keep}); err != nil {
		t.Fatal(err)
	}
	m.apply(t, &command.ClusterLevel{Level: command.LargeRecords})
	for round := range 4 {
		m.put(t, 1000+round, 1001+round, 6000)
		m.put(t, 0, 100, 100)
		m.put(t, 100, 200, 10_000)
	}
	rev := m.KV().Stats().Rev
	m.apply(t, &pb.CompactionRequest{Revision: int64(rev)})
	for done := false; !done; {
		if _, done, err = m.KV().GC(t.Context(), 1000); err != nil {
			t.Fatal(err)
		}
	}
	if kept := m.KV().Stats().ArchiveBytes; kept < 3e6 {
		t.Fatalf("the history has %d bytes", kept)
	}
	return m
}

func TestHistoryIsLeftOutOnShortDisk(t *testing.T) {
	m := machineWithHistory(t)
	s := NewServer(m.Machine, Options{Cluster: testCluster, Engine: m.engine})
	s.frameBytes = 20_000
	for name, c := range map[string]struct {
		free    uint64
		history bool
	}{
		"ample":                     {2 << 30, true},
		"short with the history":    {storage.DiskReserve + 2e6, false},
		"short":                     {500 << 20, false},
		"room for the state, alone": {spareBytes + 2e6, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := newTarget()
			d.o.Files = true
			d.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: c.free, TotalBytes: volumeBytes})
			p, err := d.fetch(t, listen(t, &faultyHandler{Handler: s, cutAfter: func(int) int { return 200_000 }}))
			if err != nil {
				t.Fatal(err)
			}
			d.mustEqualSource(t, m, p)
			kept, received := openMachine(t, d.fs, testDir).KV().Stats().ArchiveBytes, d.o.Progress.Done.Load()
			if (kept > 0) != c.history || (received > 2e6) != c.history {
				t.Errorf("%d bytes were received, with a history of %d", received, kept)
			}
		})
	}
}

func TestFetchSaysHowMuchSpaceIsMissing(t *testing.T) {
	s, d := newSource(t, 100), newTarget()
	d.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: spareBytes, TotalBytes: volumeBytes})
	_, err := d.fetch(t, listen(t, s.Server))
	noRoom, ok := errors.AsType[*NoRoomError](err)
	if !ok {
		t.Fatalf("a snapshot without room: %v", err)
	}
	if got := s.starts.take(); got != "2:false" {
		t.Errorf("the source has counted the failed transfer as %q", got)
	}
	d.mustBeEmptyDir(t)
	enough := spareBytes + uint64(noRoom.Missing(d.fs, testDir))
	d.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: enough, TotalBytes: volumeBytes})
	if _, err := d.fetch(t, listen(t, s.Server)); err != nil {
		t.Errorf("with the missing space: %v", err)
	}
}

func TestFetchStopsBeforeItFillsTheDisk(t *testing.T) {
	s, d := newSource(t, 20_000), newTarget()
	d.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 500 << 20, TotalBytes: volumeBytes})
	fill := func(_, _ int, _ []byte) {
		if d.o.Progress.Done.Load() > 0 {
			d.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: spareBytes - 1, TotalBytes: volumeBytes})
		}
	}
	// The cut makes the source wait until the first frames have arrived.
	source := &faultyHandler{Handler: s.Server, corrupt: fill, cutAfter: func(int) int { return 100_000 }}
	_, err := d.fetch(t, listen(t, source))
	if noRoom, ok := errors.AsType[*NoRoomError](err); !ok || noRoom.Need < spareBytes+2e6 {
		t.Errorf("got %v", err)
	}
	d.mustBeEmptyDir(t)
}
