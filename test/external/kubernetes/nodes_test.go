package kubernetes

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keelson-db/keelson/test/harness"
)

var (
	nodes  = flag.Int("nodes", 500, "number of nodes in TestSimulatedNodes")
	rounds = flag.Int("rounds", 3, "lease renewals per node in TestSimulatedNodes")
)

const (
	// renewPeriod is the time in which a kubelet renews its lease.
	renewPeriod = 10 * time.Second
	// statusEvery is the number of renewals per update of a node's status and of its pod's.
	statusEvery = 5

	nodesPath  = "/api/v1/nodes"
	leasesPath = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	podsPath   = "/api/v1/namespaces/default/pods"
)

// document is an object in JSON.
type document string

func (d document) MarshalJSON() ([]byte, error) { return []byte(d), nil }

// TestSimulatedNodes sends the requests of kubelets to an API server, and logs what they cost etcd and the server under test.
func TestSimulatedNodes(t *testing.T) {
	for _, name := range []string{"etcd", "keelson"} {
		t.Run(name, func(t *testing.T) {
			binary := ""
			if name == "etcd" && *installed {
				binary = harness.Programs(t).Etcd
			}
			simulateNodes(t, startCluster(t, binary), *nodes)
		})
	}
}

// TestSmallestMemoryLimit serves a small cluster from one member. The limit cannot cover the program's code, which the kernel
// may reclaim.
func TestSmallestMemoryLimit(t *testing.T) {
	if !*installed {
		t.Skip("NOT TESTED HERE: Kubernetes; run the tests with: make kubernetes")
	}
	const smallestMiB, smallCluster = 64, 100
	store := harness.StartCluster(t, harness.ClusterConfig{Size: 1, TLS: true, Args: []string{fmt.Sprintf("--memory-limit=%dMiB", smallestMiB)}})
	simulateNodes(t, store, smallCluster)
	pid := store.Members[0].Proc().Pid()
	own := memoryMiB(t, pid, "VmHWM") - memoryMiB(t, pid, "RssFile")
	if t.Logf("peak memory without the program's code: %d MiB", own); own > smallestMiB {
		t.Errorf("the member has exceeded its limit of %d MiB", smallestMiB)
	}
}

func simulateNodes(t *testing.T, store *harness.Cluster, count int) {
	t.Helper()
	k := startAPIServer(t, store)
	k.eventually("pods have an account", func() error {
		return k.change(http.MethodPost, "/api/v1/namespaces/default/serviceaccounts", document(`{"metadata":{"name":"default"}}`), http.StatusConflict)
	})
	k.forEach(count, func(i int) error { return k.report(i, true, true) })
	cpu, before, began := cpuSeconds(t, store), k.updateLatencies(), time.Now()
	k.forEach(count**rounds, func(n int) error {
		<-time.After(time.Until(began.Add(time.Duration(n) * renewPeriod / time.Duration(count))))
		return k.report(n%count, false, (n+n/count)%statusEvery == 0)
	})
	cpu, took, after := cpuSeconds(t, store)-cpu, time.Since(began), k.updateLatencies()
	writes := after.count - before.count
	if writes < float64(count**rounds) {
		t.Fatalf("the API server made %.0f updates for %d renewals", writes, count**rounds)
	}
	var memory float64
	for _, m := range store.Members {
		memory = max(memory, m.Metric(t, "process_resident_memory_bytes"))
	}
	t.Logf("%d nodes, %.0f updates/s: %.0f µs of CPU per update in all members, %.0f MiB in the largest, mean latency %.1f ms",
		count, writes/took.Seconds(), 1e6*cpu/writes, memory/(1<<20), 1e3*(after.seconds-before.seconds)/writes)
	k.checkRunning()
}

// report creates or updates the lease of a node and, with status, the node and its pod.
func (k *controlPlane) report(node int, create, status bool) error {
	name, now := fmt.Sprintf("node-%05d", node), time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")
	condition := fmt.Sprintf(`"status":{"conditions":[{"type":"Ready","status":"True","lastTransitionTime":%q}]}`, now)
	for _, o := range []struct{ path, part, fields string }{
		{leasesPath, "", fmt.Sprintf(`"spec":{"holderIdentity":%q,"leaseDurationSeconds":40,"renewTime":%q}`, name, now)},
		{nodesPath, "/status", condition},
		{podsPath, "/status", fmt.Sprintf(`"spec":{"nodeName":%q,"containers":[{"name":"app","image":"app"}]},%s`, name, condition)},
	} {
		method, path, body := http.MethodPost, o.path, document(fmt.Sprintf(`{"metadata":{"name":%q},%s}`, name, o.fields))
		if !create {
			method, path = http.MethodPatch, path+"/"+name+o.part
		}
		if err := k.change(method, path, body, http.StatusConflict); err != nil || !status {
			return err
		}
	}
	return nil
}

// latencies are the totals of a histogram.
type latencies struct{ seconds, count float64 }

// updateLatencies returns what the API server has measured of its updates in the store.
func (k *controlPlane) updateLatencies() (total latencies) {
	k.t.Helper()
	stream, err := k.open(http.MethodGet, "/metrics", nil)
	if err != nil {
		k.t.Fatal(err)
	}
	defer func() { _ = stream.Close() }()
	text, err := io.ReadAll(stream)
	if err != nil {
		k.t.Fatal(err)
	}
	sums := map[string]*float64{"etcd_request_duration_seconds_sum": &total.seconds, "etcd_request_duration_seconds_count": &total.count}
	for line := range strings.Lines(string(text)) {
		name, rest, _ := strings.Cut(line, "{")
		if labels, value, _ := strings.Cut(rest, "} "); sums[name] != nil && strings.Contains(labels, `operation="update"`) {
			n, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			if err != nil {
				k.t.Fatal(err)
			}
			*sums[name] += n
		}
	}
	return total
}
