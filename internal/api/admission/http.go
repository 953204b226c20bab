package admission

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/caller"
	"github.com/keelson-db/keelson/internal/service/budget"
)

const (
	// exchangeHeader is the metadata key for the ID of an exchange, which no client can guess.
	exchangeHeader = "keelson-exchange"
	// writeBytes is how much of a response is written at once, so that a slow client shows progress.
	writeBytes = 64 << 10
	// unknownBodyBytes is the assumed size of a large body without a Content-Length.
	unknownBodyBytes = 1 << 20
	// streamWindowBytes is how much of a stream the server's connection to itself buffers; gRPC would grow it to 16 MiB.
	streamWindowBytes = 64 << 10
	// connWindowBytes is the flow-control window of that connection.
	connWindowBytes = 4 << 20
)

// exchangeKey is the context key of the ID of an exchange.
type exchangeKey struct{}

// exchange is an HTTP request and its response. It implements budget.Peer.
type exchange struct {
	http.ResponseWriter
	gate    *Gate
	holder  budget.Holder
	ctx     context.Context // ends with the handler
	cancel  context.CancelCauseFunc
	moved   atomic.Int64
	blocked atomic.Int32 // reads and writes in progress that count as waiting for the client
	// upgraded counts the messages in place of the body if the request becomes a WebSocket; nil if it cannot.
	upgraded *countedBody

	mu    sync.Mutex
	share *budget.Share // nil until the request or the response is large
	ended bool
}

// Handler counts the requests of a handler that calls the services over a connection with DialOptions. The function
// endless reports whether a request's body is a stream of messages, which is not counted.
func (g *Gate) Handler(next http.Handler, endless func(*http.Request) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from, id := caller.FromRequest(r), rand.Text()
		e := &exchange{ResponseWriter: w, gate: g}
		e.holder.User, e.holder.Address, e.holder.Connection = from.CertificateName, from.Address, r.RemoteAddr
		e.ctx, e.cancel = context.WithCancelCause(context.WithValue(r.Context(), exchangeKey{}, id))
		defer e.end()
		g.exchanges.Store(id, e)
		defer g.exchanges.Delete(id)
		r = r.WithContext(e.ctx)
		body := &countedBody{Reader: r.Body, Closer: r.Body, exchange: e}
		switch {
		case r.ContentLength > budget.SmallBytes:
			if err := body.admit(r.ContentLength); err != nil {
				w.Header().Set("Retry-After", "1")
				http.Error(w, err.Error(), http.StatusTooManyRequests)
				return
			}
			r.Body = body
		case endless(r):
		case r.ContentLength < 0:
			r.Body = body
		case r.ContentLength == 0:
			e.upgraded = body
		}
		next.ServeHTTP(e, r)
	})
}

// DialOptions returns the options with which a connection of the server to itself names the exchange of each call.
func DialOptions() []grpc.DialOption {
	named := func(ctx context.Context) context.Context {
		if id, ok := ctx.Value(exchangeKey{}).(string); ok {
			return metadata.AppendToOutgoingContext(ctx, exchangeHeader, id)
		}
		return ctx
	}
	return []grpc.DialOption{
		grpc.WithInitialWindowSize(streamWindowBytes), grpc.WithInitialConnWindowSize(connWindowBytes),
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption) error {
			return call(named(ctx), method, in, out, conn, o...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(named(ctx), desc, conn, method, o...)
		}),
	}
}

// exchangeOf returns the exchange that a gRPC call serves, or nil.
func (g *Gate) exchangeOf(ctx context.Context) *exchange {
	id, _ := grpchttp2.MetadataValue(ctx, exchangeHeader)
	found, _ := g.exchanges.Load(id)
	e, _ := found.(*exchange)
	return e
}

// shareFor returns the share of the exchange. The first caller decides whom it is for.
func (e *exchange) shareFor(h budget.Holder) *budget.Share {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.share == nil {
		e.share = e.gate.budget.NewShare(e.ctx, h, e)
	}
	return e.share
}

func (e *exchange) end() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ended = true
	e.cancel(nil)
}

// Progress implements budget.Peer.
func (e *exchange) Progress() (moved int64, awaited bool) {
	return e.moved.Load(), e.blocked.Load() > 0
}

// Drop implements budget.Peer.
func (e *exchange) Drop(reason error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ended {
		return // the connection may serve another request
	}
	e.cancel(reason)
	control, past := http.NewResponseController(e.ResponseWriter), time.Unix(1, 0)
	_, _ = control.SetReadDeadline(past), control.SetWriteDeadline(past) // they fail only without a connection
}

// Write implements http.ResponseWriter.
func (e *exchange) Write(b []byte) (int, error) { return e.writeTo(e.ResponseWriter, b) }

// writeTo writes to the client, and records its progress.
func (e *exchange) writeTo(w io.Writer, b []byte) (written int, err error) {
	e.blocked.Add(1)
	defer e.blocked.Add(-1)
	for more := true; more; more = err == nil && written < len(b) {
		var n int
		n, err = w.Write(b[written:min(len(b), written+writeBytes)])
		written += n
		e.moved.Add(int64(n))
	}
	return written, err
}

// FlushError is called by http.ResponseController.
func (e *exchange) FlushError() error {
	e.blocked.Add(1)
	defer e.blocked.Add(-1)
	return http.NewResponseController(e.ResponseWriter).Flush()
}

// Flush implements http.Flusher.
func (e *exchange) Flush() { _ = e.FlushError() } // the next write fails too

// Unwrap is called by http.ResponseController.
func (e *exchange) Unwrap() http.ResponseWriter { return e.ResponseWriter }

// countedBody is the body of a request that is large, or may turn out to be.
type countedBody struct {
	io.Reader
	io.Closer
	exchange *exchange
	read     int64
	admitted bool
}

// admit waits for the memory of a body.
func (b *countedBody) admit(bytes int64) error {
	e := b.exchange
	b.admitted = true
	return e.gate.acquireRequest(e.ctx, e.shareFor(e.holder), bytes)
}

// Read implements io.Reader.
func (b *countedBody) Read(p []byte) (int, error) {
	if !b.admitted && b.read > budget.SmallBytes {
		if err := b.admit(unknownBodyBytes); err != nil {
			return 0, err
		}
	}
	if b.exchange.upgraded == nil { // a WebSocket is also read while its client waits
		b.exchange.blocked.Add(1)
		defer b.exchange.blocked.Add(-1)
	}
	n, err := b.Reader.Read(p)
	b.read += int64(n)
	b.exchange.moved.Add(int64(n))
	return n, err
}
