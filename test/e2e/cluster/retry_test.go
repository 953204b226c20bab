package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/test/harness"
)

// writeTimeout is the timeout of a write. It is longer than any fault in these tests, so every write must succeed.
const writeTimeout = time.Minute

// responseCounter counts the responses that etcd's client library receives, including those that it hides by retrying a
// write.
type responseCounter struct {
	// anonymous hides that the client is etcd's, so that a member keeps its calls waiting instead of stepping aside.
	anonymous bool

	mu        sync.Mutex
	responses map[string]map[codes.Code]int // by method
}

// client opens a client with the library's own retry policy.
func (a *responseCounter) client(t testing.TB, members ...*harness.Member) *clientv3.Client {
	t.Helper()
	config := clientv3.Config{Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(a.intercept)}}
	for _, m := range members {
		config.Endpoints = append(config.Endpoints, m.ClientAddr)
	}
	client, err := clientv3.New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func (a *responseCounter) intercept(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if a.anonymous {
		sent, _ := metadata.FromOutgoingContext(ctx)
		sent.Delete("client-api-version")
		ctx = metadata.NewOutgoingContext(ctx, sent)
	}
	err := invoke(ctx, method, in, out, conn, opts...)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.responses == nil {
		a.responses = map[string]map[codes.Code]int{}
	}
	if a.responses[method] == nil {
		a.responses[method] = map[codes.Code]int{}
	}
	a.responses[method][status.Code(err)]++
	return err
}

// count returns the number of responses to the methods with a status code.
func (a *responseCounter) count(code codes.Code, methods ...string) (n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, method := range methods {
		n += a.responses[method][code]
	}
	return n
}

// wait waits for a condition on the counted responses.
func (a *responseCounter) wait(t testing.TB, what string, heard func() bool) {
	t.Helper()
	harness.Eventually(t, writeTimeout, what, func() error {
		if !heard() {
			return errors.New(a.String())
		}
		return nil
	})
}

// String formats the counts.
func (a *responseCounter) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return fmt.Sprint(a.responses)
}

// TestWritesSurviveQuorumLoss kills all members but one, sends it one write request of each kind, and restarts the
// others after each request was answered once. Every request must succeed and take effect exactly once.
func TestWritesSurviveQuorumLoss(t *testing.T) {
	t.Parallel()
	for survivor, choose := range map[string]func(c *harness.Cluster) *harness.Member{
		"leader":   func(c *harness.Cluster) *harness.Member { return c.Leader(t) },
		"follower": func(c *harness.Cluster) *harness.Member { return c.Followers(t)[0] },
	} {
		t.Run(survivor, func(t *testing.T) {
			t.Parallel()
			c := harness.StartCluster(t, harness.ClusterConfig{Args: harness.FastElectionFlags()})
			ctx, client := harness.CtxFor(t, 2*writeTimeout), c.Client(t)
			lease, err := client.Grant(ctx, 3600)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := client.Put(ctx, "leased", "", clientv3.WithLease(lease.ID)); err != nil {
				t.Fatal(err)
			}
			before, err := client.Put(ctx, "deleted", "")
			if err != nil {
				t.Fatal(err)
			}
			writeDuringOutage(ctx, t, c, choose(c), func(client *clientv3.Client) map[string]func(context.Context) error {
				return writeRequests(client, lease.ID, before.Header.Revision)
			})
			after, err := client.Get(ctx, "k", clientv3.WithPrefix())
			if err != nil {
				t.Fatal(err)
			}
			if len(after.Kvs) != 2 || after.Kvs[0].Version != 1 || after.Kvs[1].Version != 1 {
				t.Errorf("the keys are %v", after.Kvs)
			}
			// A put, a transaction, a delete, and the revocation of a lease with a key.
			if got := after.Header.Revision - before.Header.Revision; got != 4 {
				t.Errorf("%d revisions were made, want 4", got)
			}
		})
	}
}

// writeDuringOutage sends requests, by method, to the last running member. It restarts the others after the first
// responses and waits until all requests have succeeded.
func writeDuringOutage(ctx context.Context, t *testing.T, c *harness.Cluster, last *harness.Member,
	requests func(*clientv3.Client) map[string]func(context.Context) error) {
	t.Helper()
	others := slices.DeleteFunc(slices.Clone(c.Members), func(m *harness.Member) bool { return m == last })
	for _, m := range others {
		m.Kill9(t)
	}
	harness.Eventually(t, harness.SettleTimeout, "miss the leader", func() error {
		if s, err := last.Status(t); err != nil || s.Leader != 0 {
			return fmt.Errorf("leader %x, %w", s.GetLeader(), err)
		}
		return nil
	})
	var heard responseCounter
	all := requests(heard.client(t, last))
	var calling sync.WaitGroup
	for method, request := range all {
		calling.Go(func() {
			if err := request(ctx); err != nil {
				t.Errorf("%s: %v", method, err)
			}
		})
	}
	for method := range all {
		heard.wait(t, method+" is answered while there is no quorum", func() bool {
			return heard.count(codes.DeadlineExceeded, method)+heard.count(codes.Canceled, method) > 0
		})
	}
	for _, m := range others {
		c.Launch(t, m)
	}
	calling.Wait()
}

// writeRequests returns one request of every kind that writes, by method.
func writeRequests(client *clientv3.Client, lease clientv3.LeaseID, revision int64) map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"/etcdserverpb.KV/Put": func(ctx context.Context) error {
			_, err := client.Put(ctx, "k/put", "v")
			return err
		},
		"/etcdserverpb.KV/Txn": func(ctx context.Context) error {
			_, err := client.Txn(ctx).Then(clientv3.OpPut("k/txn", "v")).Commit()
			return err
		},
		"/etcdserverpb.KV/DeleteRange": func(ctx context.Context) error {
			r, err := client.Delete(ctx, "deleted")
			if err == nil && r.Deleted != 1 {
				err = fmt.Errorf("%d keys were deleted", r.Deleted)
			}
			return err
		},
		"/etcdserverpb.KV/Compact": func(ctx context.Context) error {
			_, err := client.Compact(ctx, revision)
			return err
		},
		"/etcdserverpb.Lease/LeaseGrant": func(ctx context.Context) error {
			_, err := client.Grant(ctx, 3600)
			return err
		},
		"/etcdserverpb.Lease/LeaseRevoke": func(ctx context.Context) error {
			_, err := client.Revoke(ctx, lease)
			return err
		},
		"/etcdserverpb.Auth/UserAdd": func(ctx context.Context) error {
			_, err := client.UserAdd(ctx, "somebody", "password")
			return err
		},
		"/etcdserverpb.Auth/RoleAdd": func(ctx context.Context) error {
			_, err := client.RoleAdd(ctx, "something")
			return err
		},
	}
}

// uniqueKeyWriters are clients that write each of their keys once.
type uniqueKeyWriters struct {
	responseCounter
	stop    chan struct{}
	writing sync.WaitGroup
	mu      sync.Mutex
	written map[string]bool // the keys, and whether their writer knows that they are written
}

// putAndTxn are the methods that the writers call.
var putAndTxn = []string{"/etcdserverpb.KV/Put", "/etcdserverpb.KV/Txn"}

func startUniqueKeyWriters(t testing.TB, c *harness.Cluster, clients int) *uniqueKeyWriters {
	t.Helper()
	w := &uniqueKeyWriters{stop: make(chan struct{}), written: map[string]bool{}}
	w.anonymous = true
	for i := range clients {
		client := w.client(t, c.Members...)
		w.writing.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-w.stop:
					return
				default:
					w.write(client, fmt.Sprintf("once/%d/%d", i, n), n%2 == 0)
				}
			}
		})
	}
	return w
}

func (w *uniqueKeyWriters) write(client *clientv3.Client, key string, alone bool) {
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	var err error
	if alone {
		_, err = client.Put(ctx, key, "")
	} else {
		_, err = client.Txn(ctx).Then(clientv3.OpPut(key, "")).Commit()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written[key] = err == nil
}

// waitForWrites waits until someCalls further writes have succeeded.
func (w *uniqueKeyWriters) waitForWrites(t testing.TB) {
	t.Helper()
	target := w.count(codes.OK, putAndTxn...) + someCalls
	w.wait(t, "writes succeed", func() bool { return w.count(codes.OK, putAndTxn...) >= target })
}

// check stops the writers and checks the keys.
func (w *uniqueKeyWriters) check(t testing.TB, client *clientv3.Client) {
	t.Helper()
	close(w.stop)
	w.writing.Wait()
	t.Logf("what clients heard: %v", w)
	r, err := client.Get(harness.Ctx(t), "once/", clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	for _, kv := range r.Kvs {
		if kv.Version != 1 {
			t.Errorf("%s was written %d times", kv.Key, kv.Version)
		}
		delete(w.written, string(kv.Key))
	}
	for key, known := range w.written {
		if known {
			t.Errorf("%s was acknowledged and is not there", key)
		}
	}
}

// TestRetriedWritesApplyOnce writes each key once while leaders are killed, paused and stopped, and while there is no
// quorum. The client library retries many writes; no key may have a second version.
func TestRetriedWritesApplyOnce(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, harness.ClusterConfig{Args: harness.FastElectionFlags()})
	w := startUniqueKeyWriters(t, c, 12)
	for range rounds(1, 10) {
		w.waitForWrites(t)
		leader := c.Leader(t)
		leader.Kill9(t)
		w.waitForWrites(t)
		c.Start(t, leader)

		leader = c.Leader(t)
		leader.Pause(t) // every client soon waits for it
		c.Leader(t, leader)
		leader.Resume(t)
		w.waitForWrites(t)

		leader = c.Leader(t)
		leader.Stop(t)
		w.waitForWrites(t)
		c.Start(t, leader)

		last := c.Leader(t)
		for _, m := range c.Followers(t) {
			m.Kill9(t)
		}
		refused := w.count(codes.DeadlineExceeded, putAndTxn...)
		w.wait(t, "writes are refused while there is no quorum", func() bool { return w.count(codes.DeadlineExceeded, putAndTxn...) > refused })
		refused = w.count(codes.Canceled, putAndTxn...)
		harness.Eventually(t, writeTimeout, "clients wait for the last member", func() error {
			if onKeelson() && last.Metric(t, "etcd_server_proposals_pending") == 0 {
				return errors.New("none does")
			}
			return nil
		})
		last.Stop(t)
		if onKeelson() && w.count(codes.Canceled, putAndTxn...) == refused {
			t.Errorf("no client was told to turn to another member when the last one stopped: %v", w)
		}
		for _, m := range c.Members {
			c.Launch(t, m)
		}
		c.WaitHealthy(t)
		w.waitForWrites(t)
	}
	w.check(t, c.Client(t))
}
