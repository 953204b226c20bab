package grpchttp2_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/sync/errgroup"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/service/budget"
)

// echo makes a call whose payload is this many copies of a byte, and checks that it comes back.
func echo(ctx context.Context, client testpb.TestServiceClient, fill byte, size int) error {
	body := bytes.Repeat([]byte{fill}, size)
	out, err := client.UnaryCall(ctx, &testpb.SimpleRequest{Payload: &testpb.Payload{Body: body}})
	if err == nil && !bytes.Equal(out.GetPayload().GetBody(), body) {
		err = fmt.Errorf("the payload of call %d has changed", fill)
	}
	return err
}

// TestFloodOfSmallRequestsAsksForAdmission floods one connection with requests that stay in progress. The excess has to wait, while
// smaller requests are served, also on the same connection.
func TestFloodOfSmallRequestsAsksForAdmission(t *testing.T) {
	const calls, size, unasked = 250, 10_000, 1<<20/10_000 - 15
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	arrived, proceed := make(chan struct{}, 2*calls), make(chan struct{})
	var asked atomic.Int32
	server := newServer(grpchttp2.Options{Admit: func(context.Context, int) (*budget.Share, error) {
		asked.Add(1)
		arrived <- struct{}{}
		<-proceed
		return nil, nil
	}})
	address := start(t, server, &service{unary: func(_ context.Context, r *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
		if r.GetPayload().GetBody()[0] > 0 {
			arrived <- struct{}{}
			<-proceed
		}
		return &testpb.SimpleResponse{Payload: r.GetPayload()}, nil
	}})
	flooder := dial(t, address)
	var flood errgroup.Group
	for i := range calls {
		flood.Go(func() error { return echo(ctx, flooder, byte(i+1), size) })
	}
	for range calls {
		<-arrived
	}
	if err := echo(ctx, dial(t, address), 0, size/2); err != nil {
		t.Errorf("another connection: %v", err)
	}
	if err := echo(ctx, flooder, 0, 100); err != nil {
		t.Errorf("a tiny request: %v", err)
	}
	close(proceed)
	if err := flood.Wait(); err != nil {
		t.Fatal(err)
	}
	for range calls { // nothing of the flood is left in the backlog
		if err := echo(ctx, flooder, 0, size); err != nil {
			t.Fatal(err)
		}
	}
	if got := asked.Load(); got != calls-unasked {
		t.Errorf("%d calls asked for admission, want %d", got, calls-unasked)
	}
}

// TestResponseThatIsCutShortIsReset ends calls whose client has taken one window of the response.
func TestResponseThatIsCutShortIsReset(t *testing.T) {
	const window = 1000
	for name, c := range map[string]struct{ repeatable, timeout, want string }{
		"a read of a stalled client":  {unaryPath, "", "RST CANCEL"},
		"a write of a stalled client": {"", "", "RST INTERNAL_ERROR"},
		"a deadline":                  {"", "3S", "RST CANCEL"},
	} {
		t.Run(name, func(t *testing.T) {
			peers := make(chan budget.Peer, 1)
			s := &service{unary: func(ctx context.Context, _ *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
				peers <- grpchttp2.Peer(ctx)
				return &testpb.SimpleResponse{Payload: newPayload(100 * window)}, nil
			}}
			address := start(t, newServer(grpchttp2.Options{Repeatable: c.repeatable}), s)
			r := connect(t, address, http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
			r.open(1, false, requestHeader(unaryPath, "grpc-timeout", c.timeout))
			r.must(r.framer.WriteData(1, true, message(1)))
			r.readUntil(func() bool { return r.data == window })
			if c.timeout == "" {
				(<-peers).Drop(errors.New("stalled"))
			}
			if got := r.outcome(1); got != c.want {
				t.Errorf("the call ends with %s, want %s", got, c.want)
			}
		})
	}
}
