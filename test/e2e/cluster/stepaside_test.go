package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/test/harness"
)

// awaitNotReady writes through other members until a sick one fails /readyz. Its /livez must keep answering, because a
// restart would not help.
func awaitNotReady(t *testing.T, sick *harness.Member, others *clientv3.Client) {
	t.Helper()
	harness.Eventually(t, harness.SettleTimeout, sick.Name+" fails /readyz", func() error {
		if _, err := others.Put(harness.Ctx(t), "load", "v"); err != nil {
			return err
		}
		if _, err := sick.Get("/readyz"); err == nil {
			return errors.New("it is ready")
		}
		return nil
	})
	for _, probe := range []string{"/livez", "/health?serializable=true"} {
		if _, err := sick.Get(probe); err != nil {
			t.Errorf("%s: %v", probe, err)
		}
	}
}

// wantCallsSucceed makes calls that are spread over all endpoints of a client. None may fail, or take effect twice.
func wantCallsSucceed(t *testing.T, client *clientv3.Client, key string) {
	t.Helper()
	for version := int64(1); version <= 9; version++ {
		if _, err := client.Put(harness.Ctx(t), key, "v"); err != nil {
			t.Fatalf("put %d: %v", version, err)
		}
		got, err := client.Get(harness.Ctx(t), key)
		if err != nil || got.Kvs[0].Version != version {
			t.Fatalf("get %d: %v, %v", version, got, err)
		}
	}
}

func othersThan(c *harness.Cluster, sick *harness.Member) (others []*harness.Member) {
	for _, m := range c.Members {
		if m != sick {
			others = append(others, m)
		}
	}
	return others
}

func TestFullMemberStepsAside(t *testing.T) {
	t.Parallel()
	if !onKeelson() {
		t.Skip("etcd exits on a full disk")
	}
	c, disks := startWithDisks(t, harness.FastElectionFlags()...)
	all := c.Client(t, c.Members...)
	for round := range 2 {
		full := c.Followers(t)[0]
		if round == 1 {
			full = c.Leader(t)
		}
		key := fmt.Sprint("key", round)
		watcher := c.Client(t, full)
		events := watcher.Watch(t.Context(), key, clientv3.WithCreatedNotify())
		<-events
		watcher.SetEndpoints(c.Endpoints()...)

		disks[full.Index].Fill(true)
		awaitNotReady(t, full, c.Client(t, othersThan(c, full)...))
		wantCallsSucceed(t, all, key)
		select {
		case got := <-events:
			if len(got.Events) == 0 || got.Events[0].Kv.Version != 1 {
				t.Errorf("the watcher of the full member gets %+v", got)
			}
		case <-harness.Ctx(t).Done():
			t.Error("the watcher of the full member gets no events")
		}
		_, err := pb.NewKVClient(full.Conn(t)).Put(harness.Ctx(t), &pb.PutRequest{Key: []byte(key)})
		if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "disk is full") {
			t.Errorf("a client that does not retry gets %v", err)
		}
		if _, err := c.Client(t, full).Get(harness.Ctx(t), key, clientv3.WithSerializable()); err != nil {
			t.Errorf("a serializable read: %v", err)
		}

		disks[full.Index].Fill(false)
		c.WaitHealthy(t)
	}
	c.CheckSameData(t, c.Members...)
}

// TestSilentMemberDoesNotCountAsFull fills a member that cannot reach one of the other two. It must not conclude that
// the cluster needs its disk.
func TestSilentMemberDoesNotCountAsFull(t *testing.T) {
	t.Parallel()
	if !onKeelson() {
		t.Skip("etcd exits on a full disk")
	}
	disks := []*harness.Disk{harness.NewDisk(t), harness.NewDisk(t), harness.NewDisk(t)}
	c := harness.StartCluster(t, harness.ClusterConfig{
		Proxied: true, Args: harness.FastElectionFlags(),
		Configure: func(place int, opt *harness.Options) { opt.Dir = disks[place].Path("member") },
	})
	followers := c.Followers(t)
	full, silent := followers[0], followers[1]
	c.Proxy.BreakBoth(full.Index, silent.Index, harness.Fault{Cut: true})
	disks[full.Index].Fill(true)
	defer disks[full.Index].Fill(false)
	others := c.Client(t, othersThan(c, full)...)
	awaitNotReady(t, full, others)
	// The member logs this when a read has timed out, which takes longer than to ask the others about their disks.
	harness.Eventually(t, harness.SettleTimeout, "the full member has been behind for a while", func() error {
		if !full.Log.Contains("this member is behind the cluster") {
			return errors.New("it has not")
		}
		return nil
	})
	wantCallsSucceed(t, others, "key")
}

// wantStepsAside makes a follower sick, and checks that a client which knows all endpoints keeps working.
func wantStepsAside(t *testing.T, c *harness.Cluster, sick *harness.Member, sicken func()) {
	t.Helper()
	if !onKeelson() {
		t.Skip("etcd lets the calls that reach a sick member time out")
	}
	all := c.Client(t, c.Members...)
	wantCallsSucceed(t, all, "before")
	sicken()
	awaitNotReady(t, sick, c.Client(t, othersThan(c, sick)...))
	harness.Eventually(t, harness.SettleTimeout, "the member steps aside", func() error {
		ctx := metadata.AppendToOutgoingContext(harness.CtxFor(t, time.Second), "client-api-version", "3.7")
		_, err := pb.NewKVClient(sick.Conn(t)).Range(ctx, &pb.RangeRequest{Key: []byte("load")})
		if !strings.Contains(fmt.Sprint(err), "use another member") {
			return errors.Join(errors.New("it does not"), err)
		}
		return nil
	})
	wantCallsSucceed(t, all, "during")
}

func TestMemberWithStuckDiskStepsAside(t *testing.T) {
	t.Parallel()
	c, disks := startWithDisks(t, harness.FastElectionFlags()...)
	stuck := c.Followers(t)[0]
	defer disks[stuck.Index].Resume()
	wantStepsAside(t, c, stuck, disks[stuck.Index].Hang)
}

func TestPartitionedMemberStepsAside(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, harness.ClusterConfig{Proxied: true, Args: harness.FastElectionFlags()})
	alone := c.Followers(t)[0]
	wantStepsAside(t, c, alone, func() {
		for _, m := range othersThan(c, alone) {
			c.Proxy.BreakBoth(alone.Index, m.Index, harness.Fault{Cut: true})
		}
	})
}

// TestCommitDurationShowsSlowDisk checks the histogram on which etcd's alert for slow commits rests.
func TestCommitDurationShowsSlowDisk(t *testing.T) {
	t.Parallel()
	const writes, delay = 3, 300 * time.Millisecond
	disk := harness.NewDisk(t)
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 1, Configure: func(_ int, opt *harness.Options) {
		opt.Dir = disk.Path("member")
	}})
	disk.DelaySync(delay)
	defer disk.DelaySync(0)
	client := c.Client(t)
	for range writes {
		if _, err := client.Put(harness.Ctx(t), "k", "v"); err != nil {
			t.Fatal(err)
		}
	}
	text, err := c.Members[0].Get("/metrics")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(text, "\netcd_disk_backend_commit_duration_seconds_sum ")
	var sum float64
	if _, err := fmt.Sscan(rest, &sum); err != nil || sum < writes*delay.Seconds() {
		t.Errorf("%d commits were delayed by %v each, and the histogram has %v s: %v", writes, delay, sum, err)
	}
}
