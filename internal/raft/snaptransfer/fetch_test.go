package snaptransfer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/testing/faultfs"
)

func TestFetchedSnapshotEqualsSource(t *testing.T) {
	s := newSource(t, 1000)
	s.frameBytes = defaultFrameBytes
	d := newTarget()
	d.o.MinIndex = s.Applied().Index
	p, err := d.fetch(t, listen(t, s.Server))
	if err != nil {
		t.Fatal(err)
	}
	if done, total := d.o.Progress.Done.Load(), d.o.Progress.Total.Load(); done < 100_000 || total < done || total > 2*done {
		t.Errorf("%d bytes of about %d", done, total)
	}
	d.mustEqualSource(t, s.machine, p)
	if n := s.snapshotCount(); n != 0 {
		t.Errorf("%d snapshots are kept after the transfer", n)
	}
}

// snapshotCount returns how many snapshots the server keeps.
func (s *Server) snapshotCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.snapshots)
}

// TestFetchResumesAfterBrokenConnections breaks every connection, alternately within its first frame and somewhat
// later.
func TestFetchResumesAfterBrokenConnections(t *testing.T) {
	s := newSource(t, 300)
	rng := rand.New(rand.NewPCG(1, 1))
	d := newTarget()
	const most = 200 // more than there are frames; later responses are complete
	b := &faultyHandler{Handler: s.Server, cutAfter: func(n int) int {
		if n > most {
			return -1
		}
		if n%2 == 0 {
			return rng.IntN(frameHeaderBytes + 600) // within the first frame
		}
		return 2100 + rng.IntN(20) // somewhere behind the first frame
	}}
	p, err := d.fetch(t, listen(t, b))
	if err != nil {
		t.Fatal(err)
	}
	if b.count() < 20 || b.count() > most {
		t.Errorf("%d connections", b.count())
	}
	d.mustEqualSource(t, s.machine, p)
}

// TestFetchDetectsDamagedFrames flips a bit in each response, each time at another offset.
func TestFetchDetectsDamagedFrames(t *testing.T) {
	s := newSource(t, 300)
	d := newTarget()
	var damaged atomic.Int64
	b := &faultyHandler{Handler: s.Server, corrupt: func(answer, offset int, p []byte) {
		// Every second response begins with an intact frame, so that there is progress.
		if at := answer * 7 % 900; answer%2 == 0 && offset == 0 && at < len(p) {
			p[at] ^= 1 << (answer % 8)
			damaged.Add(1)
		}
		if answer%2 == 1 && offset > 0 {
			p[0] ^= 1
			damaged.Add(1)
		}
	}}
	p, err := d.fetch(t, listen(t, b))
	if err != nil {
		t.Fatal(err)
	}
	if damaged.Load() < 20 {
		t.Errorf("only %d frames were damaged", damaged.Load())
	}
	d.mustEqualSource(t, s.machine, p)
}

func TestFetchTriesNextSourceWithoutProgress(t *testing.T) {
	s, other := newSource(t, 300), newSource(t, 400)
	d := newTarget()
	always := &faultyHandler{Handler: s.Server, corrupt: func(n, offset int, p []byte) {
		if n > 0 || offset > 5000 {
			p[len(p)-1] ^= 1
		}
	}}
	p, err := d.fetch(t, listen(t, always), listen(t, other.Server))
	if err != nil {
		t.Fatal(err)
	}
	if n := always.count(); n != maxAttempts {
		t.Errorf("%d connections to a source that is no use, want %d", n, maxAttempts)
	}
	d.mustEqualSource(t, other.machine, p)

	p, err = d.fetch(t, listen(t, always))
	if !errors.Is(err, errRetryable) {
		t.Fatalf("%+v, %v", p, err)
	}
	if ok, err := storage.RecoverSnapshot(d.fs, testDir); ok || err != nil {
		t.Fatalf("a snapshot that did not arrive waits: %v", err)
	}
}

// TestFetchTriesNextSourceWithoutResponse uses a source that accepts connections but does not respond.
func TestFetchTriesNextSourceWithoutResponse(t *testing.T) {
	s := newSource(t, 300)
	var asked atomic.Int64
	mute := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		<-r.Context().Done()
	})
	d := newTarget()
	d.o.responseTimeout = time.Second
	p, err := d.fetch(t, listen(t, mute), listen(t, s.Server))
	if err != nil || asked.Load() != 1 {
		t.Fatalf("asked %d times: %v", asked.Load(), err)
	}
	d.mustEqualSource(t, s.machine, p)
}

// TestFetchTriesNextSourceAfterSourceDies stops the first source during the transfer.
func TestFetchTriesNextSourceAfterSourceDies(t *testing.T) {
	first, second := newSource(t, 300), newSource(t, 500)
	d := newTarget()
	dies := &faultyHandler{Handler: first.Server, cutAfter: func(n int) int {
		if n == 0 {
			return 9000
		}
		return 0
	}}
	p, err := d.fetch(t, listen(t, dies), listen(t, second.Server))
	if err != nil {
		t.Fatal(err)
	}
	d.mustEqualSource(t, second.machine, p)
}

// TestFetchRestartsWhenSnapshotIsGone makes the server remove the snapshot between two connections.
func TestFetchRestartsWhenSnapshotIsGone(t *testing.T) {
	s := newSource(t, 300)
	d := newTarget()
	b := &faultyHandler{Handler: s.Server, cutAfter: func(n int) int {
		switch n {
		case 0:
			return 9000
		default:
			return -1
		}
	}}
	var gone atomic.Int64
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b.count() == 1 && r.Method == http.MethodGet {
			// The state of the source has changed meanwhile, so the new snapshot is newer.
			s.put(t, 300, 310, 100)
			if _, err := s.expire(time.Now().Add(2*maxSnapshotIdle), maxSnapshotIdle); err != nil {
				t.Error(err)
			}
			gone.Add(1)
		}
		b.ServeHTTP(w, r)
	})
	p, err := d.fetch(t, listen(t, h))
	if err != nil {
		t.Fatal(err)
	}
	if gone.Load() != 1 || b.count() != 3 {
		t.Errorf("%d snapshots were abandoned, %d connections", gone.Load(), b.count())
	}
	d.mustEqualSource(t, s.machine, p)
}

// TestFetchRequiresMinIndex uses one source that is behind the required index and one that is not.
func TestFetchRequiresMinIndex(t *testing.T) {
	old, current := newSource(t, 100), newSource(t, 2000)
	d := newTarget()
	d.o.MinIndex = current.Applied().Index
	if d.o.MinIndex <= old.Applied().Index {
		t.Fatal("the old source is not behind")
	}
	var asked atomic.Int64
	behind := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		old.ServeHTTP(w, r)
	})
	p, err := d.fetch(t, listen(t, behind), listen(t, current.Server))
	if err != nil || asked.Load() != maxAttempts {
		t.Fatalf("asked %d times: %v", asked.Load(), err)
	}
	d.mustEqualSource(t, current.machine, p)
}

// TestFetchRefusesWrongAppliedIndex announces an applied index that differs from that of the snapshot.
func TestFetchRefusesWrongAppliedIndex(t *testing.T) {
	s := newSource(t, 100)
	s.frameBytes = defaultFrameBytes
	d := newTarget()
	lies := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.ServeHTTP(&wrongIndexWriter{w}, r)
	})
	if _, err := d.fetch(t, listen(t, lies)); !errors.Is(err, errInvalidSnapshot) || !strings.Contains(err.Error(), "999 of term 1 was announced") {
		t.Errorf("a snapshot that is not what was offered: %v", err)
	}
	d.mustBeEmptyDir(t)
}

// wrongIndexWriter announces a wrong applied index.
type wrongIndexWriter struct{ http.ResponseWriter }

func (l *wrongIndexWriter) WriteHeader(status int) {
	l.Header().Set(headerIndex, "999")
	l.ResponseWriter.WriteHeader(status)
}

// Unwrap allows a ResponseController to set deadlines.
func (l *wrongIndexWriter) Unwrap() http.ResponseWriter { return l.ResponseWriter }

func TestFetchRefusesOtherClusters(t *testing.T) {
	s := newSource(t, 100)
	d := newTarget()
	d.o.Cluster = 5
	if _, err := d.fetch(t, listen(t, s.Server)); !errors.Is(err, errOtherCluster) || !strings.Contains(err.Error(), "cluster ID mismatch") {
		t.Errorf("a snapshot for another cluster: %v", err)
	}
	d.mustBeEmptyDir(t)
	lies := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set(headerCluster, s.cluster)
		s.ServeHTTP(w, r)
	})
	if _, err := d.fetch(t, listen(t, lies)); !errors.Is(err, errOtherCluster) {
		t.Errorf("a snapshot of another cluster: %v", err)
	}
	d.mustBeEmptyDir(t)
}

func TestFailedFetchLeavesNoFiles(t *testing.T) {
	s := newSource(t, 300)
	d := newTarget()
	if _, err := d.fetch(t); err == nil {
		t.Error("nobody was asked and a snapshot came")
	}
	if _, err := d.fetch(t, "http://127.0.0.1:1", "::"); err == nil {
		t.Error("nobody answered and a snapshot came")
	}
	d.mustBeEmptyDir(t)
	// An earlier snapshot is kept until a newer one is complete.
	p, err := d.fetch(t, listen(t, s.Server))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.fetch(t, listen(t, &faultyHandler{Handler: s.Server, cutAfter: func(int) int { return 3000 }, corrupt: func(n, offset int, b []byte) {
		if n > 4 {
			b[0] ^= 1
		}
	}})); err == nil {
		t.Error("a snapshot came over connections that all break")
	}
	names, err := d.fs.List("data")
	if err != nil || !slices.Equal(names, []string{"state.ready"}) {
		t.Fatalf("left: %q, %v", names, err)
	}
	d.mustEqualSource(t, s.machine, p)
}

// TestFetchedSnapshotIsConsistent writes keys during the transfer. The snapshot must be the state at its applied index.
func TestFetchedSnapshotIsConsistent(t *testing.T) {
	s := newSource(t, 300)
	d := newTarget()
	at := s.Applied()
	want, _, err := s.KV().HashKV(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	b := &faultyHandler{Handler: s.Server, corrupt: func(int, int, []byte) {
		s.put(t, n*3, n*3+10, 50)
		n++
	}}
	p, err := d.fetch(t, listen(t, b))
	if err != nil || p != at || n < 10 {
		t.Fatalf("%+v, want %+v, %d times something else was put: %v", p, at, n, err)
	}
	if _, err := storage.InstallSnapshot(d.fs, testDir); err != nil {
		t.Fatal(err)
	}
	c := openMachine(t, d.fs, testDir)
	if got, _, err := c.KV().HashKV(t.Context(), 0); err != nil || got != want || c.Applied() != at {
		t.Errorf("the hash is %+v, it was %+v; %v", got, want, err)
	}
	if err := c.engine.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestFetchWithDiskFaults checks that the next start finds a complete snapshot or none, and that a fetch after a fault
// succeeds.
func TestFetchWithDiskFaults(t *testing.T) {
	t.Run("rows", func(t *testing.T) { fetchWithDiskFaults(t, false) })
	t.Run("files", func(t *testing.T) { fetchWithDiskFaults(t, true) })
}

func fetchWithDiskFaults(t *testing.T, files bool) {
	t.Helper()
	s := newSource(t, 60)
	s.o.Engine = s.engine
	s.frameBytes = defaultFrameBytes
	url := listen(t, s.Server)
	want, _, err := s.KV().HashKV(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	fetch := func(disk vfs.FS) error {
		o := newTarget().o
		o.FS, o.Files = disk, files
		_, err := Fetch(t.Context(), new(http.Client), []string{url}, o)
		return err
	}
	disk := vfs.NewCrashableMem()
	if err := disk.MkdirAll(disk.PathDir(testDir), 0o700); err != nil {
		t.Fatal(err)
	}
	faultfs.Enumerate(t, faultfs.Work{
		Disk: disk,
		Run:  fetch,
		Check: func(disk *vfs.MemFS, err error) error {
			installed, ierr := storage.InstallSnapshot(disk, testDir)
			if ierr == nil && !installed && err != nil {
				if ierr = fetch(disk); ierr == nil {
					installed, ierr = storage.InstallSnapshot(disk, testDir)
				}
			}
			if ierr != nil || !installed {
				return fmt.Errorf("a snapshot is installed: %t, %w", installed, ierr)
			}
			return checkState(t.Context(), disk, want, s.Applied())
		},
		InOrder: true,
	})
}

// checkState compares the installed state with the hash and the position of its source.
func checkState(ctx context.Context, disk vfs.FS, want mvcc.Hash, at state.Position) (err error) {
	e, err := storage.Open(storage.Options{FS: disk, Dir: testDir})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		return err
	}
	got, _, err := m.KV().HashKV(ctx, 0)
	if err != nil {
		return err
	}
	if got != want || m.Applied() != at || m.LogID() != testLog {
		return fmt.Errorf("the hash is %+v at %+v, and that of the source %+v at %+v", got, m.Applied(), want, at)
	}
	return nil
}
