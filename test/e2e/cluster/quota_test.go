package cluster

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

// runOn runs a client command against a node, checks its exit code and a part of its output, and returns its standard output.
func runOn(t *testing.T, n *harness.Node, code int, want string, args ...string) string {
	t.Helper()
	got := harness.Run(t, harness.SettleTimeout, "", []string{"KEELSON_ENDPOINTS=" + n.URL()}, harness.Programs(t).Server, args...)
	if got.Code != code || !strings.Contains(got.Out+got.Err, want) {
		t.Fatalf("keelson %q: exit code %d, want %d and %q\n%s%s", args, got.Code, code, want, got.Out, got.Err)
	}
	return got.Out
}

// checkPrefixFull checks that the prefix /a/ holds the two keys that it may hold, and that a node refuses a third.
func checkPrefixFull(t *testing.T, n *harness.Node) {
	t.Helper()
	if _, err := n.Client(t).Put(harness.Ctx(t), "/a/more", "v"); err == nil || !strings.Contains(err.Error(), `prefix "/a/" holds 2 of at most 2 keys`) {
		t.Fatalf("a put into the full prefix: %v", err)
	}
	runOn(t, n, 0, "2 of 2 (100%)", "quota", "list")
}

// TestQuota fills a prefix, and finds it full on every member, after a restart of all, and after a restore of a snapshot file,
// which etcd accepts too.
func TestQuota(t *testing.T) {
	t.Parallel()
	if !onKeelson() {
		t.Skip("etcd has no quotas by prefix")
	}
	c := harness.StartCluster(t, harness.ClusterConfig{})
	first := c.Members[0].Node
	runOn(t, first, 0, "", "put", "/a/1", "v")
	waitKeelson(t, "quota set /a/ --keys 2 --endpoints "+first.URL())
	runOn(t, first, 0, "", "put", "/a/2", "v")
	checkPrefixFull(t, first)
	runOn(t, first, 0, "", "put", "/b/1", "v")
	runOn(t, first, 0, "", "del", "/a/1")
	runOn(t, first, 0, "", "put", "/a/3", "v")

	for _, m := range c.Members {
		m.Kill9(t)
	}
	for _, m := range c.Members {
		c.Launch(t, m)
	}
	c.WaitHealthy(t)
	for _, m := range c.Members {
		checkPrefixFull(t, m.Node)
	}

	file := filepath.Join(t.TempDir(), "snapshot.db")
	runOn(t, first, 0, "", "backup", "now", file)
	restored := harness.New(t, harness.Options{Name: "default"})
	runOn(t, first, 0, "Quotas restored: 1.", append([]string{"restore", file}, restoreFlags(restored)...)...)
	restored.Launch(t)
	restored.WaitReady(t)
	checkPrefixFull(t, restored)
	checkEtcdRestores(t, file, first)
}

func restoreFlags(n *harness.Node) []string {
	return []string{"--data-dir", n.Dir, "--initial-cluster", "default=" + n.PeerURL(), "--initial-advertise-peer-urls", n.PeerURL()}
}

// checkEtcdRestores checks that etcd starts on a snapshot file, has the hash of the node that wrote it, and takes a write.
func checkEtcdRestores(t *testing.T, file string, from *harness.Node) {
	t.Helper()
	bins := harness.Programs(t)
	etcd := harness.New(t, harness.Options{Name: "default", Binary: bins.Etcd})
	for _, args := range [][]string{{"snapshot", "status", file}, append([]string{"snapshot", "restore", file}, restoreFlags(etcd)...)} {
		if r := harness.Run(t, harness.SettleTimeout, "", nil, bins.Etcdutl, args...); r.Code != 0 {
			t.Fatalf("etcdutl %q: %s%s", args, r.Out, r.Err)
		}
	}
	etcd.Launch(t)
	etcd.WaitReady(t)
	hash := func(n *harness.Node) uint32 {
		var rows []struct{ HashKV struct{ Hash uint32 } }
		if err := json.Unmarshal([]byte(n.Ctl(t, "endpoint", "hashkv", "-w", "json")), &rows); err != nil || len(rows) != 1 || rows[0].HashKV.Hash == 0 {
			t.Fatalf("endpoint hashkv: %v, %v", rows, err)
		}
		return rows[0].HashKV.Hash
	}
	if got, want := hash(etcd), hash(from); got != want {
		t.Errorf("etcd has the hash %d, want %d", got, want)
	}
	etcd.Ctl(t, "put", "/a/more", "v")
}
