package server

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/rpc"
	"github.com/keelson-db/keelson/internal/api/web"
	"github.com/keelson-db/keelson/internal/base/caller"
)

// loopbackBytes is the size of the connection's buffer in each direction (bytes).
const loopbackBytes = 256 << 10

// loopback is an in-memory connection from the server to its own gRPC services. The JSON gateway, the keys over plain
// HTTP and the lock service are clients on it, with the permissions of their callers.
//
// The services have a separate transport there, without a limit of concurrent streams. All callers share this one
// connection, so with a limit, the calls that wait for a lock could prevent its holder from releasing it.
type loopback struct {
	listener   *bufconn.Listener
	grpc       *grpc.Server // nil until register
	conn       *grpc.ClientConn
	delegation *caller.Delegation // names the callers
	ctx        context.Context    // ends with the connection
	cancel     context.CancelFunc
}

func openLoopback() (*loopback, error) {
	in := &loopback{listener: bufconn.Listen(loopbackBytes), delegation: caller.NewDelegation()}
	in.ctx, in.cancel = context.WithCancel(context.Background())
	conn, err := grpc.NewClient("passthrough:///inside", append(admission.DialOptions(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return in.listener.DialContext(ctx) }),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.MaxCallSendMsgSize(math.MaxInt32)),
	)...)
	if err != nil {
		return nil, fmt.Errorf("connect to ourselves: %w", err)
	}
	in.conn = conn
	return in, nil
}

// register creates the transport with the services.
func (in *loopback) register(services *rpc.Services, deps rpc.Deps) {
	in.grpc = grpc.NewServer(append(rpc.ServerOptions(deps),
		grpc.MaxConcurrentStreams(math.MaxUint32), grpc.InTapHandle(in.delegation.Tap))...)
	services.Register(in.grpc)
}

// serve serves requests until stop is called.
func (in *loopback) serve() error { return in.grpc.Serve(in.listener) }

// stop cancels pending requests and makes serve return.
func (in *loopback) stop() { in.grpc.Stop() }

// close closes the connection. Pending requests fail.
func (in *loopback) close() error {
	in.cancel()
	if err := in.conn.Close(); err != nil {
		return fmt.Errorf("end the connection to ourselves: %w", err)
	}
	return in.listener.Close()
}

// gateway returns the JSON gateway. It cannot pass on the user that a client certificate names, so it rejects requests
// that depend on that.
func (s *Server) gateway() (http.Handler, error) {
	return web.NewGateway(s.loopback.ctx, s.loopback.conn, web.GatewayOptions{
		Log: s.log, MaxRequestBytes: int(s.config.MaxRequestBytes), Delegation: s.loopback.delegation,
		RejectCommonName: func() bool {
			return s.config.ClientTLS.ClientCertAuth && s.data.machine.Auth().View().Enabled()
		},
	})
}
