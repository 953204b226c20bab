package web

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/gorilla/websocket"
	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/keelson-db/keelson/internal/base/caller"
	"github.com/keelson-db/keelson/internal/pb/electionpb"
	"github.com/keelson-db/keelson/internal/pb/lockpb"
)

// GatewayOptions configures the JSON gateway.
type GatewayOptions struct {
	Log *slog.Logger

	// MaxRequestBytes is the maximum size of a request to the gRPC services in bytes. It determines how much
	// JSON is read for one message.
	MaxRequestBytes int
	// RejectCommonName reports whether to reject a request without a token from a client whose certificate has a
	// common name, which the gateway does not use for authentication. It is called for every such request;
	// nil rejects none.
	RejectCommonName func() bool
	// Delegation names the clients of the requests to the services.
	Delegation *caller.Delegation
}

// gateway translates JSON requests into calls of the gRPC services, as their client.
type gateway struct {
	ctx              context.Context // all requests end when it is done
	mux              *runtime.ServeMux
	log              *slog.Logger
	bodyBytes        int64
	rejectCommonName func() bool
}

// IsBidirectional reports whether a request opens a stream on which the client sends any number of messages.
func IsBidirectional(r *http.Request) bool {
	return r.URL.Path == "/v3/watch" || r.URL.Path == "/v3/lease/keepalive"
}

// NewGateway returns the JSON gateway, which serves every method of the gRPC services at its path below /v3/.
// It calls them over conn, which the caller must keep open. When ctx is done, the gateway ends all requests,
// including WebSockets, which the HTTP server no longer controls.
func NewGateway(ctx context.Context, conn grpc.ClientConnInterface, o GatewayOptions) (http.Handler, error) {
	g := &gateway{
		ctx: ctx, log: o.Log, rejectCommonName: o.RejectCommonName,
		bodyBytes: jsonPerByte*(int64(o.MaxRequestBytes)+grpcOverheadBytes) + jsonOverheadBytes,
	}
	g.mux = runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, &jsonMarshaler{JSONPb: runtime.JSONPb{
			MarshalOptions:   protojson.MarshalOptions{UseProtoNames: true},
			UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
		}}),
		runtime.WithMetadata(func(_ context.Context, r *http.Request) metadata.MD {
			return o.Delegation.Metadata(caller.FromRequest(r))
		}),
		runtime.WithErrorHandler(writeError),
		runtime.WithStreamErrorHandler(streamStatus),
	)
	if err := registerHandlers(ctx, g.mux, conn); err != nil {
		return nil, fmt.Errorf("route the JSON gateway: %w", err)
	}
	return g, nil
}

// registerHandlers registers the paths of every service.
func registerHandlers(ctx context.Context, mux *runtime.ServeMux, conn grpc.ClientConnInterface) error {
	for _, register := range []func() error{
		func() error { return gw.RegisterKVHandlerClient(ctx, mux, pb.NewKVClient(conn)) },
		func() error { return gw.RegisterWatchHandlerClient(ctx, mux, pb.NewWatchClient(conn)) },
		func() error { return gw.RegisterLeaseHandlerClient(ctx, mux, pb.NewLeaseClient(conn)) },
		func() error { return gw.RegisterClusterHandlerClient(ctx, mux, pb.NewClusterClient(conn)) },
		func() error { return gw.RegisterMaintenanceHandlerClient(ctx, mux, pb.NewMaintenanceClient(conn)) },
		func() error { return gw.RegisterAuthHandlerClient(ctx, mux, pb.NewAuthClient(conn)) },
		func() error { return lockpb.RegisterLockHandlerClient(ctx, mux, lockpb.NewLockClient(conn)) },
		func() error {
			return electionpb.RegisterElectionHandlerClient(ctx, mux, electionpb.NewElectionClient(conn))
		},
	} {
		if err := register(); err != nil {
			return err
		}
	}
	return nil
}

// ServeHTTP implements http.Handler.
func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if g.rejectCommonName != nil && hasCommonName(r) && !usesToken(r) && g.rejectCommonName() {
		http.Error(w, "CommonName of client sending a request against gateway will be ignored and not used as expected",
			http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(g.ctx, cancel)()
	if websocket.IsWebSocketUpgrade(r) {
		g.serveWebSocket(ctx, cancel, w, r)
		return
	}
	control := http.NewResponseController(w)
	body := g.newBody(r, cancel)
	switch {
	case !body.bidirectional:
		body.setReadDeadline(control)
	case r.ContentLength >= 0:
		body.setReadDeadline(control)
		body.readAll()
	default:
		defer body.enableFullDuplex(w, r, control)()
	}
	g.serve(ctx, w, r, body)
}

// serve translates one request and writes the response.
func (g *gateway) serve(ctx context.Context, w http.ResponseWriter, r *http.Request, body *jsonBody) {
	defer close(body.responseDone)
	r = r.WithContext(context.WithValue(ctx, bodyKey{}, body))
	r.Body = body
	g.mux.ServeHTTP(w, r)
}

// hasCommonName reports whether the client has a verified certificate with a common name.
func hasCommonName(r *http.Request) bool {
	if r.TLS == nil {
		return false
	}
	for _, chain := range r.TLS.VerifiedChains {
		if len(chain) > 0 && chain[0].Subject.CommonName != "" {
			return true
		}
	}
	return false
}

// authenticatePath is where clients exchange a password for a token.
const authenticatePath = "/v3/auth/authenticate"

// usesToken reports whether a request carries a token or asks for one. The token then identifies the caller,
// as it does for gRPC, and the name in the certificate is not needed.
func usesToken(r *http.Request) bool {
	header := webSocketHeader(r.Header, r.Header.Get("Sec-WebSocket-Protocol"))
	sent := func(name string) bool { return len(header[name]) > 0 }
	return r.URL.Path == authenticatePath ||
		sent("Authorization") || sent("Grpc-Metadata-Token") || sent("Grpc-Metadata-Authorization")
}

// writeError writes an error response.
func writeError(ctx context.Context, mux *runtime.ServeMux, m runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error) {
	runtime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, bodyErrorOr(ctx, err))
}

// streamStatus returns the error that ends a stream.
func streamStatus(ctx context.Context, err error) *status.Status {
	return status.Convert(bodyErrorOr(ctx, err))
}

// bodyErrorOr returns the error in the request's body, if there is one, and otherwise err. A call that was
// cancelled because of its body only reports the cancellation.
func bodyErrorOr(ctx context.Context, err error) error {
	if body, ok := ctx.Value(bodyKey{}).(*jsonBody); ok {
		if fault := body.firstError(); fault != nil {
			return fault
		}
	}
	return err
}

// bodyTooLarge is the error for a body that exceeds its limit.
func bodyTooLarge(limit int64) error {
	return status.Errorf(codes.ResourceExhausted, "the request's body is larger than %d bytes", limit)
}
