package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/test/harness"
)

// limitedValues is the number of values of a limitedMember. Together they are more than half of its limit.
const limitedValues = 36

// limitedMember has the smallest memory limit. A connection gets one large put at a time.
type limitedMember struct {
	*harness.Node
	conn *grpc.ClientConn
	kv   pb.KVClient
}

func limitedValue(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 1_000_000) }

// patience is the context of calls that wait for each other, which takes long on a busy machine.
func patience(t *testing.T) context.Context { return harness.CtxFor(t, 5*time.Minute) }

func anySize() grpc.CallOption { return grpc.MaxCallRecvMsgSize(math.MaxInt32) }

func limitedList() *pb.RangeRequest { return &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")} }

func TestMemoryLimit(t *testing.T) {
	t.Parallel()
	if harness.Target() != harness.Keelson {
		t.Skip("NOT TESTED HERE: only Keelson has a memory limit")
	}
	m := limitedMember{Node: harness.Start(t, harness.Options{Args: []string{"--memory-limit=64MiB"}})}
	m.conn = m.Conn(t)
	m.kv = pb.NewKVClient(m.conn)
	var calls errgroup.Group
	for i := range limitedValues {
		calls.Go(func() error {
			_, err := m.kv.Put(patience(t), &pb.PutRequest{Key: fmt.Appendf(nil, "k%02d", i), Value: limitedValue(i)})
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatalf("parallel puts: %v", err)
	}
	t.Run("too large", m.checkTooLarge)
	t.Run("parallel lists", m.checkParallelLists)
	t.Run("earlier revision and transaction", m.checkOtherLists)
	t.Run("abandoned lists", m.checkAbandonedLists)
	t.Run("many streams", m.checkManyStreams)
	t.Run("full queue", m.checkFullQueue)
	t.Run("paused transaction", m.checkPausedTransaction)
	t.Run("stalled client", m.checkStalledClient)
	t.Run("compaction during a list", m.checkCompactionDuringList)
}

// checkTooLarge asks for all values in the ways that build the response whole.
func (m limitedMember) checkTooLarge(t *testing.T) {
	sorted := limitedList()
	sorted.SortTarget = pb.RangeRequest_VALUE
	_, sortErr := m.kv.Range(patience(t), sorted, anySize())
	_, deleteErr := m.kv.DeleteRange(patience(t), &pb.DeleteRangeRequest{Key: sorted.Key, RangeEnd: sorted.RangeEnd, PrevKv: true}, anySize())
	_, txnErr := m.kv.Txn(patience(t), &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k00")}}},
		{Request: &pb.RequestOp_RequestRange{RequestRange: limitedList()}},
	}}, anySize())
	for i, err := range []error{sortErr, deleteErr, txnErr} {
		if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "--memory-limit (64 MiB)") {
			t.Errorf("request %d: %v", i, err)
		}
	}
}

func checkLimitedList(out *pb.RangeResponse) error {
	if len(out.Kvs) != limitedValues || out.Count != limitedValues || out.More {
		return fmt.Errorf("a list has %d of %d keys", len(out.Kvs), out.Count)
	}
	for i, kv := range out.Kvs {
		if !bytes.Equal(kv.Value, limitedValue(i)) {
			return fmt.Errorf("%s has a wrong value", kv.Key)
		}
	}
	return nil
}

func (m limitedMember) checkParallelLists(t *testing.T) {
	var calls errgroup.Group
	for i := range 6 {
		calls.Go(func() error {
			list := limitedList()
			list.MinModRevision = int64(i % 2) // a filter takes the path of a sort
			out, err := m.kv.Range(patience(t), list, anySize())
			if err != nil {
				return err
			}
			return checkLimitedList(out)
		})
		calls.Go(func() error {
			_, err := m.kv.Range(patience(t), &pb.RangeRequest{Key: fmt.Appendf(nil, "k%02d", i)})
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatal(err)
	}
}

// checkOtherLists reads all values in the two ways that have no index or no range response of their own.
func (m limitedMember) checkOtherLists(t *testing.T) {
	list := limitedList()
	list.Revision = must(m.kv.Put(patience(t), &pb.PutRequest{Key: []byte("other")}))(t).Header.Revision - 1
	if err := checkLimitedList(must(m.kv.Range(patience(t), list, anySize()))(t)); err != nil {
		t.Errorf("at an earlier revision: %v", err)
	}
	one := &pb.RangeRequest{Key: []byte("other")}
	out := must(m.kv.Txn(patience(t), readTxn(limitedList(), one, limitedList()), anySize()))(t)
	for i, op := range out.Responses {
		if err := checkLimitedList(op.GetResponseRange()); i != 1 && err != nil {
			t.Errorf("in a transaction: %v", err)
		}
	}
	if !out.Succeeded || len(out.Responses) != 3 || out.Responses[1].GetResponseRange().Count != 1 {
		t.Errorf("the transaction has %d responses", len(out.Responses))
	}
}

// checkAbandonedLists lets deadlines pass at all stages of a list. The member must go on, and keep nothing of them.
func (m limitedMember) checkAbandonedLists(t *testing.T) {
	for timeout := 100 * time.Microsecond; timeout < 200*time.Millisecond; timeout += timeout / 8 {
		_, _ = m.kv.Range(harness.CtxFor(t, timeout), limitedList(), anySize())
		_, _ = m.kv.Txn(harness.CtxFor(t, timeout), readTxn(limitedList()), anySize())
	}
	harness.Eventually(t, harness.SettleTimeout, "the lists hold nothing", func() error {
		text, err := m.Get("/metrics")
		if err == nil && !strings.Contains(text, "keelson_memory_pool_used_bytes{pool=\"reads\"} 0\n") {
			err = errors.New("they still hold memory")
		}
		return err
	})
}

func readTxn(ranges ...*pb.RangeRequest) *pb.TxnRequest {
	txn := new(pb.TxnRequest)
	for _, r := range ranges {
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}})
	}
	return txn
}

// checkManyStreams opens streams until one is refused. Their connection still serves puts and lists, and the watch
// and the keepalive of etcd's client get through once there is room.
func (m limitedMember) checkManyStreams(t *testing.T) {
	client := m.Client(t)
	ctx, cancel := context.WithCancel(patience(t))
	defer cancel()
	leases := pb.NewLeaseClient(client.ActiveConnection())
	var err error
	for i := 0; i < 1000 && err == nil; i++ {
		stream := must(leases.LeaseKeepAlive(ctx))(t)
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}) // Recv has the error
		_, err = stream.Recv()
	}
	if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "open streams and watchers under --memory-limit") {
		t.Errorf("the last stream: %v", err)
	}
	put := must(client.Put(ctx, "other", string(limitedValue(0))))(t)
	must(clientv3.GetStreamToGetResponse(must(client.GetStream(ctx, "other"))(t)))(t)
	lease := must(client.Grant(ctx, 600))(t)
	watching := make(chan clientv3.WatchChan, 1)
	go func() { watching <- client.Watch(t.Context(), "other", clientv3.WithRev(put.Header.Revision)) }()
	m.awaitMetric(t, `keelson_memory_refused_total{pool="calls"}`, 3)
	renewals := must(client.KeepAlive(t.Context(), lease.ID))(t)
	cancel()
	if r := <-<-watching; len(r.Events) != 1 {
		t.Errorf("the watch: %v", r.Err())
	}
	if <-renewals == nil {
		t.Error("the keepalive has ended")
	}
}

// awaitMetric waits until a series has at least a value.
func (m limitedMember) awaitMetric(t *testing.T, series string, least int) {
	t.Helper()
	harness.Eventually(t, harness.SettleTimeout, series, func() error {
		text, err := m.Get("/metrics")
		_, value, _ := strings.Cut(text, series)
		n := 0
		if _, _ = fmt.Sscan(value, &n); err == nil && n < least {
			err = fmt.Errorf("it is %d", n)
		}
		return err
	})
}

// checkFullQueue sends more large calls than the queue holds through etcd's client. All succeed, although the server
// refuses some.
func (m limitedMember) checkFullQueue(t *testing.T) {
	const places = 128
	client, ctx := m.Client(t), patience(t)
	value := strings.Repeat("v", 100_000)
	must(client.Put(ctx, "queue", value))(t)
	// This call holds the memory of the connection until it is cancelled or dropped.
	blocking, unblock := context.WithCancel(ctx)
	defer unblock()
	startCall(blocking, t, client.ActiveConnection(), pb.KV_Txn_FullMethodName, listInWrite())
	var calls errgroup.Group
	for range places {
		calls.Go(func() error { _, err := client.Put(ctx, "queue", value); return err })
		calls.Go(func() error { _, err := client.Get(ctx, "queue"); return err })
		calls.Go(func() error {
			stream, err := client.GetStream(ctx, "queue")
			if err == nil {
				_, err = clientv3.GetStreamToGetResponse(stream)
			}
			return err
		})
	}
	m.awaitMetric(t, `keelson_memory_refused_total{pool="requests"}`, 1)
	unblock()
	if err := calls.Wait(); err != nil {
		t.Error(err)
	}
}

// listInWrite returns a transaction whose response is built whole, and takes half of the budget.
func listInWrite() *pb.TxnRequest {
	txn := readTxn(&pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("k04")})
	put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("other")}}
	txn.Success = append(txn.Success, &pb.RequestOp{Request: put})
	return txn
}

// checkPausedTransaction finds that a client that takes its time over a large response holds up nobody.
func (m limitedMember) checkPausedTransaction(t *testing.T) {
	paused := startCall(patience(t), t, m.Conn(t), pb.KV_Txn_FullMethodName, readTxn(limitedList()))
	must(m.kv.Range(patience(t), limitedList(), anySize()))(t)
	if err := paused.RecvMsg(new(pb.TxnResponse)); err != nil {
		t.Error(err)
	}
}

// startCall starts a unary call and reads only its header.
func startCall(
	ctx context.Context, t *testing.T, conn *grpc.ClientConn, method string, request proto.Message,
) grpc.ClientStream {
	t.Helper()
	stream := must(conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method, anySize()))(t)
	if err := stream.SendMsg(request); err != nil {
		t.Fatal(err)
	}
	must(stream.Header())(t)
	return stream
}

// checkStalledClient finds that a client that does not read is dropped when the next one needs its memory.
func (m limitedMember) checkStalledClient(t *testing.T) {
	startCall(patience(t), t, m.conn, pb.KV_Txn_FullMethodName, listInWrite())
	must(m.kv.Txn(patience(t), listInWrite(), anySize()))(t)
	m.awaitMetric(t, `keelson_memory_dropped_total{pool="reads"}`, 1)
	for command, want := range map[string]string{"top --once": "--memory-limit, for reads", "doctor": "the client had stalled: "} {
		args := strings.Fields(command + " --command-timeout 1m --endpoints " + m.URL())
		if r := harness.Run(t, 5*time.Minute, "", nil, keelson(t), args...); !strings.Contains(r.Out, want) {
			t.Errorf("keelson %s lacks %q:\n%s%s", command, want, r.Out, r.Err)
		}
	}
}

func (m limitedMember) checkCompactionDuringList(t *testing.T) {
	list := limitedList()
	paused := startCall(patience(t), t, m.conn, pb.KV_Range_FullMethodName, list)
	deleted := must(m.kv.DeleteRange(patience(t), &pb.DeleteRangeRequest{Key: list.Key, RangeEnd: list.RangeEnd}))(t)
	must(m.kv.Compact(patience(t), &pb.CompactionRequest{Revision: deleted.Header.Revision, Physical: true}))(t)
	out := new(pb.RangeResponse)
	if err := paused.RecvMsg(out); err != nil {
		t.Fatal(err)
	}
	if err := checkLimitedList(out); err != nil {
		t.Error(err)
	}
}
