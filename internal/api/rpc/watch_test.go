package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/api/apicodec"
	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// watchFixture is the Watch service alone, over a store in memory.
type watchFixture struct {
	engine  *storage.Engine
	store   *mvcc.Store
	hub     *watch.Hub
	client  pb.WatchClient
	metrics *metrics.Watch
	burst   struct{ messages, bytes atomic.Int64 } // written to the transport directly
	stopHub context.CancelFunc
	// cancelLeader is cancelled to end all streams for lack of a leader.
	cancelLeader context.CancelCauseFunc
	// results receives the result of each stream's handler.
	results chan error
	close   func()
}

func newWatchFixture(t testing.TB, fragmentBytes int) *watchFixture {
	t.Helper()
	w := &watchFixture{results: make(chan error, 100)}
	var err error
	if w.engine, err = storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "data", Logger: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	if w.store, err = mvcc.Open(w.engine, mvcc.Options{}); err != nil {
		t.Fatal(err)
	}
	w.hub = watch.New(w.store, watch.Options{})
	ctx, stop := context.WithCancel(context.Background())
	w.stopHub = stop
	leaderCtx, cancelLeader := context.WithCancelCause(context.Background())
	w.cancelLeader = cancelLeader
	w.metrics = watchMetrics()
	srv := grpchttp2.NewServer(grpchttp2.Options{Codec: apicodec.Codec{Received: new(metrics.Counter), Sent: new(metrics.Counter)}})
	desc, method := pb.Watch_ServiceDesc, pb.Watch_ServiceDesc.Streams[0]
	method.Handler = func(srv any, ss grpc.ServerStream) error {
		ctx, cancel := context.WithCancelCause(ss.Context())
		defer cancel(nil)
		defer context.AfterFunc(leaderCtx, func() { cancel(context.Cause(leaderCtx)) })()
		err := pb.Watch_ServiceDesc.Streams[0].Handler(srv, contextStream{ServerStream: ss, ctx: ctx})
		w.results <- err
		return err
	}
	desc.Streams = []grpc.StreamDesc{method}
	srv.RegisterService(&desc, &watchServer{
		gate:    newGate(),
		client:  func(context.Context) meter.Client { return meter.Client{} },
		headers: headers{cluster: 11, member: 22, term: func() uint64 { return 33 }, store: w.store},
		access:  access{machine: newMachine(t)}, hub: w.hub,
		fragmentBytes: fragmentBytes, metrics: w.metrics,
		sent: func(messages, bytes int) { w.burst.messages.Add(int64(messages)); w.burst.bytes.Add(int64(bytes)) },
	})
	lis := bufconn.Listen(1 << 20)
	var running sync.WaitGroup
	running.Go(func() { _ = w.hub.Run(ctx) })
	running.Go(func() { _ = srv.Serve(lis) })
	conn, err := grpc.NewClient("passthrough:///watch", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	w.client = pb.NewWatchClient(conn)
	w.close = func() {
		stop()
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
		srv.Stop()
		running.Wait()
		if err := w.engine.Close(); err != nil {
			t.Error(err)
		}
	}
	return w
}

type contextStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s contextStream) Context() context.Context { return s.ctx }

func watchMetrics() *metrics.Watch {
	h := func() prometheus.Histogram { return prometheus.NewHistogram(prometheus.HistogramOpts{Name: "h"}) }
	return &metrics.Watch{Events: new(metrics.Counter), StreamDuration: h(), StreamDurationPerEvent: h(), ControlDuration: h(), ProgressDuration: h()}
}

// writeTx executes one command.
func (w *watchFixture) writeTx(t testing.TB, command func(*mvcc.Tx)) {
	t.Helper()
	w.writeBatch(t, func(wr *mvcc.Writer) error {
		tx := wr.NewTx()
		command(tx)
		tx.End()
		return nil
	})
}

func (w *watchFixture) writeBatch(t testing.TB, commands func(*mvcc.Writer) error) {
	t.Helper()
	b := w.engine.NewBatch()
	defer b.Close()
	wr := w.store.Begin(b)
	if err := commands(wr); err != nil {
		t.Fatal(err)
	}
	wr.Finish()
	if err := w.engine.Commit(b); err != nil {
		t.Fatal(err)
	}
	wr.Publish()
}

func (w *watchFixture) put(t testing.TB, key, value string) {
	t.Helper()
	w.writeTx(t, func(tx *mvcc.Tx) {
		tx.Put([]byte(key), []byte(value), 0)
	})
}

func (w *watchFixture) open(t testing.TB) (pb.Watch_WatchClient, context.CancelFunc) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	s, err := w.client.Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return s, cancel
}

func send(t testing.TB, s pb.Watch_WatchClient, c *pb.WatchCreateRequest) {
	t.Helper()
	if err := s.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: c}}); err != nil {
		t.Fatal(err)
	}
}

// expect receives one response and compares all of it.
func expect(t testing.TB, s pb.Watch_WatchClient, want *pb.WatchResponse) {
	t.Helper()
	want.Header.ClusterId, want.Header.MemberId, want.Header.RaftTerm = 11, 22, 33
	got, err := s.Recv()
	if err != nil {
		t.Fatalf("%v\nwant %v", err, want)
	}
	if !proto.Equal(got, want) {
		t.Fatalf("got  %v\nwant %v", got, want)
	}
}

func header(rev int64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: rev} }

func kv(key, value string, create, mod, version int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), CreateRevision: create, ModRevision: mod, Version: version}
}

func TestWatchResponses(t *testing.T) {
	w := newWatchFixture(t, 1<<20)
	defer w.close()
	s, cancel := w.open(t)
	defer cancel()
	w.put(t, "a", "1") // revision 2
	w.put(t, "a", "2")
	w.put(t, "b", "1") // revision 4

	send(t, s, &pb.WatchCreateRequest{Key: []byte("a")})
	expect(t, s, &pb.WatchResponse{Header: header(4), WatchId: 0, Created: true})
	send(t, s, &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("c"), StartRevision: 2, PrevKv: true, WatchId: 77})
	expect(t, s, &pb.WatchResponse{Header: header(4), WatchId: 77, Created: true})
	expect(t, s, &pb.WatchResponse{Header: header(4), WatchId: 77, Events: []*mvccpb.Event{
		{Kv: kv("a", "1", 2, 2, 1)},
		{Kv: kv("a", "2", 2, 3, 2), PrevKv: kv("a", "1", 2, 2, 1)},
		{Kv: kv("b", "1", 4, 4, 1)},
	}})
	for _, c := range []struct {
		create *pb.WatchCreateRequest
		reason string
	}{
		{&pb.WatchCreateRequest{Key: []byte("a"), WatchId: 77}, "mvcc: duplicate watch ID provided on the WatchStream"},
		{&pb.WatchCreateRequest{Key: []byte("b"), RangeEnd: []byte("a")}, "mvcc: watcher range is empty"},
		{&pb.WatchCreateRequest{Key: []byte("b"), StartRevision: -1}, "etcdserver: mvcc: required revision has been compacted"},
	} {
		send(t, s, c.create)
		expect(t, s, &pb.WatchResponse{Header: header(4), WatchId: -1, Created: true, Canceled: true, CancelReason: c.reason})
	}
	// Invalid requests are ignored; the ones that follow are answered.
	for _, r := range []*pb.WatchRequest{{}, {RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 5}}},
		{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}}} {
		if err := s.Send(r); err != nil {
			t.Fatal(err)
		}
	}
	expect(t, s, &pb.WatchResponse{Header: header(4), WatchId: 0, Canceled: true})

	w.writeTx(t, func(tx *mvcc.Tx) {
		tx.Delete([]byte("a"), []byte("z"))
	})
	expect(t, s, &pb.WatchResponse{Header: header(5), WatchId: 77, Events: []*mvccpb.Event{
		{Type: mvccpb.Event_DELETE, Kv: kv("a", "", 0, 5, 0), PrevKv: kv("a", "2", 2, 3, 2)},
		{Type: mvccpb.Event_DELETE, Kv: kv("b", "", 0, 5, 0), PrevKv: kv("b", "1", 4, 4, 1)},
	}})
	if err := s.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}); err != nil {
		t.Fatal(err)
	}
	expect(t, s, &pb.WatchResponse{Header: header(5), WatchId: -1})

	w.writeBatch(t, func(wr *mvcc.Writer) error { return wr.Compact(5) })
	send(t, s, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 4})
	expect(t, s, &pb.WatchResponse{Header: header(5), WatchId: 1, Created: true})
	expect(t, s, &pb.WatchResponse{Header: header(0), WatchId: 1, Canceled: true, CompactRevision: 5})
	// Events at the compact revision still exist, their previous values do not.
	send(t, s, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 5, PrevKv: true})
	expect(t, s, &pb.WatchResponse{Header: header(5), WatchId: 2, Created: true})
	expect(t, s, &pb.WatchResponse{Header: header(5), WatchId: 2, Events: []*mvccpb.Event{{Type: mvccpb.Event_DELETE, Kv: kv("a", "", 0, 5, 0)}}})
	if err := s.CloseSend(); err != nil {
		t.Fatal(err)
	}
	cancel()
	<-w.results // then everything is counted
	if n := w.metrics.Events.Value(); n != 6 {
		t.Errorf("%d events counted, want 6", n)
	}
}

func TestWatchFragmentsOnlyWhenRequested(t *testing.T) {
	w := newWatchFixture(t, 2500)
	defer w.close()
	s, cancel := w.open(t)
	defer cancel()
	send(t, s, &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("z"), Fragment: true})
	expect(t, s, &pb.WatchResponse{Header: header(1), WatchId: 0, Created: true})
	var events []*mvccpb.Event
	w.writeTx(t, func(tx *mvcc.Tx) {
		for i := range 5 {
			key, value := fmt.Sprintf("k%d", i), strings.Repeat("v", 1100)
			events = append(events, &mvccpb.Event{Kv: kv(key, value, 2, 2, 1)})
			tx.Put([]byte(key), []byte(value), 0)
		}
	})
	expect(t, s, &pb.WatchResponse{Header: header(2), Fragment: true, Events: events[:2]})
	expect(t, s, &pb.WatchResponse{Header: header(2), Fragment: true, Events: events[2:4]})
	expect(t, s, &pb.WatchResponse{Header: header(2), Events: events[4:]})
	send(t, s, &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("z"), StartRevision: 1})
	expect(t, s, &pb.WatchResponse{Header: header(2), WatchId: 1, Created: true})
	expect(t, s, &pb.WatchResponse{Header: header(2), WatchId: 1, Events: events})
}

func TestWatchStreamsEndWithTheRightStatus(t *testing.T) {
	base := runtime.NumGoroutine()
	for _, c := range []struct {
		name string
		end  func(*watchFixture, pb.Watch_WatchClient, context.CancelFunc)
		want error
	}{
		{"client cancels", func(_ *watchFixture, _ pb.Watch_WatchClient, cancel context.CancelFunc) { cancel() }, rpctypes.ErrGRPCWatchCanceled},
		{"hub stops", func(w *watchFixture, _ pb.Watch_WatchClient, _ context.CancelFunc) { w.stopHub() }, rpctypes.ErrGRPCStopped},
		{"leader is lost", func(w *watchFixture, _ pb.Watch_WatchClient, _ context.CancelFunc) {
			w.cancelLeader(rpctypes.ErrGRPCNoLeader)
		}, rpctypes.ErrGRPCNoLeader},
		{"client closes its side and then cancels", func(w *watchFixture, s pb.Watch_WatchClient, cancel context.CancelFunc) {
			if err := s.CloseSend(); err != nil {
				t.Fatal(err)
			}
			w.put(t, "a", "still received")
			expect(t, s, &pb.WatchResponse{Header: header(2), Events: []*mvccpb.Event{{Kv: kv("a", "still received", 2, 2, 1)}}})
			cancel()
		}, rpctypes.ErrGRPCWatchCanceled},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWatchFixture(t, 1<<20)
			defer w.close()
			s, cancel := w.open(t)
			defer cancel()
			send(t, s, &pb.WatchCreateRequest{Key: []byte("a")})
			expect(t, s, &pb.WatchResponse{Header: header(1), Created: true})
			c.end(w, s, cancel)
			select {
			case err := <-w.results:
				if !errors.Is(err, c.want) {
					t.Fatalf("the stream ends with %v, want %v", err, c.want)
				}
			case <-time.After(10 * time.Second):
				t.Fatal("the stream does not end")
			}
			if n := w.hub.Stats(); n.Streams != 0 || n.Watchers != 0 {
				t.Errorf("the hub still has %+v", n)
			}
		})
	}
	for deadline := time.Now().Add(10 * time.Second); runtime.NumGoroutine() > base; runtime.Gosched() {
		if time.Now().After(deadline) {
			buf := make([]byte, 1<<16)
			t.Fatalf("%d goroutines, %d before:\n%s", runtime.NumGoroutine(), base, buf[:runtime.Stack(buf, true)])
		}
	}
}

func TestWatchFloodOfRequestsDoesNotEndTheStream(t *testing.T) {
	w := newWatchFixture(t, 1<<20)
	defer w.close()
	s, cancel := w.open(t)
	defer cancel()
	const n = 2000
	sent := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < n && err == nil; i++ {
			err = s.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("a")}}})
		}
		sent <- err
	}()
	for i := range n {
		expect(t, s, &pb.WatchResponse{Header: header(1), WatchId: int64(i), Created: true})
	}
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
}
