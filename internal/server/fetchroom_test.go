package server

import (
	"crypto/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/keelson-db/keelson/internal/raft/catchup"
)

// setFree makes a member's volume of 100 GiB report so many free MiB.
func (m *testMember) setFree(mib uint64) {
	m.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: mib << 20, TotalBytes: 100 << 30})
}

// halt stops a member and waits for it.
func (m *testMember) halt() {
	m.stop()
	<-m.ended
}

// connect returns a connection to a member whose calls wait until it serves.
func (m *testMember) connect(t *testing.T) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(m.client, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// await waits until a condition holds for a member.
func (m *testMember) await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	again, timeout := time.NewTicker(10*time.Millisecond), time.After(2*time.Minute)
	defer again.Stop()
	for !holds() {
		select {
		case <-again.C:
		case <-timeout:
			t.Fatalf("timed out until %s; the log:\n%s", what, m.log.String())
		}
	}
}

func (m *testMember) awaitLog(t *testing.T, text string, times int) {
	t.Helper()
	m.await(t, "it logs "+text, func() bool { return strings.Count(m.log.String(), text) >= times })
}

// segments returns the names of the files of a member's raft log.
func (m *testMember) segments(t *testing.T) []string {
	t.Helper()
	names, err := m.fs.List("d/member/wal")
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !isSegment(name) })
}

// overwrite leaves random values of 1 MiB in the first keys, after writing them so many times, and compacts.
func (c *testCluster) overwrite(keys, times int) {
	c.t.Helper()
	c.put(0, "is there a leader?")
	conn, value := c.members[0].connect(c.t), make([]byte, 1<<20)
	kv, ctx := pb.NewKVClient(conn), c.t.Context()
	// On a busy machine a request may time out, and these can be repeated.
	c.members[0].await(c.t, "all keys are deleted", func() bool {
		_, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		return err == nil
	})
	for i := range keys * times {
		rand.Read(value)
		c.members[0].await(c.t, "a key is written and compacted", func() bool {
			put, err := kv.Put(ctx, &pb.PutRequest{Key: []byte{byte(1 + i%keys)}, Value: value})
			if err == nil {
				_, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: put.Header.Revision, Physical: true})
			}
			return err == nil
		})
	}
}

// leaveBehind stops the last member with a state of so many MiB, and lets the others, whose disks are short, move on
// to a state of 4 MiB and drop the log that it needs.
func leaveBehind(t *testing.T, stateMiB int) (*testCluster, *testMember) {
	t.Helper()
	// Values this large outlast the short election timeout of other tests under the race detector.
	c := newTestCluster(t, "--heartbeat-interval=100", "--election-timeout=1000")
	behind := c.members[2]
	c.overwrite(stateMiB, 1)
	c.put(2, "the member has its state")
	behind.halt()
	for i, m := range c.members[:2] {
		m.halt()
		m.setFree(270)
		c.start(i)
	}
	needed := [...]string{slices.Max(c.members[0].segments(t)), slices.Max(c.members[1].segments(t))}
	c.overwrite(4, 12)
	for i, m := range c.members[:2] {
		m.await(t, "it has truncated its log", func() bool { return slices.Min(m.segments(t)) > needed[i] })
	}
	return c, behind
}

func TestMemberWaitsForRoomAndFetchesOnShortDisk(t *testing.T) {
	t.Parallel()
	c, m := leaveBehind(t, 1)
	m.setFree(9)
	c.start(2)
	client := pb.NewMaintenanceClient(m.connect(t))
	m.await(t, "its status names the disk", func() bool {
		status, err := client.Status(t.Context(), new(pb.StatusRequest))
		return err == nil && catchup.Of(status) != nil && catchup.Of(status).MissingBytes > 0
	})
	m.awaitLog(t, "its disk lacks", 1)
	m.setFree(400)
	m.awaitLog(t, "installed a fetched snapshot", 1)
	c.members[0].halt()
	c.put(1, "the member is needed for the quorum")
	if strings.Contains(m.log.String(), "outdated state") {
		t.Error("the member has discarded a state that made no room")
	}
}

func TestOutdatedStateMakesRoom(t *testing.T) {
	t.Parallel()
	c, m := leaveBehind(t, 12)
	m.setFree(9)
	c.members[0].halt()
	c.start(2)
	m.awaitLog(t, "its disk lacks", 1)
	m.halt()
	if strings.Contains(m.log.String(), "outdated state") {
		t.Fatal("the member has discarded one of the last two copies")
	}

	c.start(0)
	quorum := pb.NewKVClient(c.members[0].connect(t))
	m.await(t, "the others are a quorum", func() bool {
		_, err := quorum.Range(t.Context(), &pb.RangeRequest{Key: []byte("k")})
		return err == nil
	})
	c.start(2)
	m.awaitLog(t, "deleting this member's outdated state", 1)
	m.halt() // the disk still reports no room, so this interrupts the replacement
	m.setFree(400)
	c.start(2)
	m.awaitLog(t, "installed a fetched snapshot", 1)
	c.members[0].halt()
	c.put(1, "the member is needed for the quorum")
}
