package admission

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc/peer"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/meter"
)

// requestWeight is how many times its size a request counts for. It is in memory about four times, and it also delays
// every write behind it in the log. A lower weight lets more large writes run at once and makes small ones slower.
const requestWeight = 16

// Gate admits the calls of one member. It is safe for concurrent use.
type Gate struct {
	budget    *budget.Budget
	identify  func(context.Context) meter.Client
	exchanges sync.Map // *exchange by its ID
}

// New returns a Gate. The function identify returns the sender of a gRPC call.
func New(b *budget.Budget, identify func(context.Context) meter.Client) *Gate {
	return &Gate{budget: b, identify: identify}
}

// holder returns whom a gRPC call works for, and the client's end of the call if the transport shows it.
func (g *Gate) holder(ctx context.Context) (budget.Holder, budget.Peer) {
	h := budget.Holder{Client: g.identify(ctx)}
	if e := g.exchangeOf(ctx); e != nil {
		h.Connection = e.holder.Connection
		return h, e
	}
	if p, ok := peer.FromContext(ctx); ok {
		h.Connection = p.Addr.String()
		if h.Address == "" { // all clients of a unix socket have the same address
			h.Connection = fmt.Sprintf("%p", p)
		}
	}
	return h, grpchttp2.Peer(ctx)
}

// Share returns the share of a gRPC call: that of its request if it has one, or else a new one.
func (g *Gate) Share(ctx context.Context) *budget.Share {
	if s := grpchttp2.Share(ctx); s != nil {
		return s
	}
	holder, client := g.holder(ctx)
	if e, ok := client.(*exchange); ok {
		return e.shareFor(holder)
	}
	return g.budget.NewShare(ctx, holder, client)
}

// Tally returns the tally for the streams and watchers of a gRPC call's connection.
func (g *Gate) Tally(ctx context.Context) *budget.Tally {
	holder, _ := g.holder(ctx)
	return g.budget.Tally(holder)
}

// Request waits until a gRPC call may send a request of this size, and returns its share.
func (g *Gate) Request(ctx context.Context, bytes int) (*budget.Share, error) {
	s := g.Share(ctx)
	return s, g.acquireRequest(ctx, s, int64(bytes))
}

// acquireRequest never finds a request too large. That is for the handler to say, which knows --max-request-bytes.
func (g *Gate) acquireRequest(ctx context.Context, s *budget.Share, bytes int64) error {
	return s.Acquire(ctx, budget.Requests, min(bytes, g.budget.Limit().Quarter()/requestWeight)*requestWeight)
}

// CatchUp is the memory for the history that one watch stream reads. It implements watch.Memory.
type CatchUp struct {
	gate  *Gate
	ctx   context.Context
	share *budget.Share // nil until the stream has to catch up
	holds bool
}

// CatchUp returns the memory of a watch stream, which is released when ctx is done.
func (g *Gate) CatchUp(ctx context.Context) *CatchUp {
	if g.exchangeOf(ctx) != nil {
		g.Share(ctx).Release() // what an HTTP request has read before must not count for as long as it watches
	}
	return &CatchUp{gate: g, ctx: ctx}
}

// Reserve implements watch.Memory. Each batch of history goes to the end of the queue.
func (c *CatchUp) Reserve(bytes int64) error {
	if c.share == nil {
		c.share = c.gate.Share(c.ctx)
	}
	c.Release()
	c.holds = true
	return c.share.Await(c.ctx, budget.Watches, bytes)
}

// Resize implements watch.Memory.
func (c *CatchUp) Resize(bytes int64) { c.share.Resize(bytes) }

// Release implements watch.Memory. It is called whenever the stream is idle, so it must cost nothing then.
func (c *CatchUp) Release() {
	if c.holds {
		c.holds = false
		c.share.Release()
	}
}
