// Package backup tests the continuous backup of running clusters, in a directory and in a bucket.
package backup

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

var bucket = flag.Bool("bucket", false, "also test with a bucket of SeaweedFS, which install.sh installs")

// timeout is the timeout of one command, and of the backup to catch up.
const timeout = time.Minute

func TestMain(m *testing.M) { harness.Main(m, 4) }

// TestDirectory backs a cluster up into a directory. Both the backup and the data directories are encrypted.
func TestDirectory(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	testBackup(t, "file://"+filepath.ToSlash(t.TempDir()), nil, "--encryption-key=file://"+filepath.ToSlash(key))
}

// TestBucket tests the store, and then backs a cluster up into it, and one with encryption.
func TestBucket(t *testing.T) {
	if !*bucket {
		t.Skip("run make backup")
	}
	s := startSeaweedFS(t)
	url := s.createBucket(t)
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	env := append(os.Environ(), s.env...)
	r := harness.Run(t, 5*time.Minute, root, append(env, "KEELSON_TEST_BUCKET="+url), "go", "test", "-count=1", "-run", "TestBucket", "./internal/testing/blobtest")
	if r.Code != 0 {
		t.Fatal(r.Out, r.Err)
	}
	testBackup(t, strings.Replace(url, "backups", "backups/some/prefix", 1), s.env)
	testKeyChange(t, strings.Replace(url, "backups", "backups/encrypted", 1), s.env)
}

// moment is a revision with the hash that the cluster had there.
type moment struct {
	revision int64
	hash     uint32
}

// testBackup kills two members of a cluster, one after the other, while it is written to. Afterwards it restores the newest
// state and one from the middle, and compares both with what the cluster had. keys are flags with the key for all commands; the data directories are encrypted
// too then.
func testBackup(t *testing.T, url string, env []string, keys ...string) {
	flags := keys
	if len(keys) > 0 {
		flags = append(slices.Clone(keys), "--encrypt-data")
	}
	c := harness.StartCluster(t, harness.ClusterConfig{
		Args:      append(append(harness.FastElectionFlags(), "--backup="+url), flags...),
		Configure: func(_ int, o *harness.Options) { o.Env = env },
	})
	client := c.Client(t)
	var moments []moment
	for _, m := range c.Members[:2] {
		write(t, client)
		m.Kill9(t)
		revision := write(t, client)
		c.Start(t, m)
		r, err := client.HashKV(harness.Ctx(t), c.Members[2].ClientAddr, revision)
		if err != nil {
			t.Fatal(err)
		}
		moments = append(moments, moment{revision, r.Hash})
	}
	for _, want := range moments {
		restoreAndCompare(t, url, env, flags, want)
	}
	verifyAndPrune(t, c, url, env, keys)
}

// verifyAndPrune waits with "keelson backup now" for the last write, verifies the backup, and removes it.
func verifyAndPrune(t *testing.T, c *harness.Cluster, url string, env, flags []string) {
	t.Helper()
	keelson := func(result any, args ...string) {
		t.Helper()
		r := harness.Run(t, timeout, t.TempDir(), append(os.Environ(), env...), harness.Programs(t).Server, append(args, "-o", "json")...)
		if r.Code != 0 {
			t.Fatalf("%q: exit code %d: %s", args, r.Code, r.Err)
		}
		if err := json.Unmarshal([]byte(r.Out), result); err != nil {
			t.Fatalf("%q: %v in %s", args, err, r.Out)
		}
	}
	revision := write(t, c.Client(t))
	var now struct{ Backups []struct{ Store string } }
	if keelson(&now, "backup", "now", "--endpoints", c.Members[1].URL()); len(now.Backups) != 1 {
		t.Errorf("backup now: %+v", now)
	}
	var verified struct {
		Cluster           string `json:"cluster_id"`
		Revision, Objects int64
		Hash              uint32
	}
	keelson(&verified, append([]string{"backup", "verify", url}, flags...)...)
	if r, err := c.Client(t).HashKV(harness.Ctx(t), c.Members[0].ClientAddr, revision); err != nil || verified.Revision != revision || verified.Hash != r.Hash || verified.Objects < 3 {
		t.Errorf("backup verify: %+v, want %v, %v", verified, r, err)
	}
	for _, m := range c.Members {
		m.Kill9(t)
	}
	var pruned struct {
		Objects int
		Removed bool
	}
	if keelson(&pruned, "backup", "prune", url, "--all", "--cluster", verified.Cluster, "--yes"); !pruned.Removed || pruned.Objects < 3 {
		t.Errorf("backup prune: %+v", pruned)
	}
	if r := harness.Run(t, timeout, t.TempDir(), append(os.Environ(), env...), harness.Programs(t).Server, "backup", "list", url); !strings.Contains(r.Err, "there is no backup") {
		t.Errorf("backup list after the backup was removed: %s%s", r.Out, r.Err)
	}
}

// write writes some keys and returns the last revision. A write that fails because its member was killed is repeated.
func write(t *testing.T, client *clientv3.Client) (revision int64) {
	t.Helper()
	ctx := harness.CtxFor(t, timeout)
	for i := range 100 {
		for {
			r, err := client.Put(ctx, fmt.Sprintf("key-%d", i%30), strings.Repeat("value", i))
			if err == nil {
				revision = r.Header.Revision
				break
			}
			if ctx.Err() != nil {
				t.Fatal(err)
			}
		}
	}
	return revision
}

// restoreAndCompare restores a revision as soon as the backup has it, and compares the hash of a server on the result.
func restoreAndCompare(t *testing.T, url string, env, flags []string, want moment) {
	t.Helper()
	programs, dir := harness.Programs(t), filepath.Join(t.TempDir(), "restored")
	harness.Eventually(t, timeout, "restore the backup", func() error {
		r := harness.Run(t, timeout, t.TempDir(), append(os.Environ(), env...), programs.Server, append([]string{"restore", "--from", url,
			"--revision", fmt.Sprint(want.revision), "--data-dir", dir, "-o", "json"}, flags...)...)
		if r.Code != 0 {
			return errors.New(r.Err)
		}
		var result struct{ Revision int64 }
		if err := json.Unmarshal([]byte(r.Out), &result); err != nil {
			t.Fatalf("%v in %s", err, r.Out)
		}
		if result.Revision != want.revision {
			return errors.Join(fmt.Errorf("the backup has revision %d, want %d", result.Revision, want.revision), os.RemoveAll(dir))
		}
		return nil
	})
	n := harness.Start(t, harness.Options{Dir: dir, Args: flags})
	r, err := n.Client(t).HashKV(harness.Ctx(t), n.ClientAddr, 0)
	if err != nil || r.Hash != want.hash || r.Header.Revision != want.revision {
		t.Errorf("restored %v, %v; want %+v", r, err, want)
	}
}
