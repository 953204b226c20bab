package keelson_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson"
)

// start starts a node that serves, and closes it at the end of the test.
func start(t *testing.T, c keelson.Config) *keelson.Node {
	t.Helper()
	node, err := keelson.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := node.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return node
}

// dial connects a client over TCP.
func dial(t *testing.T, node *keelson.Node) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: node.Addrs().Client})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func put(t *testing.T, client *clientv3.Client, key, value string) {
	t.Helper()
	if _, err := client.Put(t.Context(), key, value); err != nil {
		t.Fatal(err)
	}
}

func checkValue(t *testing.T, client *clientv3.Client, key, value string) {
	t.Helper()
	got, err := client.Get(t.Context(), key)
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value {
		t.Fatalf("%s is %v, %v; want %q", key, got, err, value)
	}
}

func TestInProcessAndTCPClientsShareData(t *testing.T) {
	node := start(t, keelson.Memory())
	put(t, node.Client(), "k", "v")
	outside := dial(t, node)
	checkValue(t, outside, "k", "v")
	members, err := outside.MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	addrs := node.Addrs()
	if m := members.Members[0]; m.ClientURLs[0] != addrs.Client[0] || m.PeerURLs[0] != addrs.Peer[0] {
		t.Errorf("the member list has %v and %v, and the node listens on %v", m.ClientURLs, m.PeerURLs, addrs)
	}
}

// TestFreePortIsAdvertised names the host of a free port in another way than where the node listens.
func TestFreePortIsAdvertised(t *testing.T) {
	c := keelson.Memory()
	c.AdvertiseClientURLs, c.InitialAdvertisePeerURLs = []string{"http://localhost:0"}, []string{"http://localhost:0"}
	node := start(t, c)
	members, err := node.Client().MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	m, addrs := members.Members[0], node.Addrs()
	for advertised, bound := range map[string]string{m.ClientURLs[0]: addrs.Client[0], m.PeerURLs[0]: addrs.Peer[0]} {
		if want := strings.Replace(bound, "127.0.0.1", "localhost", 1); advertised != want {
			t.Errorf("%s is advertised, want %s", advertised, want)
		}
	}
}

// TestRestartKeepsData starts a node again, in memory and on disk, on other ports.
func TestRestartKeepsData(t *testing.T) {
	disk := keelson.Config{
		DataDir: t.TempDir(), ListenClientURLs: []string{"http://127.0.0.1:0"}, ListenPeerURLs: []string{"http://127.0.0.1:0"},
	}
	for name, c := range map[string]keelson.Config{"memory": keelson.Memory(), "disk": disk} {
		t.Run(name, func(t *testing.T) {
			node := start(t, c)
			put(t, node.Client(), "k", strings.Repeat("v", 1<<20))
			if _, err := keelson.Start(t.Context(), c); !errors.Is(err, keelson.ErrDataDirLocked) {
				t.Errorf("a second node on the same data: %v", err)
			}
			if err := node.Close(); err != nil {
				t.Fatal(err)
			}
			checkValue(t, start(t, c).Client(), "k", strings.Repeat("v", 1<<20))
		})
	}
}

// TestManyNodesInOneProcess runs a hundred nodes in one process, with one registry for their metrics.
func TestManyNodesInOneProcess(t *testing.T) {
	nodes := 100
	if testing.Short() {
		nodes = 20
	}
	all := prometheus.NewRegistry()
	for i := range nodes {
		c := keelson.Memory()
		c.Metrics = prometheus.WrapRegistererWith(prometheus.Labels{"node": strconv.Itoa(i)}, all)
		put(t, start(t, c).Client(), "k", "v")
	}
	families, err := all.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "etcd_server_has_leader" && len(f.GetMetric()) == nodes {
			return
		}
	}
	t.Error("the metrics of some nodes are missing")
}

func TestCloseUnregistersMetrics(t *testing.T) {
	c := keelson.Memory()
	registry := prometheus.NewRegistry()
	c.Metrics = registry
	node := start(t, c)
	if _, err := keelson.Start(t.Context(), withMetrics(keelson.Memory(), registry)); !errors.As(err, new(prometheus.AlreadyRegisteredError)) {
		t.Errorf("a second node with the same metrics: %v", err)
	}
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	if families, err := registry.Gather(); err != nil || len(families) != 0 {
		t.Errorf("a closed node leaves %d metrics, %v", len(families), err)
	}
}

func withMetrics(c keelson.Config, r prometheus.Registerer) keelson.Config {
	c.Metrics = r
	return c
}

// TestRemovedMemberStops removes a member of a cluster, which is told so.
func TestRemovedMemberStops(t *testing.T) {
	nodes := startCluster(t, "a", "b", "c")
	client := nodes[0].Client()
	members, err := client.MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range members.Members {
		if m.Name == "c" {
			_, err = client.MemberRemove(t.Context(), m.ID)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	<-nodes[2].Done()
	if err := nodes[2].Err(); !errors.Is(err, keelson.ErrMemberRemoved) {
		t.Errorf("the removed member ended with %v", err)
	}
	if err := nodes[2].Close(); !errors.Is(err, keelson.ErrMemberRemoved) {
		t.Errorf("closing it says %v", err)
	}
}

// startCluster starts members that serve and let themselves be removed at any time.
func startCluster(t *testing.T, names ...string) []*keelson.Node {
	t.Helper()
	return startMembers(t, memoryConfigs(names...))
}

func memoryConfigs(names ...string) []keelson.Config {
	var members []keelson.Config
	for _, name := range names {
		c := keelson.Memory()
		c.Name, c.Flags = name, []string{"--strict-reconfig-check=false"}
		members = append(members, c)
	}
	return members
}

func startMembers(t *testing.T, members []keelson.Config) []*keelson.Node {
	t.Helper()
	nodes, err := keelson.StartCluster(t.Context(), members...)
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range nodes {
		t.Cleanup(func() { _ = node.Close() }) // some tests end one before
		if err := node.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return nodes
}

func TestStartRejectsInvalidConfig(t *testing.T) {
	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	settings := filepath.Join(t.TempDir(), "settings.yml")
	if err := os.WriteFile(settings, []byte("name: a\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		change func(*keelson.Config)
		says   string
	}{
		"an address without a port":      {func(c *keelson.Config) { c.ListenClientURLs = []string{"http://127.0.0.1"} }, "host:port"},
		"all addresses and none to tell": {func(c *keelson.Config) { c.ListenClientURLs = []string{"http://0.0.0.0:0"} }, "--advertise-client-urls is required"},
		"a flag that does not exist":     {func(c *keelson.Config) { c.Flags = []string{"--nonsense"} }, "nonsense"},
		"a file of settings":             {func(c *keelson.Config) { c.Flags = []string{"--config-file=" + settings} }, "cannot be used in Flags"},
		"certificates in memory":         {func(c *keelson.Config) { c.Flags = []string{"--auto-tls"} }, "in memory"},
		"an address that is taken": {
			func(c *keelson.Config) { c.ListenPeerURLs = []string{"http://" + taken.Addr().String()} }, syscall.EADDRINUSE.Error(),
		},
	} {
		t.Run(name, func(t *testing.T) {
			memory := keelson.Memory()
			c.change(&memory)
			if _, err := keelson.Start(t.Context(), memory); err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("Start says %v, want %s", err, c.says)
			}
		})
	}
}

func TestStartClusterRequiresDistinctNames(t *testing.T) {
	if nodes, err := keelson.StartCluster(t.Context(), keelson.Memory(), keelson.Memory()); err == nil || !strings.Contains(err.Error(), "Name") {
		t.Errorf("started %v, or says: %v", nodes, err)
	}
}

// TestReadyWithoutQuorum waits for a member whose cluster does not come back.
func TestReadyWithoutQuorum(t *testing.T) {
	members := memoryConfigs("a", "b")
	for _, node := range startMembers(t, members) {
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
	}
	node, err := keelson.Start(t.Context(), members[0])
	if err != nil {
		t.Fatal(err)
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if err := node.Ready(over); !errors.Is(err, context.Canceled) {
		t.Errorf("Ready says %v when its context is over", err)
	}
	for range 2 {
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := node.Ready(t.Context()); !errors.Is(err, keelson.ErrClosed) {
		t.Errorf("Ready says %v of a closed node", err)
	}
}

// TestJoinRunningCluster enters a running cluster by the address of its only member.
func TestJoinRunningCluster(t *testing.T) {
	first := start(t, keelson.Memory())
	put(t, first.Client(), "k", "v")
	c := keelson.Memory()
	c.Name, c.Join = "second", first.Addrs().Peer
	// It is a learner at first, which answers only what needs no leader.
	got, err := start(t, c).Client().Get(t.Context(), "k", clientv3.WithSerializable())
	if err != nil || len(got.Kvs) != 1 {
		t.Errorf("the new member has %v, %v", got, err)
	}
}

// TestClientSurvivesSnapshotTransfer starts a member that is further behind than the log of the others reaches. It
// fetches the whole state and opens itself again; its client and its metrics have to follow.
func TestClientSurvivesSnapshotTransfer(t *testing.T) {
	members, metrics := memoryConfigs("a", "b", "c"), prometheus.NewRegistry()
	for i := range members {
		members[i].Flags = append(members[i].Flags, "--snapshot-catchup-entries=1")
	}
	members[2].Metrics = metrics
	nodes := startMembers(t, members)
	if err := nodes[2].Close(); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		put(t, nodes[0].Client(), "k", strconv.Itoa(i))
	}
	for i := range 2 { // a node that closes writes its state out
		members[i].ListenPeerURLs = nodes[i].Addrs().Peer
		if err := nodes[i].Close(); err != nil {
			t.Fatal(err)
		}
	}
	// Without a quorum the first node knows of no follower, and cuts its log. Then it leads.
	cut := make(logSignal, 1)
	members[0].Logger = slog.New(slog.NewTextHandler(cut, &slog.HandlerOptions{Level: slog.LevelDebug}))
	first, err := keelson.Start(t.Context(), members[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = first.Close() })
	<-cut
	second := start(t, members[1]).Client()
	status, err := first.Client().Status(t.Context(), "")
	if err == nil && status.Leader != status.Header.MemberId {
		_, err = second.MoveLeader(t.Context(), status.Header.MemberId)
	}
	if err != nil {
		t.Fatal(err)
	}
	behind := start(t, members[2])
	checkValue(t, behind.Client(), "k", "99")
	if n := receivedSnapshots(t, metrics); n != 1 {
		t.Errorf("%v snapshots were fetched, want 1", n)
	}
}

// logSignal is a log that receives a token when a node has truncated its raft log.
type logSignal chan struct{}

func (s logSignal) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "truncated the raft log") {
		select {
		case s <- struct{}{}:
		default:
		}
	}
	return len(line), nil
}

// BenchmarkMemory measures the time until a node in memory serves.
func BenchmarkMemory(b *testing.B) {
	for b.Loop() {
		node, err := keelson.Start(b.Context(), keelson.Memory())
		if err != nil {
			b.Fatal(err)
		}
		if err := node.Ready(b.Context()); err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		if err := node.Close(); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
}

// receivedSnapshots returns how many snapshots a node has fetched from other members.
func receivedSnapshots(t *testing.T, metrics *prometheus.Registry) (n float64) {
	t.Helper()
	families, err := metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "etcd_network_snapshot_receive_success" {
			for _, m := range f.GetMetric() {
				n += m.GetCounter().GetValue()
			}
		}
	}
	return n
}
