package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// listLimit is the number of keys in a page of an informer's list.
const listLimit = 20

// informer keeps a copy of all keys with a prefix, as the API servers and clients of Kubernetes do: it lists them in pages of one
// revision, watches from there, continues a watch that has ended at the last revision, and lists again only if that is compacted.
type informer struct {
	prefix string

	mu       sync.Mutex
	keys     map[string]string // value and revision by key
	revision int64             // of the copy
	lists    int               // how often it has listed the keys
	broken   error             // the first revision that went back
}

// startInformer starts an informer, which ends with the test.
func startInformer(t *testing.T, client *clientv3.Client, prefix string) *informer {
	t.Helper()
	i := &informer{prefix: prefix}
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		for ctx.Err() == nil {
			if i.list(ctx, client) == nil {
				i.watch(ctx, client)
			}
		}
	})
	t.Cleanup(func() { cancel(); group.Wait() })
	return i
}

// list replaces the copy.
func (i *informer) list(ctx context.Context, client *clientv3.Client) error {
	keys, from, revision := map[string]string{}, i.prefix, int64(0)
	for more := true; more; {
		r, err := client.Get(ctx, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(i.prefix)), clientv3.WithLimit(listLimit), clientv3.WithRev(revision))
		if err != nil {
			return err
		}
		if revision == 0 {
			revision = r.Header.Revision
		}
		for _, kv := range r.Kvs {
			keys[string(kv.Key)], from = describe(kv.Value, kv.ModRevision), string(kv.Key)+"\x00"
		}
		more = r.More
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.advance(revision)
	i.keys, i.lists = keys, i.lists+1
	return nil
}

// watch applies changes to the copy until the revision after it is compacted.
func (i *informer) watch(ctx context.Context, client *clientv3.Client) {
	for ctx.Err() == nil {
		watching, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
		for r := range client.Watch(watching, i.prefix, clientv3.WithPrefix(), clientv3.WithRev(i.revision+1)) {
			if errors.Is(r.Err(), rpctypes.ErrCompacted) {
				cancel()
				return
			}
			i.apply(r.Events)
		}
		cancel()
	}
}

func (i *informer) apply(events []*clientv3.Event) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, e := range events {
		i.advance(e.Kv.ModRevision)
		if e.Type == clientv3.EventTypeDelete {
			delete(i.keys, string(e.Kv.Key))
		} else {
			i.keys[string(e.Kv.Key)] = describe(e.Kv.Value, e.Kv.ModRevision)
		}
	}
}

// advance sets the revision of the copy. The caller holds mu.
func (i *informer) advance(revision int64) {
	if revision < i.revision && i.broken == nil {
		i.broken = fmt.Errorf("revision %d follows revision %d", revision, i.revision)
	}
	i.revision = revision
}

func describe(value []byte, revision int64) string { return fmt.Sprintf("%s at %d", value, revision) }

// await waits until the cluster has a number of keys and the copy is equal to them. It returns how often the informer has listed them.
func (i *informer) await(t *testing.T, client *clientv3.Client, count int) (lists int) {
	t.Helper()
	harness.Eventually(t, timeout, "the informer has the state of the cluster", func() error {
		r, err := client.Get(harness.Ctx(t), i.prefix, clientv3.WithPrefix())
		if err != nil {
			return err
		}
		want := map[string]string{}
		for _, kv := range r.Kvs {
			want[string(kv.Key)] = describe(kv.Value, kv.ModRevision)
		}
		i.mu.Lock()
		defer i.mu.Unlock()
		if lists = i.lists; !maps.Equal(i.keys, want) || len(want) != count {
			return fmt.Errorf("it has %v at revision %d, the cluster %v, want %d keys", i.keys, i.revision, want, count)
		}
		return i.broken
	})
	return lists
}

// writePods writes, changes and deletes objects, and returns the last revision. Each round leaves 15 more; the first one 30.
func writePods(t *testing.T, client *clientv3.Client, round string) (revision int64) {
	t.Helper()
	ctx := harness.CtxFor(t, timeout)
	for n := range 60 {
		op := clientv3.OpPut(fmt.Sprintf("/registry/pods/%s-%d", round, n), round)
		switch n % 4 {
		case 1:
			op = clientv3.OpPut(fmt.Sprint("/registry/pods/shared-", n), round)
		case 2:
			op = clientv3.OpDelete(fmt.Sprintf("/registry/pods/%s-%d", round, n-2))
		}
		r, err := client.Txn(ctx).Then(op).Commit()
		if err != nil {
			t.Fatal(err)
		}
		revision = r.Header.Revision
	}
	return revision
}

// TestInformersSurviveRestores restores a prefix of a running cluster, which informers see as changes. Then it restores the whole
// cluster to a moment before its last writes, and the informers must see that those writes are gone.
func TestInformersSurviveRestores(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.ToSlash(t.TempDir())
	c := harness.StartCluster(t, harness.ClusterConfig{Args: append(harness.FastElectionFlags(), "--backup="+url)})
	client := c.Client(t)
	keelson := func(args ...string) {
		t.Helper()
		if r := harness.Run(t, timeout, t.TempDir(), nil, harness.Programs(t).Server, args...); r.Code != 0 {
			t.Fatalf("%q: exit code %d\n%s%s", args, r.Code, r.Out, r.Err)
		}
	}
	keelson("backup", "now", "--endpoints", c.Members[0].URL())
	var informers []*informer
	var founders []string
	for _, m := range c.Members {
		informers = append(informers, startInformer(t, c.Client(t, m), "/registry/pods/"))
		founders = append(founders, m.Name+"="+m.AdvertisedURL())
	}
	revision := writePods(t, client, "kept")
	if _, err := client.Delete(harness.Ctx(t), "/registry/", clientv3.WithPrefix()); err != nil {
		t.Fatal(err)
	}
	keelson("restore", "--from", url, "--revision", fmt.Sprint(revision), "--prefix", "/registry/", "--endpoints", c.Members[0].URL(), "--yes")
	for _, i := range informers {
		if lists := i.await(t, client, 30); lists != 1 {
			t.Errorf("an informer has listed the keys %d times", lists)
		}
	}

	now, err := client.Get(harness.Ctx(t), "/")
	if err != nil {
		t.Fatal(err)
	}
	writePods(t, client, "lost")
	for _, i := range informers {
		i.await(t, client, 45)
	}
	keelson("backup", "now", "--endpoints", c.Members[0].URL())
	for _, m := range c.Members {
		m.Kill9(t)
	}
	for _, m := range c.Members {
		m.Wipe(t)
		keelson("restore", "--from", url, "--revision", fmt.Sprint(now.Header.Revision), "--bump-revision", "1000000", "--mark-compacted",
			"--name", m.Name, "--data-dir", m.Dir, "--initial-advertise-peer-urls", m.AdvertisedURL(), "--initial-cluster", strings.Join(founders, ","))
	}
	for _, m := range c.Members { // only now, because two of them begin a second backup
		c.Launch(t, m)
	}
	for _, i := range informers {
		if lists := i.await(t, client, 30); lists != 2 {
			t.Errorf("an informer has listed the keys %d times", lists)
		}
	}
	writePods(t, client, "new")
	for _, i := range informers {
		i.await(t, client, 45)
	}
}
