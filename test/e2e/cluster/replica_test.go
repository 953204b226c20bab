package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/test/harness"
)

func needsReplicas(t *testing.T) {
	t.Helper()
	if !onKeelson() || harness.Datastore(t) != "" {
		t.Skip("only a cluster of Keelson has read replicas")
	}
}

// wantReplicas waits until a member lists exactly these read replicas, all as learners.
func wantReplicas(t *testing.T, client *clientv3.Client, names ...string) {
	t.Helper()
	harness.Eventually(t, harness.SettleTimeout, fmt.Sprint("the replicas are ", names), func() error {
		list, err := client.MemberList(harness.Ctx(t))
		if err != nil {
			return err
		}
		var got []string
		for _, m := range list.Members {
			if m.IsLearner && keelsonpb.IsReplica(m) {
				got = append(got, m.Name)
			}
		}
		if slices.Sort(got); !slices.Equal(got, names) {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

// TestReplicasServeTheWholeAPI has two replicas, with mutual TLS. Their clients pass the checks for linearizability
// while a replica and the leader are killed, and they have their own permissions.
func TestReplicasServeTheWholeAPI(t *testing.T) {
	t.Parallel()
	needsReplicas(t)
	c := harness.StartCluster(t, harness.ClusterConfig{TLS: true, Args: harness.FastElectionFlags()})
	load := c.Load(t)
	replica, other := c.JoinReplica(t), c.JoinReplica(t)
	c.Launch(t, other)
	c.Start(t, replica)
	other.WaitServing(t, harness.SettleTimeout)
	load.AddMember(t, replica)
	load.AddMember(t, other)
	load.WaitCalls(t, someCalls)
	for _, m := range []*harness.Member{replica, c.Leader(t)} {
		m.Kill9(t)
		load.WaitCalls(t, someCalls)
		c.Start(t, m)
	}
	c.WaitHealthy(t)
	load.Finish(t)
	c.CheckSameData(t, c.Members...)

	client := c.Client(t, replica)
	wantReplicas(t, client, replica.Name, other.Name)
	if _, err := client.MemberPromote(harness.Ctx(t), replica.ID); err == nil || !strings.Contains(err.Error(), "never votes") {
		t.Errorf("promote a replica: %v", err)
	}
	if s := replica.WaitStatus(t); !s.IsLearner || keelsonpb.ReplicaOf(s) == nil {
		t.Errorf("the status of a replica is %v", s)
	}
	for _, path := range []string{"/readyz", "/kv/?children"} {
		if _, err := replica.Get(path); err != nil {
			t.Errorf("GET %s: %v", path, err)
		}
	}
	checkPermissionsOnReplica(t, c, replica)
}

func checkPermissionsOnReplica(t *testing.T, c *harness.Cluster, replica *harness.Member) {
	t.Helper()
	ctx, plain := harness.CtxFor(t, harness.SettleTimeout), c.Client(t, replica)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(plain.UserAdd(ctx, "root", "pw"))
	must(plain.UserGrantRole(ctx, "root", "root"))
	must(plain.RoleAdd(ctx, "some"))
	must(plain.RoleGrantPermission(ctx, "some", "a", "b", clientv3.PermissionType(clientv3.PermReadWrite)))
	must(plain.UserAdd(ctx, "ann", "pw"))
	must(plain.UserGrantRole(ctx, "ann", "some"))
	must(plain.AuthEnable(ctx))
	ann, root := c.ClientAs(t, "ann", "pw", replica), c.ClientAs(t, "root", "pw", replica)
	session, err := concurrency.NewSession(ann)
	must(nil, err)
	defer session.Orphan()
	must(nil, concurrency.NewMutex(session, "a-lock").Lock(ctx))
	must(ann.KeepAliveOnce(ctx, session.Lease()))
	must(ann.TimeToLive(ctx, session.Lease()))
	written, err := ann.Put(ctx, "a", "v")
	must(nil, err)
	if got := <-ann.Watch(ctx, "a", clientv3.WithRev(written.Header.Revision)); len(got.Events) != 1 {
		t.Errorf("the watch gets %v: %v", got.Events, got.Err())
	}
	_, put := ann.Put(ctx, "z", "v")
	_, get := ann.Get(ctx, "z")
	_, remove := ann.MemberRemove(ctx, replica.ID)
	for _, err := range []error{put, get, remove} {
		if !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("a call without permission: %v", err)
		}
	}
	snapshot, err := root.SnapshotWithVersion(ctx)
	must(nil, err)
	defer func() { _ = snapshot.Snapshot.Close() }()
	must(io.Copy(io.Discard, snapshot.Snapshot))
}

// TestCutOffReplica cuts a replica off until the leader has removed it. It serves what it can, keeps its data, and joins again.
func TestCutOffReplica(t *testing.T) {
	t.Parallel()
	needsReplicas(t)
	args := append(harness.FastElectionFlags(), "--read-replica-remove-after", "5s", "--autopilot-promote", "--max-learners", "0")
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 1, Proxied: true, Args: args})
	voter, replica := c.Members[0], c.JoinReplica(t)
	c.Start(t, replica)
	near, far := c.Client(t, voter), c.Client(t, replica)
	if _, err := far.Put(harness.Ctx(t), "k", "old"); err != nil {
		t.Fatal(err)
	}
	wantReplicas(t, near, replica.Name)
	c.Proxy.BreakBoth(voter.Index, replica.Index, harness.Fault{Cut: true})
	if _, err := near.Put(harness.Ctx(t), "k", "new"); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, harness.SettleTimeout, "the replica reports its lag", func() error {
		if s := keelsonpb.ReplicaOf(replica.WaitStatus(t)); !s.GetCutOff() || replica.Metric(t, "keelson_read_replica_lag_seconds") <= 5 {
			return fmt.Errorf("its status is %v", s)
		}
		return nil
	})
	kv := pb.NewKVClient(replica.Conn(t))
	_, get := kv.Range(harness.Ctx(t), &pb.RangeRequest{Key: []byte("k")})
	_, put := kv.Put(harness.Ctx(t), &pb.PutRequest{Key: []byte("k")})
	if !errors.Is(get, rpctypes.ErrGRPCNoLeader) || !errors.Is(put, rpctypes.ErrGRPCNoLeader) {
		t.Errorf("a linearizable read ends with %v, and a write with %v", get, put)
	}
	if _, err := replica.Get("/readyz"); err == nil || !strings.Contains(err.Error(), "cut off") {
		t.Errorf("/readyz: %v", err)
	}
	wantValue := func(want string, options ...clientv3.OpOption) {
		t.Helper()
		if got, err := far.Get(harness.Ctx(t), "k", options...); err != nil || string(got.Kvs[0].Value) != want {
			t.Errorf("the replica answers %v, %v; want %s", got, err, want)
		}
	}
	wantValue("old", clientv3.WithSerializable())

	wantReplicas(t, near)
	c.Proxy.Heal()
	if code, err := replica.Proc().Wait(harness.SettleTimeout); err != nil || code == 0 || !strings.Contains(replica.Log.String(), "its data is unchanged") {
		t.Fatalf("the removed replica exits with %d: %v", code, err)
	}
	replica.SetArgs("--auto-rejoin")
	c.Start(t, replica)
	wantReplicas(t, near, replica.Name)
	c.WaitHealthy(t)
	wantValue("new")
}

// TestReplicaNeedsUpgradedCluster lets a replica join a member of the last release, and an upgraded one next to it.
func TestReplicaNeedsUpgradedCluster(t *testing.T) {
	onlyLong(t)
	before, after := harness.LastRelease(t), harness.Programs(t).Server
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 2, Args: harness.FastElectionFlags(), Configure: func(place int, o *harness.Options) {
		if place < 2 {
			o.Binary = before
		}
	}})
	for i, want := range []string{"its release has no read replicas", "a member runs an earlier release"} {
		replica := c.JoinReplica(t)
		c.Launch(t, replica)
		if code, err := replica.Proc().Wait(harness.SettleTimeout); err != nil || code == 0 || !strings.Contains(replica.Log.String(), want) {
			t.Fatalf("the replica exits with %d: %v\n%s", code, err, replica.Log.String())
		}
		c.Members[i].Stop(t)
		c.Members[i].SetBinary(after)
		c.Members[i].SetArgs()
		c.Start(t, c.Members[i])
	}
	replica := c.JoinReplica(t)
	c.Start(t, replica)
	wantReplicas(t, c.Client(t, replica), replica.Name)
}

// TestSlowReplicaDelaysNoWrite restarts a replica behind a link that carries less than the clients write, as outpace
// does with a voter. The leader must neither slow down nor keep the log without limit.
func TestSlowReplicaDelaysNoWrite(t *testing.T) {
	onlyLong(t)
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 2, Proxied: true, Args: []string{"--quota-backend-bytes", fmt.Sprint(8 << 30)}})
	leader, slow := c.Leader(t), c.JoinReplica(t)
	client := c.Client(t, leader)
	c.Start(t, slow)
	slow.Stop(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var writer errgroup.Group
	writer.Go(func() error {
		for value := randomText(500 << 10); ctx.Err() == nil; {
			written, err := client.Put(t.Context(), "key", value)
			if err == nil && written.Header.Revision%50 == 0 {
				_, err = client.Compact(t.Context(), written.Header.Revision)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	throttle(c, slow, 2<<20)
	c.Launch(t, slow)
	harness.Eventually(t, joinTimeout, "the replica has lost the log", func() error {
		if !slow.Log.Contains("fallen behind the leader's raft log") {
			return errors.New("it still follows")
		}
		return nil
	})
	stop()
	if err := writer.Wait(); err != nil || leader.Log.Contains("delaying writes") {
		t.Errorf("a write has failed, or was delayed: %v", err)
	}
	// 512 MiB are some 1,050 writes. Those that were under way or not flushed come on top; a voter would get at least twice as many.
	if rev := leader.WaitStatus(t).Header.Revision; rev < 1000 || rev > 2000 {
		t.Errorf("the replica lost the log at revision %d", rev)
	}
	c.Proxy.Heal()
	c.WaitApplied(t, joinTimeout)
	c.WaitHealthy(t)
	c.CheckSameData(t, c.Members...)
	if c.Leader(t) == leader && leader.Metric(t, snapshotsSentMetric) > 0 {
		t.Error("the replica has fetched the state from the leader")
	}
}

// TestExportLeavesOutReplicas starts an etcd on the export of a cluster with more replicas than etcd allows learners.
func TestExportLeavesOutReplicas(t *testing.T) {
	onlyLong(t)
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 1})
	voter := c.Members[0]
	for range 2 {
		c.Start(t, c.JoinReplica(t))
	}
	if _, err := c.Client(t, c.Members[2]).Put(harness.Ctx(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Members {
		m.Stop(t)
	}
	to := filepath.Join(t.TempDir(), "etcd")
	if out := mustRun(t, voter, "export", "--data-dir", voter.Dir, "--to", to); !strings.Contains(out, "The read replica m3 is removed") {
		t.Errorf("the export says\n%s", out)
	}
	voter.Dir = to
	voter.SetBinary(harness.Programs(t).Etcd)
	c.Start(t, voter)
	if got, err := c.Client(t, voter).Get(harness.Ctx(t), "k"); err != nil || got.Count != 1 || len(c.MemberList(t, voter)) != 1 {
		t.Errorf("etcd answers %v, %v", got, err)
	}
}
