package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/blob"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

const (
	testCluster = 0xc1
	testTimeout = time.Hour
	// testStart is the time of the first entry (milliseconds since 1970).
	testStart = 1_800_000_000_000
)

var discard = slog.New(slog.DiscardHandler)

// memoryStore is a blob.Store in memory, whose requests may fail.
type memoryStore struct {
	mu      sync.Mutex
	objects map[string][]byte
	calls   int
	listed  int                 // objects in all lists
	fail    func(call int) bool // nil lets all succeed
	hang    chan struct{}       // creates nothing until it is closed; nil for no delay
}

var errStore = errors.New("the store fails")

func newMemoryStore() *memoryStore { return &memoryStore{objects: map[string][]byte{}} }

func (m *memoryStore) String() string { return "memory" }

func (m *memoryStore) call() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls++
	if m.fail != nil && m.fail(m.calls) {
		return errStore
	}
	return nil
}

func (m *memoryStore) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if m.hang != nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.hang:
		}
	}
	var b bytes.Buffer
	if err := errors.Join(m.call(), write(&b)); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.objects[name]; ok {
		return blob.ErrExists
	}
	m.objects[name] = b.Bytes()
	return nil
}

func (m *memoryStore) Open(_ context.Context, name string) (io.ReadCloser, error) {
	if err := m.call(); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	b, ok := m.objects[name]
	if !ok {
		return nil, blob.ErrNotFound
	}
	return io.NopCloser(bytes.NewReader(b)), nil
}

func (m *memoryStore) List(_ context.Context, prefix, after string) (list []blob.Object, err error) {
	if err := m.call(); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, b := range m.objects {
		if strings.HasPrefix(name, prefix) && name > after {
			list = append(list, blob.Object{Name: name, Size: int64(len(b))})
		}
	}
	m.listed += len(list)
	slices.SortFunc(list, func(a, b blob.Object) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

func (m *memoryStore) Remove(_ context.Context, name string) error {
	if err := m.call(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, name)
	return nil
}

// testMember is the data of a member, without the goroutines that would run it.
type testMember struct {
	*state.Machine
	log *raftlog.Log
	rng *rand.Rand
	at  int64 // time of the last entry
	// term is that of new entries.
	term uint64
}

func newTestMember(t testing.TB, seed uint64) *testMember {
	t.Helper()
	m := newTestMemberAt(t, testStart+int64(seed)+1000)
	m.rng = rand.New(rand.NewPCG(seed, 0))
	return m
}

// newTestMemberAt returns a member of a cluster that was founded at a time (milliseconds since 1970).
func newTestMemberAt(t testing.TB, founded int64) *testMember {
	t.Helper()
	disk := vfs.NewMem()
	e, err := storage.Open(storage.Options{FS: disk, Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	members := []membership.Member{{ID: 1, Name: "m1", PeerURLs: []string{"http://m1:2380"}}}
	origin := state.Position{Index: 1, Term: 1}
	if err := state.Create(e, state.InitialState{Origin: origin, LogID: 7, Cluster: testCluster, Local: 1, Members: members}); err != nil {
		t.Fatal(err)
	}
	m := openMachine(t, e)
	l, err := raftlog.Create(raftlog.Options{FS: disk, Dir: "log", Logger: discard}, raftlog.Origin{ID: 7, Index: origin.Index, Term: origin.Term})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(l.Close(), e.Close()); err != nil {
			t.Error(err)
		}
	})
	member := &testMember{Machine: m, log: l, at: founded - 1000, term: 1}
	member.commit(t) // as a leader does when it begins
	return member
}

func openMachine(t testing.TB, e *storage.Engine) *state.Machine {
	t.Helper()
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// commit appends an entry with some operations to the log and applies it. A second passes between two entries.
func (m *testMember) commit(t testing.TB, ops ...command.Op) {
	t.Helper()
	m.commitAt(t, time.UnixMilli(m.at+1000), ops...)
}

// commitAt is commit for an entry with a given time.
func (m *testMember) commitAt(t testing.TB, at time.Time, ops ...command.Op) {
	t.Helper()
	m.at = at.UnixMilli()
	data := command.AppendHeader(nil, m.at)
	for i, op := range ops {
		var err error
		if data, err = command.AppendEncoded(data, command.Command{ID: uint64(i + 1), Op: op}); err != nil {
			t.Fatal(err)
		}
	}
	e := &raftpb.Entry{Index: new(m.Applied().Index + 1), Term: new(m.term), Type: raftpb.EntryNormal.Enum(), Data: data}
	if _, err := m.log.Append(raftlog.Batch{Entries: []*raftpb.Entry{e}, Sync: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := replication.Apply(m.Machine, []*raftpb.Entry{e}, nil); err != nil {
		t.Fatal(err)
	}
}

// randomOp returns an operation on a few keys.
func (m *testMember) randomOp() command.Op {
	key := []byte{'a' + byte(m.rng.IntN(9))}
	switch n := m.rng.IntN(20); {
	case n < 3:
		return &pb.DeleteRangeRequest{Key: key, RangeEnd: []byte{key[0] + 2}}
	case n == 3:
		return &pb.CompactionRequest{Revision: int64(m.KV().Stats().Rev) - int64(m.rng.IntN(5))}
	case n == 4:
		return &pb.LeaseGrantRequest{ID: int64(m.rng.IntN(3) + 1), TTL: 60}
	case n == 5:
		return &command.LeaseRevoke{IDs: []int64{int64(m.rng.IntN(3) + 1)}}
	case n == 7:
		return &pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "large %3000d", m.rng.Uint32())}
	case n == 6:
		return &pb.PutRequest{Key: key, Value: []byte("leased"), Lease: int64(m.rng.IntN(3) + 1)}
	}
	return &pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "value %d", m.rng.Uint32())}
}

// hash returns the hash of the keys at the current revision.
func hash(t testing.TB, m *state.Machine) mvcc.Hash {
	t.Helper()
	h, err := m.KV().HashAt(t.Context(), m.KV().Stats().Rev)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// noQuorum is a Cluster that confirms nothing, so that the backup has no heartbeats.
type noQuorum struct{}

func (noQuorum) LinearizableReadNotify(context.Context) error { return context.DeadlineExceeded }

func (noQuorum) Propose(context.Context, command.Op) (state.Result, error) {
	return state.Result{}, context.DeadlineExceeded
}

// archiver returns an Archiver for the member.
func (m *testMember) archiver(store blob.Store, turn int) *Archiver {
	return NewArchiver(ArchiverOptions{
		Store: store, Log: m.log, Machine: m.Machine, Cluster: noQuorum{}, Turn: func() int { return turn }, Logger: discard,
	})
}

// start runs an Archiver until stop is called.
func start(t testing.TB, a *Archiver) (stop func()) {
	t.Helper()
	return run(t, a.Run)
}

// run calls f in a goroutine until stop is called.
func run(t testing.TB, f func(context.Context) error) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// restored restores a target and opens the result.
func restored(t testing.TB, c *Catalog, store blob.Store, target Target, bump int64) (*state.Machine, Reached) {
	t.Helper()
	disk := vfs.NewMem()
	r, err := c.Restore(t.Context(), store, target, restoreOptions(disk, bump))
	if err != nil {
		t.Fatalf("restore %v: %v", target, err)
	}
	e, err := storage.Open(storage.Options{FS: disk, Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	return openMachine(t, e), r
}

func restoreOptions(disk vfs.FS, bump int64) RestoreOptions {
	return RestoreOptions{
		FS: disk, StateDir: "state", LogDir: "log", BumpRevision: bump, Progress: noProgress{}, Logger: discard,
		Founder: state.InitialState{LogID: 9, Cluster: 0xc2, Local: 22, Members: []membership.Member{{ID: 21, Name: "a"}, {ID: 22, Name: "b"}}},
	}
}
