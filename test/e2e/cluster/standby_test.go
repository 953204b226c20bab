package cluster

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/test/harness"
)

// says runs a command of the binary and checks its exit code and some parts of its output.
func says(t *testing.T, code int, args []string, parts ...string) {
	t.Helper()
	r := harness.Run(t, harness.SettleTimeout, t.TempDir(), nil, harness.Programs(t).Server, args...)
	for _, part := range parts {
		if r.Code != code || !strings.Contains(r.Out+r.Err, part) {
			t.Fatalf("keelson %v: want exit code %d and %q, got %d\n%s%s", args, code, part, r.Code, r.Out, r.Err)
		}
	}
}

func awaitBackupWriter(t *testing.T, m *harness.Member) {
	t.Helper()
	harness.Eventually(t, harness.SettleTimeout, m.Name+" writes the backup", func() error {
		if b := keelsonpb.BackupsOf(m.WaitStatus(t)); len(b) != 1 || !b[0].Writing || !b[0].Current() {
			return fmt.Errorf("it reports %v", b)
		}
		return nil
	})
}

// TestReplicaAsStandby lets a replica take the side jobs, cuts it off, and makes a cluster from it.
func TestReplicaAsStandby(t *testing.T) {
	t.Parallel()
	needsReplicas(t)
	store, file := "file://"+t.TempDir(), filepath.Join(t.TempDir(), "copy.db")
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 1, Proxied: true, Args: append(harness.FastElectionFlags(), "--backup", store)})
	voter, replica := c.Members[0], c.JoinReplica(t)
	c.Start(t, replica)
	near, far := "--endpoints="+voter.URL(), "--endpoints="+replica.URL()
	if _, err := c.Client(t, replica).Put(harness.Ctx(t), "k", "old"); err != nil {
		t.Fatal(err)
	}
	awaitBackupWriter(t, replica)
	says(t, 0, []string{"member", "list", near}, "  replica  ")
	says(t, 1, []string{"member", "promote", replica.Name, near}, "Error: the member is a read replica")
	says(t, 0, []string{"status", far}, "read replica", "at most")
	says(t, 0, []string{"backup", "now", file, near + "," + voter.URL()}, "from the read replica")
	says(t, 0, []string{"backup", "now", file, near}, file+". Restore")

	c.Proxy.BreakBoth(voter.Index, replica.Index, harness.Fault{Cut: true})
	lost, err := c.Client(t, voter).Put(harness.Ctx(t), "k", "lost")
	if err != nil {
		t.Fatal(err)
	}
	awaitBackupWriter(t, voter)
	says(t, 0, []string{"backup", "now", file, far, near}, file+". Restore")
	says(t, 1, []string{"backup", "now", file, far}, "may lack acknowledged writes")

	voter.Kill9(t)
	replica.Kill9(t)
	says(t, 0, []string{"recover", "--yes", "--data-dir", replica.Dir}, "its last write is from", "up to revision 2, and goes on from revision 1000000002")
	c.Start(t, replica)
	client := c.Client(t, replica)
	if got := <-client.Watch(harness.Ctx(t), "k", clientv3.WithRev(lost.Header.Revision+1)); !errors.Is(got.Err(), rpctypes.ErrCompacted) {
		t.Errorf("a watcher that has seen the lost write gets %v, %v", got.Events, got.Err())
	}
	put, err := pb.NewKVClient(replica.Conn(t)).Put(harness.Ctx(t), &pb.PutRequest{Key: []byte("k"), PrevKv: true})
	if err != nil || string(put.PrevKv.Value) != "old" {
		t.Fatalf("the first write returns %v, %v", put, err)
	}
	says(t, 0, []string{"backup", "now", far}, "is in the backup")
	says(t, 0, []string{"restore", "--dry-run", "--from", store, "--at", time.Now().Format(time.RFC3339Nano)}, "1000000003")
}
