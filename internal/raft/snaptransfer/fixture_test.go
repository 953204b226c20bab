package snaptransfer

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// The IDs of the test cluster, of the member that sends snapshots, and of the member that fetches them.
const (
	testCluster = 0xc1
	testSource  = 1
	testTarget  = 2
	testLog     = 77
	testDir     = "data/state"
)

// machine is a state machine with its storage engine.
type machine struct {
	*state.Machine
	engine *storage.Engine
	index  uint64
}

func openMachine(t testing.TB, fs vfs.FS, dir string) *machine {
	t.Helper()
	e, err := storage.Open(storage.Options{FS: fs, Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	founded, err := state.Exists(e)
	if err == nil && !founded {
		err = state.Create(e, state.InitialState{Origin: state.Position{Index: 1, Term: 1}, LogID: 5, Cluster: testCluster, Local: testSource,
			Members: []membership.Member{{ID: testSource, PeerURLs: []string{"http://one:1"}}, {ID: testTarget, PeerURLs: []string{"http://two:1"}}}})
	}
	if err != nil {
		t.Fatal(err)
	}
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return &machine{m, e, m.Applied().Index}
}

// apply applies commands as one log entry.
func (m *machine) apply(t testing.TB, ops ...command.Op) {
	t.Helper()
	m.Begin()
	m.SetTime(1000) // changes without a time get no history
	for _, op := range ops {
		if r, err := m.Apply(op); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	m.index++
	if err := m.Commit(state.Position{Index: m.index, Term: 1 + m.index/50}); err != nil {
		t.Fatal(err)
	}
}

// put writes the keys with numbers from from to to-1, in batches, with values of size bytes.
func (m *machine) put(t testing.TB, from, to, size int) {
	t.Helper()
	rng := rand.New(rand.NewPCG(uint64(from), 9))
	var group []command.Op
	for i := from; i < to; i++ {
		value := make([]byte, size)
		for j := range value {
			value[j] = "0123456789abcdef"[rng.IntN(16)]
		}
		group = append(group, &pb.PutRequest{Key: fmt.Appendf(nil, "key/%08d", i), Value: value})
		if len(group) == 500 || i == to-1 {
			m.apply(t, group...)
			group = nil
		}
	}
}

// source is a state machine with some keys, and a Server that sends its snapshots in short frames.
type source struct {
	*machine
	*Server
	starts *startRecorder
}

func newSource(t testing.TB, keys int) *source {
	t.Helper()
	m := openMachine(t, vfs.NewMem(), "source")
	m.apply(t, &pb.LeaseGrantRequest{ID: 7, TTL: 100})
	m.put(t, 0, keys, 100)
	told := &startRecorder{}
	s := NewServer(m.Machine, Options{Cluster: testCluster, OnStart: told.onStart})
	s.frameBytes = 2 << 10
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("run the server: %v", err)
		}
	})
	return &source{m, s, told}
}

// startRecorder records the calls of Options.OnStart: the member, and whether it has received the snapshot.
type startRecorder struct {
	mu      sync.Mutex
	records []string
}

func (e *startRecorder) onStart(to uint64) func(arrived bool) {
	return func(arrived bool) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.records = append(e.records, fmt.Sprintf("%x:%v", to, arrived))
	}
}

// take returns the records since the last call.
func (e *startRecorder) take() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	words := e.records
	e.records = nil
	return strings.Join(words, " ")
}

// listen serves a handler on a loopback port until the end of the test.
func listen(t testing.TB, h http.Handler) string {
	t.Helper()
	l := httptest.NewServer(h)
	t.Cleanup(l.Close)
	return l.URL
}

// target is the disk of the member that fetches snapshots.
type target struct {
	fs *vfs.MemFS
	o  FetchOptions
}

func newTarget() *target {
	fs := vfs.NewMem()
	return &target{fs, FetchOptions{
		FS: fs, Dir: testDir, Cluster: testCluster, Local: testTarget, Log: testLog,
		Progress: new(Progress), retryPause: time.Millisecond,
	}}
}

func (d *target) fetch(t testing.TB, sources ...string) (state.Position, error) {
	t.Helper()
	return Fetch(t.Context(), new(http.Client), sources, d.o)
}

// mustEqualSource adopts the fetched snapshot and checks that it equals the state of its source.
func (d *target) mustEqualSource(t *testing.T, of *machine, p state.Position) {
	t.Helper()
	if p != of.Applied() {
		t.Fatalf("the snapshot is at %+v, the source at %+v", p, of.Applied())
	}
	adopted, err := storage.InstallSnapshot(d.fs, testDir)
	if err != nil || !adopted {
		t.Fatalf("nothing to adopt: %v", err)
	}
	c := openMachine(t, d.fs, testDir)
	got, _, err1 := c.KV().HashKV(t.Context(), 0)
	want, _, err2 := of.KV().HashKV(t.Context(), 0)
	if err1 != nil || err2 != nil || got != want {
		t.Fatalf("the hash is %+v, of the source %+v; %v, %v", got, want, err1, err2)
	}
	if c.Applied() != of.Applied() || c.Members().LocalID() != testTarget || c.LogID() != testLog || c.Members().ClusterID() != testCluster {
		t.Fatalf("at %+v, member %d of %x with log %d", c.Applied(), c.Members().LocalID(), c.Members().ClusterID(), c.LogID())
	}
	if !slices.Equal(c.Leases().List(), of.Leases().List()) || len(c.Members().List()) != len(of.Members().List()) {
		t.Fatal("leases or members differ")
	}
	if err := c.engine.Close(); err != nil {
		t.Fatal(err)
	}
}

// mustBeEmptyDir checks that neither a complete nor a partial snapshot is left.
func (d *target) mustBeEmptyDir(t *testing.T) {
	t.Helper()
	names, err := d.fs.List("data")
	if err == nil && len(names) > 0 {
		t.Fatalf("left: %q", names)
	}
}

// faultyHandler forwards responses up to a given length and then breaks the connection.
type faultyHandler struct {
	http.Handler
	// cutAfter returns how many bytes of a response's body are forwarded; a negative value forwards all.
	cutAfter func(answer int) (bytes int)
	// corrupt may change the forwarded bytes of a response.
	corrupt func(answer, offset int, b []byte)

	mu        sync.Mutex
	responses int
}

func (b *faultyHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		b.Handler.ServeHTTP(w, r)
		return
	}
	b.mu.Lock()
	n := b.responses
	b.responses++
	b.mu.Unlock()
	left := -1
	if b.cutAfter != nil {
		left = b.cutAfter(n)
	}
	b.Handler.ServeHTTP(&cutWriter{ResponseWriter: w, faults: b, response: n, left: left}, r)
}

func (b *faultyHandler) count() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.responses
}

// cutWriter forwards a response up to a given length.
type cutWriter struct {
	http.ResponseWriter
	faults           *faultyHandler
	response, offset int
	left             int
}

// Unwrap allows a ResponseController to set deadlines.
func (c *cutWriter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c *cutWriter) Write(p []byte) (int, error) {
	p = slices.Clone(p)
	if c.faults.corrupt != nil {
		c.faults.corrupt(c.response, c.offset, p)
	}
	c.offset += len(p)
	if c.left >= 0 && len(p) > c.left {
		_, _ = c.ResponseWriter.Write(p[:c.left])
		_ = http.NewResponseController(c.ResponseWriter).Flush()
		panic(http.ErrAbortHandler)
	}
	if c.left >= 0 {
		c.left -= len(p)
	}
	return c.ResponseWriter.Write(p)
}
