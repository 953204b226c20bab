package harness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/testing/testseed"
)

const (
	// loadKeys is the number of keys that all clients use.
	loadKeys = 5
	// loadPrefix is the prefix of these keys.
	loadPrefix = "load/"
	// clientsPerMember is the number of clients per member, clientsPerCluster that of clients for the whole
	// cluster.
	clientsPerMember, clientsPerCluster = 2, 2
	// loadPace is the mean pause between two calls of a client. It leaves time for other work on the test
	// machine.
	loadPace = 8 * time.Millisecond
	// loadCallTimeout is the timeout of one call.
	loadCallTimeout = 5 * time.Second
	// errorPause is the pause after a failed call: each write with an unknown result doubles the number of
	// possible orders.
	errorPause = 50 * time.Millisecond
)

// Load runs clients and watchers on a cluster while a test breaks it, and records everything that they
// receive.
type Load struct {
	History *History

	cluster        *Cluster
	first          int64 // the first revision of the history
	watchers       []*Watcher
	stop           chan struct{}             // closed to end the clients
	stopWatchers   chan struct{}             // closed to end the watchers
	memberStops    map[*Member]chan struct{} // closed to end the clients of one member
	clientGroup    sync.WaitGroup            // counts the clients
	watcherGroup   sync.WaitGroup            // counts the watchers
	clients        int
	clusterClients []*clientv3.Client // clients of the whole cluster
	seed           uint64
	compacted      bool // the history is compacted during the load

	askEvery time.Duration // the time between two progress requests of a watcher
}

// Load starts clients and watchers on every member, and some for the whole cluster.
func (c *Cluster) Load(t testing.TB) *Load {
	t.Helper()
	return c.load(t, false)
}

// LoadCompacted is Load for a test that compacts the history: watchers may then miss revisions that were
// compacted.
func (c *Cluster) LoadCompacted(t testing.TB) *Load {
	t.Helper()
	return c.load(t, true)
}

func (c *Cluster) load(t testing.TB, cut bool) *Load {
	t.Helper()
	l := c.newLoad(t, cut, progressInterval)
	l.watch(l.clusterClient(t), loadPrefix, nil)
	l.AddClients(t, clientsPerCluster, loadPace)
	for _, m := range c.activeMembers() {
		l.AddMember(t, m)
	}
	t.Cleanup(func() { l.endClients(); l.endWatchers() })
	return l
}

// newLoad returns a load with one watcher of the whole cluster, and no clients.
func (c *Cluster) newLoad(t testing.TB, cut bool, askEvery time.Duration) *Load {
	t.Helper()
	l := &Load{
		History: NewHistory(), cluster: c, stop: make(chan struct{}), stopWatchers: make(chan struct{}),
		memberStops: map[*Member]chan struct{}{}, seed: testseed.New(t), compacted: cut, askEvery: askEvery,
	}
	client := c.Client(t)
	resp, err := client.Get(Ctx(t), loadPrefix, clientv3.WithCountOnly())
	if err != nil {
		t.Fatalf("begin the load: %v", err)
	}
	l.first = resp.Header.Revision + 1
	l.clusterClients = append(l.clusterClients, client)
	l.watch(client, "", nil)
	return l
}

// AddMember starts clients and a watcher for one member.
func (l *Load) AddMember(t testing.TB, m *Member) {
	t.Helper()
	l.memberStops[m] = make(chan struct{})
	for range clientsPerMember {
		l.client(l.cluster.Client(t, m), loadPace, l.memberStops[m])
	}
	l.watch(l.cluster.Client(t, m), "", m)
	for _, client := range l.clusterClients {
		client.SetEndpoints(l.cluster.Endpoints()...)
	}
}

// AddClients starts further clients for the whole cluster, with the given mean pause between two calls.
func (l *Load) AddClients(t testing.TB, n int, pause time.Duration) {
	t.Helper()
	for range n {
		l.client(l.clusterClient(t), pause, l.stop)
	}
}

// clusterClient returns a client of the whole cluster, whose endpoints are updated when members join.
func (l *Load) clusterClient(t testing.TB) *clientv3.Client {
	t.Helper()
	client := l.cluster.Client(t)
	l.clusterClients = append(l.clusterClients, client)
	return client
}

// watch starts a watcher; m is nil for the whole cluster.
func (l *Load) watch(client *clientv3.Client, prefix string, m *Member) {
	w := NewWatcher(client, prefix, l.first)
	w.member, w.compacted, w.askEvery = m, l.compacted, l.askEvery
	l.watchers = append(l.watchers, w)
	l.watcherGroup.Go(func() { w.run(l.stopWatchers) })
}

// Watch adds a watcher of the whole cluster that begins with the first revision of the load.
func (l *Load) Watch(t testing.TB) {
	t.Helper()
	l.watch(l.clusterClient(t), loadPrefix, nil)
}

// RemoveMember ends the clients of a member that will be removed.
func (l *Load) RemoveMember(m *Member) {
	close(l.memberStops[m])
	delete(l.memberStops, m)
}

func (l *Load) client(client *clientv3.Client, pause time.Duration, stop <-chan struct{}) {
	l.clients++
	c := &loadClient{
		id: l.clients, pause: pause, rng: rand.New(rand.NewPCG(l.seed, uint64(l.clients))),
		kv: client, history: l.History, last: make([]string, loadKeys),
	}
	l.clientGroup.Go(func() { c.run(stop) })
}

// WaitCalls waits until the given number of further calls were answered by a quorum, which proves that the
// cluster works.
func (l *Load) WaitCalls(t testing.TB, calls int) {
	t.Helper()
	known, more := l.History.Answered()
	target := known + calls
	limit := time.After(SettleTimeout)
	for known < target {
		select {
		case <-more:
		case <-limit:
			t.Fatalf("the cluster does not serve: %d of %d calls were answered within %v", known-target+calls, calls, SettleTimeout)
		}
		known, more = l.History.Answered()
	}
}

// endClients ends all clients and waits for their last calls.
func (l *Load) endClients() {
	select {
	case <-l.stop:
	default:
		close(l.stop)
		for m := range l.memberStops {
			l.RemoveMember(m)
		}
	}
	l.clientGroup.Wait()
}

func (l *Load) endWatchers() {
	select {
	case <-l.stopWatchers:
	default:
		close(l.stopWatchers)
	}
	l.watcherGroup.Wait()
}

// loadClient is one client that makes random calls on a few keys.
type loadClient struct {
	id      int
	pause   time.Duration // mean pause between two calls
	rng     *rand.Rand
	kv      *clientv3.Client
	history *History
	last    []string // the last value read of each key, so that many swaps succeed
}

// failedResponse returns the result of a call that ended with an error.
func failedResponse(err error) Response {
	return Response{Unknown: true, Unsent: strings.Contains(err.Error(), "Error while dialing"), Err: err}
}

func (c *loadClient) run(stop <-chan struct{}) {
	for seq := 0; ; seq++ {
		call, key := c.randomCall(seq)
		begin := c.history.now()
		answer := c.call(call, stop)
		end := c.history.now()
		pause := rand.N(2*c.pause + 1)
		if answer.Unknown {
			end, pause = unknownEnd, errorPause
		} else if call.Kind == Get {
			c.last[key] = answer.Value
		}
		c.history.add(Op{Client: c.id, Call: call, Response: answer, Begin: begin, End: end})
		select {
		case <-stop:
			return
		case <-time.After(pause):
		}
	}
}

// randomCall returns a random call; each written value is unique.
func (c *loadClient) randomCall(seq int) (Call, int) {
	key := c.rng.IntN(len(c.last))
	call := Call{Kind: Get, Key: fmt.Sprint(loadPrefix, key), Value: fmt.Sprintf("%d.%d", c.id, seq)}
	switch dice := c.rng.IntN(20); {
	case dice < 6:
		call.Kind = Put
	case dice < 10:
		call.Kind, call.Expect = CompareAndSwap, c.last[key]
	case dice < 11:
		call.Kind = Delete
	case dice < 13:
		call.Kind = SerializableGet
	}
	return call, key
}

// call makes one call. The long timeout keeps the number of calls with an unknown result low. When the load
// ends, a call in flight is cancelled after a second.
func (c *loadClient) call(call Call, stop <-chan struct{}) Response {
	ctx, cancel := context.WithTimeout(context.Background(), loadCallTimeout)
	defer cancel()
	go func() {
		select {
		case <-stop:
			time.AfterFunc(time.Second, cancel)
		case <-ctx.Done():
		}
	}()
	key := call.Key
	switch call.Kind {
	case Put:
		r, err := c.kv.Put(ctx, key, call.Value)
		if err != nil {
			return failedResponse(err)
		}
		return Response{Revision: r.Header.Revision, Succeeded: true}
	case CompareAndSwap:
		return c.compareAndSwap(ctx, call)
	case Delete:
		r, err := c.kv.Delete(ctx, key)
		if err != nil {
			return failedResponse(err)
		}
		return Response{Revision: r.Header.Revision, Succeeded: r.Deleted > 0}
	default:
		var opts []clientv3.OpOption
		if call.Kind == SerializableGet {
			opts = append(opts, clientv3.WithSerializable())
		}
		r, err := c.kv.Get(ctx, key, opts...)
		if err != nil {
			return failedResponse(err)
		}
		return readResponse((*pb.RangeResponse)(r))
	}
}

func (c *loadClient) compareAndSwap(ctx context.Context, call Call) Response {
	holds := clientv3.Compare(clientv3.Value(call.Key), "=", call.Expect)
	if call.Expect == "" {
		holds = clientv3.Compare(clientv3.Version(call.Key), "=", 0)
	}
	r, err := c.kv.Txn(ctx).If(holds).Then(clientv3.OpPut(call.Key, call.Value)).Else(clientv3.OpGet(call.Key)).Commit()
	if err != nil {
		return failedResponse(err)
	}
	if r.Succeeded {
		return Response{Revision: r.Header.Revision, Succeeded: true}
	}
	answer := readResponse(r.Responses[0].GetResponseRange())
	answer.Revision = r.Header.Revision
	return answer
}

func readResponse(r *pb.RangeResponse) Response {
	a := Response{Revision: r.GetHeader().GetRevision()}
	if len(r.Kvs) > 0 {
		kv := r.Kvs[0]
		a.Found, a.Value, a.Mod, a.Version = true, string(kv.Value), kv.ModRevision, kv.Version
	}
	return a
}
