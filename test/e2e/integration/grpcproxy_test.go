package integration

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"

	"github.com/keelson-db/keelson/test/harness"
)

// startGRPCProxy starts a proxy in front of a node, and returns a client of it with the given configuration.
func startGRPCProxy(t *testing.T, n *harness.Node, config clientv3.Config, flags ...string) (*clientv3.Client, string) {
	t.Helper()
	if !onKeelson() {
		t.Skip("etcd's own proxy has a cache, and drops the token of keepalives")
	}
	addr := harness.FreeAddr(t)
	p := harness.StartProgram(t, harness.Programs(t).Server,
		append([]string{"etcd", "grpc-proxy", "start", "--endpoints", n.URL(), "--listen-addr", addr, "--advertise-client-url", addr}, flags...)...)
	harness.Eventually(t, time.Minute, "the proxy listens", func() error {
		if !p.Err.Contains("ready to proxy") {
			return fmt.Errorf("its log: %s", p.Err)
		}
		return nil
	})
	config.Endpoints, config.Logger = []string{addr}, zap.NewNop()
	c := must(clientv3.New(config))(t)
	t.Cleanup(func() { _ = c.Close() })
	return c, addr
}

func TestGRPCProxyWithNamespaceAndUsers(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--bcrypt-cost=4"}})
	for _, line := range []string{"user add root:pw", "user grant-role root root", "auth enable"} {
		n.Ctl(t, strings.Fields(line)...)
	}
	c, addr := startGRPCProxy(t, n, clientv3.Config{Username: "root", Password: "pw"}, "--namespace", "ns/")
	direct, ctx := n.ClientAs(t, "root", "pw"), harness.CtxFor(t, time.Minute)
	check := func(what string, got any, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %v, want %s", what, got, want)
		}
	}
	lease := must(c.Grant(ctx, 600))(t).ID
	must(direct.Put(ctx, "other", "x", clientv3.WithLease(lease)))(t)
	must(c.Put(ctx, "k", "1", clientv3.WithLease(lease)))(t)
	check("keepalive", must(c.KeepAliveOnce(ctx, lease))(t).TTL, "600")
	check("the lease's keys", fmt.Sprintf("%s", must(c.TimeToLive(ctx, lease, clientv3.WithAttachedKeys()))(t).Keys), "[k]")
	event := <-c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(1))
	if len(event.Events) != 1 || string(event.Events[0].Kv.Key) != "k" {
		t.Errorf("watch: %v, %v", event.Events, event.Err())
	}
	must(direct.Put(ctx, "ns/k", "2"))(t)
	check("no cache", string(must(c.Get(ctx, "k", clientv3.WithSerializable()))(t).Kvs[0].Value), "2")
	nested := clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpDelete("", clientv3.WithFromKey(), clientv3.WithPrevKV())}, nil)
	r := must(c.Txn(ctx).If(clientv3.Compare(clientv3.Value("k"), "=", "2")).Then(nested).Commit())(t)
	if gone := r.Responses[0].GetResponseTxn().Responses[0].GetResponseDeleteRange().PrevKvs; len(gone) != 1 || string(gone[0].Key) != "k" {
		t.Errorf("deleted: %v", gone)
	}
	lock := must(v3lockpb.NewLockClient(c.ActiveConnection()).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("job"), Lease: int64(lease)}))(t)
	check("the lock's key", must(direct.Get(ctx, "ns/"+string(lock.Key)))(t).Count, "1")
	elections := v3electionpb.NewElectionClient(c.ActiveConnection())
	won := must(elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte("boss"), Lease: int64(lease)}))(t).Leader
	must(elections.Proclaim(ctx, &v3electionpb.ProclaimRequest{Leader: won, Value: []byte("me")}))(t)
	check("the leader's key", string(must(direct.Get(ctx, "ns/"+string(won.Key)))(t).Kvs[0].Value), "me")
	check("members", must(c.MemberList(ctx))(t).Members[0].ClientURLs, "["+addr+"]")
	_, err := c.Put(ctx, "", "x")
	check("empty key", err, "key is not provided")
	_, err = c.Put(ctx, "k", strings.Repeat("x", 1600<<10))
	check("large request", err, "larger than max")
	programs := harness.Programs(t)
	check("no user", harness.Run(t, time.Minute, "", nil, programs.Etcdctl, "--endpoints", addr, "get", "k").Err, "user name is empty")
	check("history", harness.Run(t, time.Minute, "", nil, programs.Server, "history", "other", "--endpoints", addr, "--user", "root:pw").Err, "--namespace")
}

// TestGRPCProxyAsMetricsSidecar has TLS on all sides, as OpenShift has.
func TestGRPCProxyAsMetricsSidecar(t *testing.T) {
	t.Parallel()
	pki, metrics := harness.NewPKI(t), "https://"+harness.FreeAddr(t)
	n := harness.Start(t, harness.Options{PKI: pki})
	c, _ := startGRPCProxy(t, n, clientv3.Config{TLS: pki.Client()}, append(pki.CtlArgs(), "--metrics-addr", metrics, "--advertise-client-url", "",
		"--cert-file", pki.Cert, "--key-file", pki.Key, "--trusted-ca-file", pki.CA, "--tls-min-version", "TLS1.2")...)
	must(c.Put(harness.Ctx(t), "k", "v"))(t)
	security := pki.Client()
	get := func(path string) string {
		transport := &http.Transport{TLSClientConfig: security, DisableKeepAlives: true}
		r, err := transport.RoundTrip(must(http.NewRequestWithContext(harness.Ctx(t), http.MethodGet, metrics+path, nil))(t))
		if err != nil {
			return "refused"
		}
		defer r.Body.Close()
		return r.Status + string(must(io.ReadAll(r.Body))(t))
	}
	for path, want := range map[string]string{"/metrics": "etcd_server_has_leader 1", "/health": `"health":"true"`, "/proxy/metrics": "go_goroutines"} {
		if got := get(path); !strings.Contains(got, want) {
			t.Errorf("%s: %s", path, got)
		}
	}
	n.Kill9(t)
	if got := get("/health"); !strings.HasPrefix(got, "503") {
		t.Errorf("without members: %s", got)
	}
	security.Certificates, security.GetClientCertificate = nil, nil
	if got := get("/proxy/metrics"); got != "refused" {
		t.Errorf("without a certificate: %s", got)
	}
}
