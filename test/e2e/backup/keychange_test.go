package backup

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// writeKeys writes a file for --encryption-key with keys that consist of one repeated byte each.
func writeKeys(t *testing.T, path string, keys ...string) {
	t.Helper()
	var lines []string
	for _, key := range keys {
		lines = append(lines, base64.StdEncoding.EncodeToString([]byte(strings.Repeat(key, 32))))
	}
	// Replaced at once, so that a server never reads half of it.
	err := os.WriteFile(path+".new", []byte(strings.Join(lines, "\n")), 0o600)
	if err = errors.Join(err, os.Rename(path+".new", path)); err != nil {
		t.Fatal(err)
	}
}

func TestKeyChange(t *testing.T) {
	t.Parallel()
	testKeyChange(t, "file://"+filepath.ToSlash(t.TempDir()), nil)
}

// testKeyChange changes the key of an encrypted backup while the cluster writes it. Both keys together restore everything, and the new one
// is sufficient as soon as the objects from before the change are gone.
func testKeyChange(t *testing.T, url string, env []string) {
	dir := t.TempDir()
	flag := func(name string) string {
		return "--encryption-key=file://" + filepath.ToSlash(filepath.Join(dir, name))
	}
	writeKeys(t, filepath.Join(dir, "server"), "a")
	writeKeys(t, filepath.Join(dir, "old"), "a")
	writeKeys(t, filepath.Join(dir, "new"), "b")
	n := harness.Start(t, harness.Options{Args: []string{"--backup=" + url, flag("server")}, Env: env})
	keelson := func(args ...string) harness.Result {
		t.Helper()
		return harness.Run(t, timeout, t.TempDir(), append(os.Environ(), env...), harness.Programs(t).Server, args...)
	}
	// store writes a key, and returns when it is in the backup.
	store := func(value string) {
		t.Helper()
		if _, err := n.Client(t).Put(harness.Ctx(t), "key", value); err != nil {
			t.Fatal(err)
		}
		if r := keelson("backup", "now", "--endpoints", n.URL()); r.Code != 0 {
			t.Fatalf("exit code %d\n%s%s", r.Code, r.Out, r.Err)
		}
	}
	store("before")
	if r := keelson("backup", "verify", url, flag("new")); r.Code == 0 || !strings.Contains(r.Err, "key") {
		t.Errorf("verify with another key: exit code %d\n%s%s", r.Code, r.Out, r.Err)
	}
	writeKeys(t, filepath.Join(dir, "server"), "b", "a")
	harness.Eventually(t, timeout, "the server uses the new key", func() error {
		store("meanwhile")
		if r := keelson("backup", "verify", url, flag("old")); r.Code == 0 {
			return errors.New("the old key is still sufficient")
		}
		return nil
	})
	store("after")
	restored := filepath.Join(dir, "restored")
	if r := keelson("restore", "--from", url, "--data-dir", restored, flag("server")); r.Code != 0 {
		t.Fatalf("restore with both keys: exit code %d\n%s%s", r.Code, r.Out, r.Err)
	}
	checkValue(t, harness.Start(t, harness.Options{Dir: restored}).Client(t), "after")

	var list struct {
		Cluster string `json:"cluster_id"`
	}
	if r := keelson("backup", "list", url, "-o", "json"); json.Unmarshal([]byte(r.Out), &list) != nil {
		t.Fatalf("exit code %d\n%s%s", r.Code, r.Out, r.Err)
	}
	if r := keelson("backup", "prune", url, "--all", "--cluster", list.Cluster, "--yes"); r.Code != 0 || !strings.Contains(r.Err, "still wrote this backup") {
		t.Fatalf("prune: exit code %d\n%s%s", r.Code, r.Out, r.Err)
	}
	store("new base")
	if r := keelson("backup", "verify", url, flag("new")); r.Code != 0 {
		t.Errorf("verify with the new key alone: exit code %d\n%s%s", r.Code, r.Out, r.Err)
	}
}

func checkValue(t *testing.T, client *clientv3.Client, want string) {
	t.Helper()
	r, err := client.Get(harness.Ctx(t), "key")
	if err != nil || len(r.Kvs) != 1 || string(r.Kvs[0].Value) != want {
		t.Errorf("%v, %v; want %q", r, err, want)
	}
}
