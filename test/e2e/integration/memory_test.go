package integration

import (
	"bytes"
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

// TestMemoryLimit uses a member whose pools hold one of these puts and one of these lists at a time.
func TestMemoryLimit(t *testing.T) {
	t.Parallel()
	if harness.Target() != harness.Keelson {
		t.Skip("NOT TESTED HERE: only Keelson has a memory limit")
	}
	const values, valueBytes, listed = 36, 1_000_000, 20
	n := harness.Start(t, harness.Options{Args: []string{"--memory-limit=64MiB"}})
	conn := n.Conn(t)
	kv, anySize := pb.NewKVClient(conn), grpc.MaxCallRecvMsgSize(math.MaxInt32)
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, valueBytes) }
	var calls errgroup.Group
	for i := range values {
		calls.Go(func() error {
			_, err := kv.Put(harness.Ctx(t), &pb.PutRequest{Key: fmt.Appendf(nil, "k%02d", i), Value: value(i)})
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatalf("parallel puts: %v", err)
	}
	list := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Limit: listed}
	for i := range 4 {
		calls.Go(func() error {
			out, err := kv.Range(harness.Ctx(t), list, anySize)
			if err == nil && (len(out.Kvs) != listed || !bytes.Equal(out.Kvs[i].Value, value(i))) {
				err = fmt.Errorf("wrong list of %d keys", len(out.Kvs))
			}
			return err
		})
		calls.Go(func() error {
			_, err := kv.Range(harness.Ctx(t), &pb.RangeRequest{Key: fmt.Appendf(nil, "k%02d", i)})
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatalf("parallel reads: %v", err)
	}

	_, err := kv.Range(harness.Ctx(t), &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}, anySize)
	if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "--memory-limit (64 MiB)") {
		t.Errorf("a list of more than half of the limit: %v", err)
	}

	// A client that does not read its list is dropped when the next list needs the memory.
	stalled := must(conn.NewStream(harness.Ctx(t), &grpc.StreamDesc{ServerStreams: true}, pb.KV_Range_FullMethodName, anySize))(t)
	if err := stalled.SendMsg(list); err != nil {
		t.Fatal(err)
	}
	must(stalled.Header())(t)
	must(kv.Range(harness.Ctx(t), list, anySize))(t)
	if text := must(n.Get("/metrics"))(t); !strings.Contains(text, `keelson_memory_dropped_total{pool="reads"} 1`) {
		t.Error("the metrics do not count the stalled client")
	}
	for command, want := range map[string]string{"top --once": "--memory-limit, for reads", "doctor": "the client had stalled: 1."} {
		if r := harness.Run(t, harness.SettleTimeout, "", nil, keelson(t), strings.Fields(command+" --endpoints "+n.URL())...); !strings.Contains(r.Out, want) {
			t.Errorf("keelson %s lacks %q:\n%s%s", command, want, r.Out, r.Err)
		}
	}
}
