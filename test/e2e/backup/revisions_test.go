package backup

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// TestPrefixAtAnyRevision writes and compacts random history of two prefixes. Then it restores one of them to random revisions, one
// after the other, while the other prefix must stay as it is.
func TestPrefixAtAnyRevision(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.ToSlash(t.TempDir())
	n := startBackup(t, url)
	client, ctx, rng := n.Client(t), harness.CtxFor(t, 2*timeout), rand.New(rand.NewPCG(1, 1))
	read := func(prefix string) map[string]string {
		t.Helper()
		r, err := client.Get(ctx, prefix, clientv3.WithPrefix())
		if err != nil {
			t.Fatal(err)
		}
		keys := map[string]string{}
		for _, kv := range r.Kvs {
			keys[string(kv.Key)] = string(kv.Value)
		}
		return keys
	}
	past := map[int64]map[string]string{}
	for i := range 150 {
		key := string(rune('a'+rng.IntN(2))) + "/" + string(rune('a'+rng.IntN(9)))
		op := clientv3.OpPut(key, fmt.Sprint("value ", i))
		if rng.IntN(4) == 0 {
			op = clientv3.OpDelete(key, clientv3.WithRange(key[:2]+"~"))
		}
		r, err := client.Txn(ctx).Then(op, clientv3.OpPut("always", fmt.Sprint(i))).Commit()
		if err == nil && rng.IntN(20) == 0 {
			_, err = client.Compact(ctx, r.Header.Revision, clientv3.WithCompactPhysical())
		}
		if err != nil {
			t.Fatal(err)
		}
		past[r.Header.Revision] = read("a/")
	}
	others := read("b/")
	for range 10 {
		revision := 2 + rng.Int64N(int64(len(past)))
		r := harness.Run(t, timeout, t.TempDir(), nil, harness.Programs(t).Server, "restore", "--from", url, "--prefix", "a/",
			"--revision", fmt.Sprint(revision), "--endpoints", n.URL(), "--yes")
		if got := read("a/"); r.Code != 0 || !maps.Equal(got, past[revision]) {
			t.Fatalf("revision %d: exit code %d, %v, want %v\n%s", revision, r.Code, got, past[revision], strings.TrimSpace(r.Out+r.Err))
		}
		if now := read("b/"); !maps.Equal(now, others) {
			t.Fatalf("the other prefix is %v, want %v", now, others)
		}
	}
}

// startBackup starts a member and waits for the first base of its backup, so that every later revision can be restored.
func startBackup(t *testing.T, url string) *harness.Node {
	t.Helper()
	n := harness.Start(t, harness.Options{Args: []string{"--backup=" + url}})
	if r := harness.Run(t, timeout, t.TempDir(), nil, harness.Programs(t).Server, "backup", "now", "--endpoints", n.URL()); r.Code != 0 {
		t.Fatalf("exit code %d\n%s%s", r.Code, r.Out, r.Err)
	}
	return n
}

// TestPrefixTwice repeats a restore that deletes a key. The second run must not take the first one for the mistake.
func TestPrefixTwice(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.ToSlash(t.TempDir())
	n := startBackup(t, url)
	client, ctx := n.Client(t), harness.CtxFor(t, 2*timeout)
	var latest int64
	for _, op := range []clientv3.Op{
		clientv3.OpPut("t/a", "good"), clientv3.OpDelete("t/a"), clientv3.OpPut("t/a", "bad"), clientv3.OpPut("t/new", "bad"),
	} {
		r, err := client.Txn(ctx).Then(op).Commit()
		if err != nil {
			t.Fatal(err)
		}
		latest = r.Header.Revision
	}
	restore := func(args ...string) harness.Result {
		args = append([]string{"restore", "--from", url, "--before", "delete of t/*"}, args...)
		return harness.Run(t, timeout, t.TempDir(), nil, harness.Programs(t).Server, args...)
	}
	keys := []string{"--prefix", "t/", "--endpoints", n.URL(), "--yes"}
	if r := restore(keys...); r.Code != 128 || !strings.Contains(r.Err, "also needs --at or --revision") {
		t.Errorf("without a limit: exit code %d\n%s%s", r.Code, r.Out, r.Err)
	}
	for range 2 {
		r := restore(append(keys, "--revision", fmt.Sprint(latest))...)
		got, err := client.Get(ctx, "t/", clientv3.WithPrefix())
		if err != nil || r.Code != 0 || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "good" {
			t.Errorf("exit code %d, %v, %v\n%s%s", r.Code, got, err, r.Out, r.Err)
		}
	}
	var found struct {
		Revision int64
		Before   struct{ Revision int64 }
		Periods  []struct{ From string }
	}
	r := restore("--revision", fmt.Sprint(latest), "--dry-run", "-o", "json")
	if err := json.Unmarshal([]byte(r.Out), &found); err != nil || found.Revision != latest-3 || found.Before.Revision != latest-2 || len(found.Periods) != 1 {
		t.Errorf("exit code %d, %+v, %v\n%s%s", r.Code, found, err, r.Out, r.Err)
	}
}
