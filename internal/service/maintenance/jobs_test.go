package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

func openMachine(t *testing.T, peers ...membership.Member) (*storage.Engine, *state.Machine) {
	t.Helper()
	e, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	f := state.InitialState{Origin: state.Position{Index: 1, Term: 1}, Cluster: 1, Local: 1, Members: append(peers, membership.Member{ID: 1})}
	if err := state.Create(e, f); err != nil {
		t.Fatal(err)
	}
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return e, m
}

// apply applies one command as the next log entry.
func apply(t *testing.T, m *state.Machine, op any) {
	t.Helper()
	m.Begin()
	result, err := m.Apply(op)
	if err == nil {
		err = result.Err
	}
	if err == nil {
		err = m.Commit(state.Position{Index: m.Applied().Index + 1, Term: 1})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// startJob starts a background job and returns a function that stops it.
func startJob(t *testing.T, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run returns %v", err)
		}
	}
}

func TestCompactedVersionsAreRemovedInBackground(t *testing.T) {
	e, m := openMachine(t)
	for range 2*gcStepKeys + 10 {
		apply(t, m, &pb.PutRequest{Key: []byte("k"), Value: []byte("v")})
	}
	set := metrics.New()
	stop := startJob(t, NewRevisionGC(m.KV(), nil, set.MVCC, slog.New(slog.DiscardHandler)).Run)
	last := m.KV().Stats().Rev
	apply(t, m, &pb.CompactionRequest{Revision: int64(last)})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := m.KV().WaitGC(ctx, last); err != nil {
		t.Fatal(err)
	}
	stop()
	if got, want := set.MVCC.CompactedKeys.Value(), uint64(2*gcStepKeys+9); got != want {
		t.Errorf("%d versions were removed, want %d", got, want)
	}
	view := m.KV().View()
	if it, ok := view.Get([]byte("k")); !ok || it.Mod != last {
		t.Errorf("the key is %v", it)
	}
	view.Close()
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}

// fakeLog is a log that only records how far it was truncated.
type fakeLog struct {
	compacted atomic.Uint64
	size      atomic.Int64
}

func (l *fakeLog) Compact(to uint64) error { l.compacted.Store(to); return nil }
func (l *fakeLog) Size() int64             { return l.size.Load() }

// fakeFollowers is a follower that needs all entries after this index.
type fakeFollowers uint64

func (n fakeFollowers) CompactableIndex() uint64 { return uint64(n) }

func TestLogIsCompactedOnlyUpToDurableIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, m := openMachine(t)
		log := new(fakeLog)
		o := LogCompactorOptions{Log: log, Engine: e, Machine: m, KeepAfter: fakeFollowers(9).CompactableIndex}
		stop := startJob(t, NewLogCompactor(o).Run)
		for i := range 10 {
			apply(t, m, &pb.PutRequest{Key: fmt.Appendf(nil, "%d", i)})
		}
		time.Sleep(5 * logCheckInterval)
		if got := log.compacted.Load(); got != 1 {
			t.Fatalf("truncated up to %d: only the initial state is durable", got)
		}
		// When the log has grown too long, the state is flushed.
		log.size.Store(MaxLogBytes + 1)
		time.Sleep(5 * logCheckInterval)
		if got := log.compacted.Load(); got != 9 {
			t.Fatalf("truncated up to %d, want 9: everything was flushed, and the rest is needed", got)
		}
		stop()
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	})
}
