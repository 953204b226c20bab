package integration

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/test/harness"
)

// limitedValues is the number of values of a limitedMember. Together they are more than half of its limit.
const limitedValues = 36

// limitedMember has the smallest memory limit. Its pools hold one put at a time.
type limitedMember struct {
	*harness.Node
	conn *grpc.ClientConn
	kv   pb.KVClient
}

func limitedValue(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 1_000_000) }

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
			_, err := m.kv.Put(harness.Ctx(t), &pb.PutRequest{Key: fmt.Appendf(nil, "k%02d", i), Value: limitedValue(i)})
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatalf("parallel puts: %v", err)
	}
	t.Run("too large", m.checkTooLarge)
	t.Run("parallel lists", m.checkParallelLists)
	t.Run("many calls", m.checkManyCalls)
	t.Run("stalled client", m.checkStalledClient)
	t.Run("compaction during a list", m.checkCompactionDuringList)
}

// checkTooLarge asks for all values in the ways that build the response whole.
func (m limitedMember) checkTooLarge(t *testing.T) {
	sorted := limitedList()
	sorted.SortTarget = pb.RangeRequest_VALUE
	_, sortErr := m.kv.Range(harness.Ctx(t), sorted, anySize())
	_, deleteErr := m.kv.DeleteRange(harness.Ctx(t), &pb.DeleteRangeRequest{Key: sorted.Key, RangeEnd: sorted.RangeEnd, PrevKv: true}, anySize())
	_, txnErr := m.kv.Txn(harness.Ctx(t), &pb.TxnRequest{Success: []*pb.RequestOp{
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
			out, err := m.kv.Range(harness.Ctx(t), list, anySize())
			if err != nil {
				return err
			}
			return checkLimitedList(out)
		})
		calls.Go(func() error {
			_, err := m.kv.Range(harness.Ctx(t), &pb.RangeRequest{Key: fmt.Appendf(nil, "k%02d", i)})
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatal(err)
	}
}

// checkManyCalls opens streams until one is refused. Another connection is still served.
func (m limitedMember) checkManyCalls(t *testing.T) {
	ctx, cancel := context.WithCancel(harness.Ctx(t))
	defer cancel()
	leases := pb.NewLeaseClient(m.Conn(t))
	var err error
	for i := 0; i < 1000 && err == nil; i++ {
		stream := must(leases.LeaseKeepAlive(ctx))(t)
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}) // Recv has the error
		_, err = stream.Recv()
	}
	if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "open calls and watchers under --memory-limit") {
		t.Errorf("the last stream: %v", err)
	}
	must(m.kv.Put(ctx, &pb.PutRequest{Key: []byte("other")}))(t)
}

// startList starts a list and reads only its header.
func (m limitedMember) startList(t *testing.T, list *pb.RangeRequest) grpc.ClientStream {
	t.Helper()
	stream := must(m.conn.NewStream(harness.Ctx(t), &grpc.StreamDesc{ServerStreams: true}, pb.KV_Range_FullMethodName, anySize()))(t)
	if err := stream.SendMsg(list); err != nil {
		t.Fatal(err)
	}
	must(stream.Header())(t)
	return stream
}

// checkStalledClient finds that a client that does not read is dropped when the next one needs its memory.
func (m limitedMember) checkStalledClient(t *testing.T) {
	sorted := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("k20"), SortTarget: pb.RangeRequest_VALUE}
	m.startList(t, sorted)
	must(m.kv.Range(harness.Ctx(t), sorted, anySize()))(t)
	if text := must(m.Get("/metrics"))(t); !strings.Contains(text, `keelson_memory_dropped_total{pool="reads"} 1`) {
		t.Error("the metrics do not count the stalled client")
	}
	for command, want := range map[string]string{"top --once": "--memory-limit, for reads", "doctor": "the client had stalled: 1."} {
		if r := harness.Run(t, harness.SettleTimeout, "", nil, keelson(t), strings.Fields(command+" --endpoints "+m.URL())...); !strings.Contains(r.Out, want) {
			t.Errorf("keelson %s lacks %q:\n%s%s", command, want, r.Out, r.Err)
		}
	}
}

func (m limitedMember) checkCompactionDuringList(t *testing.T) {
	list := limitedList()
	paused := m.startList(t, list)
	deleted := must(m.kv.DeleteRange(harness.Ctx(t), &pb.DeleteRangeRequest{Key: list.Key, RangeEnd: list.RangeEnd}))(t)
	must(m.kv.Compact(harness.Ctx(t), &pb.CompactionRequest{Revision: deleted.Header.Revision, Physical: true}))(t)
	out := new(pb.RangeResponse)
	if err := paused.RecvMsg(out); err != nil {
		t.Fatal(err)
	}
	if err := checkLimitedList(out); err != nil {
		t.Error(err)
	}
}
