package rpc

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/authn"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/lessor"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// fakeReplica is a Replica without raft: it applies each proposal at once, in the order of the calls.
type fakeReplica struct {
	Replica // nil: the services call none of the other methods

	mu      sync.Mutex
	machine *state.Machine
	index   uint64

	leader      atomic.Uint64
	proposals   atomic.Int64
	readIndexes atomic.Int64
	onReadIndex atomic.Pointer[func() error]
	proposeErr  atomic.Pointer[error] // the error of every proposal, if set
	took        state.Timings         // the durations reported for every proposal

	fakePeers
}

// fakePeers is the part of fakeReplica that concerns other members.
type fakePeers struct {
	leaderChanged notify.Notifier
	progress      atomic.Pointer[map[uint64]replica.Progress]
	transfers     atomic.Pointer[func(to uint64) error] // implements TransferLeader
}

func (r *fakeReplica) LeaderChanged() <-chan struct{} { return r.leaderChanged.Receive() }

func (c *fakePeers) Progress() map[uint64]replica.Progress {
	if p := c.progress.Load(); p != nil {
		return *p
	}
	return nil
}

func (c *fakePeers) TransferLeader(_ context.Context, to uint64) error {
	return (*c.transfers.Load())(to)
}

// setLeader makes the replica report another leader.
func (r *fakeReplica) setLeader(id uint64) {
	r.leader.Store(id)
	r.leaderChanged.Notify()
}

func (r *fakeReplica) Propose(_ context.Context, op command.Op) (state.Result, error) {
	return r.apply(func() (state.Result, error) { return r.machine.Apply(op) })
}

func (r *fakeReplica) ChangeMembership(_ context.Context, c command.MemberChange) (state.Result, error) {
	return r.apply(func() (state.Result, error) { return r.machine.ApplyMemberChange(c) })
}

func (r *fakeReplica) apply(one func() (state.Result, error)) (state.Result, error) {
	r.proposals.Add(1)
	if err := r.proposeErr.Load(); err != nil {
		return state.Result{}, *err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index++
	r.machine.Begin()
	res, err := one()
	if err != nil {
		return state.Result{}, err
	}
	res.Timings = r.took
	return res, r.machine.Commit(state.Position{Index: r.index, Term: 2})
}

func (r *fakeReplica) LinearizableReadNotify(context.Context) error {
	r.readIndexes.Add(1)
	if f := r.onReadIndex.Load(); f != nil {
		return (*f)()
	}
	return nil
}

func (r *fakeReplica) ProposeNotify(op command.Op, w replication.Waiter) (replication.Waiting, error) {
	return answerLater(w, func() (state.Result, error) { return r.Propose(context.Background(), op) })
}

func (r *fakeReplica) ReadNotify(w replication.Waiter) (replication.Waiting, error) {
	return answerLater(w, func() (state.Result, error) {
		return state.Result{}, r.LinearizableReadNotify(context.Background())
	})
}

func (r *fakeReplica) CanReadNow() bool { return false }

// answerLater passes the result of f to w.
func answerLater(w replication.Waiter, f func() (state.Result, error)) (replication.Waiting, error) {
	go func() { w.Done(f()) }()
	return neverCanceled{}, nil
}

// neverCanceled is a replication.Waiting that ignores Cancel.
type neverCanceled struct{}

func (neverCanceled) Cancel(error) {}

func (r *fakeReplica) Status() replication.Status {
	return replication.Status{ID: testMemberID, Leader: r.leader.Load(), Term: 2, Commit: 77, Applied: 76}
}

// fakeLeaseClock is a LeaseClock whose time does not pass.
type fakeLeaseClock struct {
	table   *lease.Table
	leading atomic.Bool
	mu      sync.Mutex
	left    map[lease.ID]int64 // where it differs from the granted TTL
}

func (c *fakeLeaseClock) Renew(_ context.Context, id lease.ID) (int64, error) {
	if !c.leading.Load() {
		return 0, lessor.ErrNotPrimary
	}
	_, granted, _ := c.Remaining(id)
	return granted, nil
}

func (c *fakeLeaseClock) Remaining(id lease.ID) (left, granted int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, ok := c.table.Get(id)
	if left, granted = l.TTL, l.TTL; c.left[id] != 0 {
		left = c.left[id]
	}
	if !ok || left < 0 || !c.leading.Load() {
		return 0, 0, false
	}
	return left, granted, true
}

func (c *fakeLeaseClock) Leads() bool { return c.leading.Load() }

func (c *fakeLeaseClock) ByExpiry() (ids []lease.ID) {
	for _, l := range c.table.List() {
		ids = append(ids, l.ID)
	}
	slices.SortFunc(ids, func(a, b lease.ID) int {
		left, _, _ := c.Remaining(a)
		other, _, _ := c.Remaining(b)
		return cmp.Or(cmp.Compare(left, other), cmp.Compare(a, b))
	})
	return ids
}

// setRemaining sets the remaining seconds of a lease; a negative number means that it has expired.
func (c *fakeLeaseClock) setRemaining(id lease.ID, left int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left[id] = left
}

const testClusterID, testMemberID = 0xc1, 0x11

// fixture holds the services, their dependencies and a client connection to them.
type fixture struct {
	deps     Deps
	replica  *fakeReplica
	clock    *fakeLeaseClock
	services *Services
	conn     *grpc.ClientConn

	kv          pb.KVClient
	lease       pb.LeaseClient
	watch       pb.WatchClient
	cluster     pb.ClusterClient
	maintenance pb.MaintenanceClient
	auth        pb.AuthClient
}

func newMachine(t testing.TB) *state.Machine {
	t.Helper()
	return newMachineOf(t, membership.Member{ID: testMemberID, Name: "default", PeerURLs: []string{"http://p"}, ClientURLs: []string{"http://c"}})
}

func newMachineOf(t testing.TB, members ...membership.Member) *state.Machine {
	t.Helper()
	return createMachine(t, state.InitialState{Members: members})
}

// newMachineOfLevel returns the machine of a cluster with a feature level.
func newMachineOfLevel(t testing.TB, level uint32) *state.Machine {
	t.Helper()
	return createMachine(t, state.InitialState{Imported: &state.ImportedState{Level: level}})
}

func createMachine(t testing.TB, initial state.InitialState) *state.Machine {
	t.Helper()
	engine, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "db", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := engine.Close(); err != nil {
			t.Error(err)
		}
	})
	initial.Origin, initial.Cluster, initial.Local = state.Position{Index: 1, Term: 1}, testClusterID, testMemberID
	err = state.Create(engine, initial)
	if err != nil {
		t.Fatal(err)
	}
	machine, err := state.Open(engine, mvcc.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return machine
}

func newGate() *admission.Gate {
	return admission.New(budget.New(1<<30), func(context.Context) meter.Client { return meter.Client{} })
}

type endlessSpace struct{}

func (endlessSpace) Admit(int64) error { return nil }

// newFixture starts the services; change may modify their Deps.
func newFixture(t testing.TB, change func(*Deps)) *fixture {
	t.Helper()
	return newFixtureWithMachine(t, newMachine(t), change)
}

func newFixtureWithMachine(t testing.TB, machine *state.Machine, change func(*Deps)) *fixture {
	t.Helper()
	h := &fixture{
		replica: &fakeReplica{machine: machine, index: 1},
		clock:   &fakeLeaseClock{table: machine.Leases(), left: map[lease.ID]int64{}},
	}
	h.clock.leading.Store(true)
	h.replica.leader.Store(testMemberID)
	h.replica.progress.Store(&map[uint64]replica.Progress{})
	hub := watch.New(machine.KV(), watch.Options{})
	tokens, err := authn.New(authn.Options{Spec: "simple", Cost: bcrypt.MinCost})
	if err != nil {
		t.Fatal(err)
	}
	h.deps = Deps{
		Replica: h.replica, Machine: machine, Hub: hub, Clock: h.clock, Leader: new(fakeLeader),
		Space: endlessSpace{}, Budget: budget.New(1 << 30),
		Identity: Identity{
			ClusterID: testClusterID, MemberID: testMemberID,
			Version: "3.7.3", StorageVersion: "3.7.0", ProductVersion: "0.1.0",
		},
		Security:  Security{Tokens: tokens},
		Observers: Observers{Metrics: metrics.New(), Log: slog.New(slog.DiscardHandler)},
		Raft:      Raft{Cluster: fakeCluster{h.replica, new(fakeConnectivity), new(fakeLeader)}},
		LocalStore: LocalStore{
			DatabaseBytes: func() (int64, int64) { return 4096, 1024 },
			Defragment:    func(context.Context) error { return nil },
			DiskFull:      func() bool { return false },
			KeyFailing:    func() bool { return false },
			Backups:       func() []*keelsonpb.BackupStatus { return nil },
		},
		Limits: Limits{
			MaxTxnOps: 128, MaxRequestBytes: 1536 << 10, MaxConcurrentStreams: 1 << 20,
			ElectionTimeout: time.Second, QuotaBackendBytes: 2 << 30, StrictReconfigCheck: true, MaxLearners: 1,
		},
	}
	if change != nil {
		change(&h.deps)
	}
	h.services = New(h.deps)
	server := newTransport(h.deps)
	h.services.Register(server)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = hub.Run(ctx) })
	running.Go(func() { _ = h.services.Run(ctx) })
	listener, dial := listen(t)
	running.Go(func() { _ = server.Serve(listener) })
	conn, err := grpc.NewClient("passthrough:///"+listener.Addr().String(), grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
		server.Stop()
		server.GracefulStop() // waits for handlers, which may still read
		running.Wait()
	})
	h.conn = conn
	h.kv, h.lease, h.watch = pb.NewKVClient(conn), pb.NewLeaseClient(conn), pb.NewWatchClient(conn)
	h.cluster, h.maintenance = pb.NewClusterClient(conn), pb.NewMaintenanceClient(conn)
	h.auth = pb.NewAuthClient(conn)
	return h
}

// newTransport returns the gRPC server that package server would choose for d.
func newTransport(d Deps) interface {
	grpc.ServiceRegistrar
	Serve(net.Listener) error
	GracefulStop()
	Stop()
} {
	if d.Stats != nil {
		return grpc.NewServer(ServerOptions(d)...)
	}
	return grpchttp2.NewServer(TransportOptions(d))
}

// listen returns an in-memory listener for tests and a TCP listener for benchmarks.
func listen(t testing.TB) (net.Listener, func(context.Context, string) (net.Conn, error)) {
	t.Helper()
	if _, ok := t.(*testing.B); !ok {
		l := bufconn.Listen(1 << 20)
		return l, func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l, func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
}

func (h *fixture) put(t testing.TB, key, value string) *pb.PutResponse {
	t.Helper()
	r, err := h.kv.Put(context.Background(), &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
	if err != nil {
		t.Fatal(err)
	}
	return r
}
