package maintenance

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// The free space of a volume of 8 GiB at each level (bytes).
const (
	ampleBytes = 4 << 30
	shortBytes = 512 << 20
	fullBytes  = 1 << 20
)

// newDisk returns the guard of a volume, and a function that sets its free space.
func newDisk() (disk *diskspace.Guard, setFree func(bytes uint64)) {
	mem := vfs.NewMem()
	disk = diskspace.New(diskspace.Options{FS: mem, StateDir: "state", Logger: slog.New(slog.DiscardHandler)})
	return disk, func(bytes uint64) {
		mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: bytes, TotalBytes: 8 << 30})
		disk.Measure()
	}
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestFullDiskRaisesAlarmOnlyIfQuorumNeedsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		defer w.close()
		disk, setFree := newDisk()
		var quorum atomic.Bool
		q := NewQuota(QuotaOptions{
			Bytes: -1, AutoClear: true, Machine: w.machine, Proposer: w, Logger: slog.New(slog.DiscardHandler),
			Disk: disk, QuorumHasSpace: func(context.Context) bool { return quorum.Load() },
		})
		defer startJob(t, q.Run)()
		for _, step := range []struct {
			free                   uint64
			quorum, refused, alarm bool
			aside                  bool
		}{
			{free: shortBytes},
			{free: fullBytes, quorum: true, aside: true},
			{free: fullBytes, refused: true, alarm: true},
			{free: 100 << 20, quorum: true},
			{free: fullBytes, refused: true, alarm: true},
			{free: shortBytes},
		} {
			setFree(step.free)
			quorum.Store(step.quorum)
			pass(clearInterval)
			refused, alarm := errors.Is(q.Admit(1), state.ErrNoSpace), w.machine.Raised(pb.AlarmType_NOSPACE)
			if refused != step.refused || alarm != step.alarm || q.OutOfSpace() != step.aside || q.Admit(0) != nil {
				t.Errorf("%+v: refused %v, alarm %v, out of space %v", step, refused, alarm, q.OutOfSpace())
			}
		}
	})
}

// TestLateDiskAlarmIsCleared lets the command that raises the alarm time out, and take effect when there is space again.
func TestLateDiskAlarmIsCleared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		defer w.close()
		disk, setFree := newDisk()
		q := NewQuota(QuotaOptions{
			Bytes: -1, AutoClear: true, Machine: w.machine, Proposer: w, Logger: slog.New(slog.DiscardHandler),
			Disk: disk, QuorumHasSpace: func(context.Context) bool { return false },
		})
		defer startJob(t, q.Run)()
		w.setProposeErr(errors.New("timeout"))
		setFree(fullBytes)
		pass(clearInterval)
		setFree(ampleBytes)
		pass(clearInterval)
		w.setProposeErr(nil)
		w.apply(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: pb.AlarmType_NOSPACE})
		pass(clearInterval)
		if w.machine.Raised(pb.AlarmType_NOSPACE) {
			t.Error("the alarm stays although the disk has space")
		}
	})
}

func TestLogIsTruncatedEarlyOnShortDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, m := openMachine(t, membership.Member{ID: 2})
		for range 20 {
			apply(t, m, &pb.PutRequest{Key: []byte("k")})
		}
		disk, setFree := newDisk()
		log := new(fakeLog)
		log.size.Store(shortLogBytes + 1)
		var synced atomic.Bool
		stop := startJob(t, NewLogCompactor(LogCompactorOptions{
			Log: log, Engine: e, Machine: m, KeepAfter: fakeFollowers(21).CompactableIndex,
			Disk: disk, SyncLog: func() { synced.Store(true) },
		}).Run)
		for _, step := range []struct{ free, want uint64 }{{ampleBytes, 1}, {shortBytes, 21}} {
			setFree(step.free)
			pass(3 * logCheckInterval)
			if got := log.compacted.Load(); got != step.want || synced.Load() != (step.want > 1) {
				t.Errorf("%+v: truncated up to %d, synced: %v", step, got, synced.Load())
			}
		}
		stop()
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}

// historyBytes is the size of the versions that newHistory makes unreachable.
const historyBytes = 6 << 20

// newHistory returns a member that has compacted historyBytes of versions and not removed them yet.
// With storage.LargeRecords as their table they are stored apart from their keys.
func newHistory(t *testing.T, keep time.Duration, table storage.Table) *fixture {
	t.Helper()
	w := newFixture(t)
	var err error
	policy := archive.Policy{Retentions: []archive.Retention{{Keep: keep.Milliseconds()}}, MaxBytes: math.MaxInt64}
	o := mvcc.Options{Archive: policy}
	if table != storage.LargeRecords {
		o.LargeRecordBytes = math.MaxInt
	}
	if w.machine, err = state.Open(w.engine, o); err != nil {
		t.Fatal(err)
	}
	applyAt := func(op any) {
		w.machine.Begin()
		w.machine.SetTime(time.Now().UnixMilli())
		_, err := w.machine.Apply(op)
		if err = errors.Join(err, w.machine.Commit(state.Position{Index: w.machine.Applied().Index + 1, Term: 1})); err != nil {
			t.Fatal(err)
		}
	}
	for range historyBytes >> 16 {
		value := make([]byte, 1<<16)
		rand.Read(value)
		applyAt(&pb.PutRequest{Key: []byte("k"), Value: value})
	}
	applyAt(&pb.PutRequest{Key: []byte("k")})
	applyAt(&pb.CompactionRequest{Revision: int64(w.machine.KV().Stats().Rev)})
	if err := w.engine.Flush(); err != nil {
		t.Fatal(err)
	}
	return w
}

// startReclaimer runs a Reclaimer with its RevisionGC.
func (w *fixture) startReclaimer(disk *diskspace.Guard) (r *Reclaimer, stop func()) {
	gc := w.newRevisionGC()
	r = NewReclaimer(ReclaimerOptions{Disk: disk, Engine: w.engine, Store: w.machine.KV(), GC: gc})
	stops := []func(){startJob(w.t, gc.Run), startJob(w.t, r.Run), startJob(w.t, r.RunLimit)}
	return r, func() {
		for _, stop := range stops {
			stop()
		}
		w.close()
	}
}

// wantFiles checks whether the files of a table still have the versions of newHistory.
func (w *fixture) wantFiles(table storage.Table, present bool) {
	w.t.Helper()
	n, err := w.engine.FileBytes(table)
	if err != nil || present && n < historyBytes || !present && n > minGarbageBytes {
		w.t.Errorf("table %c has %d bytes in files: %v", table, n, err)
	}
}

func TestDroppedHistoryFreesItsFiles(t *testing.T) {
	testDroppedHistory(t, storage.ArchivedRecords)
	testDroppedHistory(t, storage.LargeRecords)
}

func testDroppedHistory(t *testing.T, table storage.Table) {
	t.Helper()
	for _, c := range []struct {
		free uint64
		wait time.Duration
	}{{ampleBytes, 5 * time.Minute}, {shortBytes, 2 * spaceInterval}, {fullBytes, 2 * spaceInterval}} {
		t.Run(fmt.Sprint(c.free), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newHistory(t, 4*time.Minute, table)
				disk, setFree := newDisk()
				setFree(ampleBytes)
				_, stop := w.startReclaimer(disk)
				defer stop()
				pass(spaceInterval)
				if err := w.engine.Flush(); err != nil {
					t.Fatal(err)
				}
				w.wantFiles(table, true)
				setFree(c.free)
				pass(c.wait)
				w.wantFiles(table, false)
			})
		})
	}
}

func TestDefragmentWaitsUntilSpaceIsFreed(t *testing.T) {
	testDefragment(t, storage.Records)
	testDefragment(t, storage.LargeRecords)
}

func testDefragment(t *testing.T, table storage.Table) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newHistory(t, 0, table)
		w.wantFiles(table, true)
		disk, _ := newDisk()
		r, stop := w.startReclaimer(disk)
		defer stop()
		if err := r.Defragment(t.Context()); err != nil {
			t.Fatal(err)
		}
		if size := w.machine.KV().Bytes(); size > kilobyte {
			t.Errorf("the database has %d bytes", size)
		}
		w.wantFiles(table, false)
	})
}
