package rpc

import (
	"context"
	"maps"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// TestWatchResponsesAreSentInBursts guards against watches that still work without bursts, at twice the cost.
func TestWatchResponsesAreSentInBursts(t *testing.T) {
	w := newWatchFixture(t, 1<<20)
	defer w.close()
	s, cancel := w.open(t)
	defer cancel()
	const watchers = 200
	for i := range watchers {
		send(t, s, &pb.WatchCreateRequest{WatchId: int64(i + 1), Key: []byte("key")})
	}
	for range watchers {
		if r, err := s.Recv(); err != nil || !r.Created {
			t.Fatalf("%v, %v", r, err)
		}
	}
	const puts = 4
	small := 0
	for i, bytes := range []int{10, 300, 1000, 3000, 8 << 10} { // the last is too large for a burst
		w.put(t, "key", strings.Repeat("v", bytes))
		for n := range watchers {
			r, err := s.Recv()
			if err != nil {
				t.Fatal(err)
			}
			if r.WatchId != int64(n+1) || len(r.Events) != 1 || r.Events[0].Kv.ModRevision != int64(i+2) || len(r.Events[0].Kv.Value) != bytes {
				t.Fatalf("put %d: response %d is %v", i, n, r)
			}
			if i < puts {
				small += proto.Size(r)
			}
		}
	}
	cancel()
	<-w.results // then everything is counted
	if got := w.burst.messages.Load(); got < watchers*puts/2 || got > watchers*(puts+1) {
		t.Errorf("%d messages were sent in bursts; there were %d small events, and %d responses before", got, watchers*puts, watchers)
	}
	if got := int(w.burst.bytes.Load()); got < small/2 || got > small+100*watchers {
		t.Errorf("%d bytes were sent in bursts; the small events had %d", got, small)
	}
}

func TestMessagesInBurstsAreCounted(t *testing.T) {
	h := newFixture(t, nil)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s, err := h.watch.Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	const watchers = 50
	for range watchers {
		send(t, s, &pb.WatchCreateRequest{Key: []byte("key")})
	}
	size := 0
	for range watchers {
		r, err := s.Recv()
		if err != nil {
			t.Fatal(err)
		}
		size += proto.Size(r)
	}
	cancel()
	labels := map[string]string{"grpc_method": "Watch", "grpc_service": "etcdserverpb.Watch"}
	ended := map[string]string{"grpc_code": "Canceled"}
	maps.Copy(ended, labels)
	for deadline := time.Now().Add(10 * time.Second); series(t, h.deps.Metrics.Registry, "grpc_server_handled_total", ended) == 0; runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("the stream does not end")
		}
	}
	if got := series(t, h.deps.Metrics.Registry, "grpc_server_msg_sent_total", labels); got != watchers {
		t.Errorf("%v messages were counted, %d sent", got, watchers)
	}
	if got := h.deps.Metrics.Network.ClientSentBytes.Value(); got != uint64(size) {
		t.Errorf("%d bytes were counted, %d sent", got, size)
	}
}

// TestSenderForgetsSentEvents guards the memory limit: a stream that waits must not hold the history that it has sent.
func TestSenderForgetsSentEvents(t *testing.T) {
	w := newWatchFixture(t, 1<<20)
	defer w.close()
	w.put(t, "key", strings.Repeat("v", 1000))
	stored, err := mvcc.Open(w.engine, mvcc.Options{}) // it has no events in memory
	if err != nil {
		t.Fatal(err)
	}
	events, _, err := stored.EventsAfter(mvcc.FirstRev, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	record, response := weak.Make(&events[0].KV[0]), &watch.Response{Events: events}
	sender := &watchSender{stream: discardingStream{}}
	if err := sender.send(stored, []*watch.Response{response}); err != nil {
		t.Fatal(err)
	}
	clear(events)
	if runtime.GC(); record.Value() != nil {
		t.Error("the event is still in memory")
	}
	runtime.KeepAlive(sender)
}

type discardingStream struct{ grpc.ServerStream }

func (discardingStream) SendMsg(any) error { return nil }
