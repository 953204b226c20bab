package kubernetes

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/test/harness"
	"github.com/keelson-db/keelson/test/harness/runaway"
)

var runawayTime = flag.Duration("runaways", 10*time.Minute, "how long TestRunaways overloads the cluster")

const (
	// limitMiB is the memory limit of each member in TestRunaways.
	limitMiB = 512
	// roundTime is how long one choice of runaways runs.
	roundTime = 10 * time.Second
)

// TestRunaways runs random runaways against three members. The scheduler has Kubernetes' default timing, with which it exits
// if it cannot renew its lease for ten seconds.
func TestRunaways(t *testing.T) {
	if !*installed {
		t.Skip("NOT TESTED HERE: Kubernetes; run the tests with: make kubernetes")
	}
	store := harness.StartCluster(t, harness.ClusterConfig{TLS: true, Args: []string{
		fmt.Sprintf("--memory-limit=%dMiB", limitMiB), "--election-timeout=1000", "--heartbeat-interval=100", "--history-retention=0",
	}})
	k := startAPIServer(t, store)
	k.start("kube-scheduler", harness.FreeAddr(t), "--kubeconfig", k.config)
	k.eventually("the scheduler leads", func() error {
		return k.call(http.MethodGet, "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler", nil, nil)
	})
	kv := pb.NewKVClient(store.Members[0].Conn(t))
	if err := runaway.Fill(t.Context(), kv, 40_000_000); err != nil {
		t.Fatal(err)
	}
	term, acknowledged := store.Leader(t).WaitStatus(t).RaftTerm, int64(0)
	for end := time.Now().Add(*runawayTime); time.Now().Before(end); {
		acknowledged += runRound(t, store, kv)
		k.checkRunning()
		lock, err := kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("lock")})
		if err != nil || len(lock.Kvs) == 0 || lock.Kvs[0].Version != acknowledged {
			t.Fatalf("after %d acknowledged writes, the lock is %v, %v", acknowledged, lock.GetKvs(), err)
		}
		// The overwritten values would fill the quota.
		if _, err := kv.Compact(t.Context(), &pb.CompactionRequest{Revision: lock.Header.Revision}); err != nil {
			t.Logf("compaction: %v", err) // the API server compacts too
		}
	}
	if now := store.Leader(t).WaitStatus(t).RaftTerm; now != term {
		t.Errorf("there was an election: term %d became %d", term, now)
	}
	for _, m := range store.Members {
		logDelays(t, m)
		peak := memoryMiB(t, m.Proc().Pid(), "VmHWM")
		if t.Logf("%s: peak memory %d MiB", m.Name, peak); peak > limitMiB {
			t.Errorf("%s has exceeded its limit of %d MiB", m.Name, limitMiB)
		}
	}
}

// runRound runs three random runaways against random members beside the holder of a lock, and returns the holder's writes.
func runRound(t *testing.T, store *harness.Cluster, kv pb.KVClient) int64 {
	t.Helper()
	kinds, end := runaway.All(), time.Now().Add(roundTime)
	var runaways errgroup.Group
	for _, i := range rand.Perm(len(kinds))[:3] {
		m := store.Members[rand.IntN(len(store.Members))]
		runaways.Go(func() error {
			server := runaway.Server{Address: m.ClientAddr, CA: store.PKI.CA, Cert: store.PKI.Cert, Key: store.PKI.Key}
			calls, err := kinds[i].Run(t.Context(), server, 1, end)
			t.Logf("%s on %s: %d calls", kinds[i].Name, m.Name, calls)
			return err
		})
	}
	writes := runaway.RenewLock(t.Context(), kv, "lock", end)
	if err := runaways.Wait(); err != nil || writes.Failed > 0 {
		t.Fatalf("runaways: %v; writes of the lock: %+v", err, writes)
	}
	t.Logf("worst write of the lock: %v", writes.Worst)
	return writes.Acknowledged
}

// logDelays logs what a member says about slow writes of the lock, and about giving up its leadership.
func logDelays(t *testing.T, m *harness.Member) {
	t.Helper()
	for line := range strings.Lines(m.Log.String()) {
		if strings.Contains(line, "transferring leadership") || strings.Contains(line, "took too long") && strings.Contains(line, "lock") {
			t.Logf("%s: %s", m.Name, strings.TrimSpace(line))
		}
	}
}

// memoryMiB returns a field of a process's status, such as VmHWM, its highest resident memory so far.
func memoryMiB(t *testing.T, pid int, field string) (mib int) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err == nil {
		_, value, _ := strings.Cut(string(status), field+":")
		_, err = fmt.Sscan(value, &mib)
	}
	if err != nil {
		t.Fatal(err)
	}
	return mib >> 10
}
