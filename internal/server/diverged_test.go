package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/service/maintenance"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// testCluster is a cluster of three members with disks in memory, connected over loopback.
type testCluster struct {
	t       *testing.T
	members [3]*testMember
}

// testMember is a member of a testCluster.
type testMember struct {
	fs           *vfs.MemFS
	client, peer string   // addresses
	flags        []string // for every start
	log          logBuffer
	stop         context.CancelFunc
	ended        chan error
}

// logBuffer collects log lines. It is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (t *logBuffer) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.buf.Write(p)
}

func (t *logBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.buf.String()
}

// freeAddress returns an address on which no process listens.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func newTestCluster(t *testing.T, flags ...string) *testCluster {
	t.Helper()
	c := &testCluster{t: t}
	for i := range c.members {
		c.members[i] = &testMember{fs: vfs.NewMem(), client: freeAddress(t), peer: freeAddress(t), flags: flags}
	}
	for i := range c.members {
		c.start(i)
	}
	t.Cleanup(func() {
		for _, m := range c.members {
			m.stop()
			<-m.ended
		}
	})
	return c
}

// start runs a member until it is stopped or fails.
func (c *testCluster) start(i int, more ...string) {
	c.t.Helper()
	m := c.members[i]
	var all []string
	for j, other := range c.members {
		all = append(all, fmt.Sprintf("m%d=http://%s", j, other.peer))
	}
	client, peer := "http://"+m.client, "http://"+m.peer
	cluster := "--initial-cluster=" + strings.Join(all, ",")
	if slices.Contains(m.flags, "--read-replica") {
		cluster = "--join=http://" + c.members[0].peer
	}
	conf, err := config.Parse(append([]string{
		"--name", fmt.Sprint("m", i), "--data-dir", "d", "--heartbeat-interval", "20", "--election-timeout", "200", "--compare-interval", "1s",
		"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
		cluster,
	}, append(more, m.flags...)...), nil, "keelson")
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	m.stop, m.ended = stop, ended
	go func() {
		ended <- Serve(ctx, conf, Env{FS: m.fs, Seed: rand.Uint64(), Log: slog.New(slog.NewTextHandler(&m.log, nil)), Listen: ListenFunc(conf)})
		close(ended)
	}()
}

// put puts a key through a member and retries until the member accepts it.
func (c *testCluster) put(i int, key string) {
	c.t.Helper()
	conn, err := grpc.NewClient(c.members[i].client, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	again := time.NewTicker(10 * time.Millisecond)
	defer again.Stop()
	for { // there may be no leader yet, or the member may still be a learner
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key)}, grpc.WaitForReady(true))
		switch {
		case err == nil:
			return
		case ctx.Err() != nil:
			c.t.Fatalf("put through member %d: %v", i, err)
		}
		<-again.C
	}
}

// alarms returns the alarms that a member lists.
func (c *testCluster) alarms(i int) []*pb.AlarmMember {
	c.t.Helper()
	conn, err := grpc.NewClient(c.members[i].client, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	resp, err := pb.NewMaintenanceClient(conn).Alarm(c.t.Context(), &pb.AlarmRequest{Action: pb.AlarmRequest_GET})
	if err != nil {
		c.t.Fatal(err)
	}
	return resp.Alarms
}

// corruptState adds a key to the state of a stopped member without a log entry, as a software or memory error might.
func (c *testCluster) corruptState(i int, key string) {
	c.t.Helper()
	e, err := storage.Open(storage.Options{FS: c.members[i].fs, Dir: c.members[i].fs.PathJoin("d", stateDir)})
	if err != nil {
		c.t.Fatal(err)
	}
	keys, err := mvcc.Open(e, mvcc.Options{})
	if err != nil {
		c.t.Fatal(err)
	}
	b := e.NewBatch()
	defer b.Close()
	w := keys.Begin(b)
	tx := w.NewTx()
	tx.Put([]byte(key), []byte("x"), 0)
	tx.End()
	w.Finish()
	if err := e.Commit(b); err != nil {
		c.t.Fatal(err)
	}
	w.Publish()
	if err := errors.Join(e.Flush(), e.Close()); err != nil {
		c.t.Fatal(err)
	}
}

// TestDivergedMemberStopsAndRejoins changes the state of one member. The member must log the key that differs and
// stop, without an alarm. It must stop again after a restart, and work again after it has rejoined with a snapshot.
func TestDivergedMemberStopsAndRejoins(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	const odd = 2
	for i := range c.members {
		c.put(i, "a")
	}
	m := c.members[odd]
	m.stop()
	if err := <-m.ended; err != nil {
		t.Fatal(err)
	}
	c.corruptState(odd, "stray")
	for _, words := range []string{`key \"stray\"`, "before it was restarted"} {
		c.start(odd)
		err := <-m.ended
		if !errors.Is(err, maintenance.ErrDiverged) {
			t.Fatalf("a member that differs ends with %v", err)
		}
		if told := m.log.String() + strings.ReplaceAll(err.Error(), `"`, `\"`); !strings.Contains(told, words) {
			t.Errorf("the member does not say %s:\n%s", words, told)
		}
	}
	if all := c.alarms(0); len(all) > 0 {
		t.Errorf("the alarms are %v", all)
	}
	c.put(0, "meanwhile")
	c.start(odd, "--auto-rejoin")
	c.put(odd, "b") // it serves again
	if strings.Contains(c.members[0].log.String(), "differs") || strings.Contains(c.members[1].log.String(), "differs") {
		t.Error("a member that does not differ says that it does")
	}
}
