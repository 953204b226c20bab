package admission

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/budget"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const (
	// requestCopies is how often a request is in memory: as received, decoded, in the log and in the store.
	requestCopies = 4
	// httpCopies is how often the body of an HTTP request or response is in memory, on its way between JSON and gRPC.
	httpCopies = 6
	// pageBytes is how much of a range in chunks an HTTP request gathers for its response. It counts for all of that once it has
	// gathered gatheredBytes, because it cannot give them up to wait for more.
	pageBytes, gatheredBytes = 4 << 20, 128 << 10
	// requestHoldTime is how long a request counts at most. One that takes longer, such as a campaign, waits for something
	// else than the member, and must not block the pool.
	requestHoldTime = 15 * time.Second
)

// ErrWouldWait is the result of a Read that may not wait and would have to.
var ErrWouldWait = errors.New("the read has to wait for memory")

// Gate admits the calls of one member. It is safe for concurrent use.
type Gate struct {
	budget    *budget.Budget
	identify  func(context.Context) meter.Client
	exchanges sync.Map // *exchange by its ID
}

// New returns a Gate, or nil for a nil budget. The function identify returns the sender of a gRPC call.
func New(b *budget.Budget, identify func(context.Context) meter.Client) *Gate {
	if b == nil {
		return nil
	}
	return &Gate{budget: b, identify: identify}
}

// origin is where a gRPC call comes from.
type origin struct {
	client   budget.Client
	peer     budget.Peer // nil if the transport does not tell
	exchange *exchange   // nil unless the call serves an HTTP request
}

func (g *Gate) origin(ctx context.Context) origin {
	from := g.identify(ctx)
	o := origin{client: budget.Client{User: from.User, Address: from.Address}, exchange: g.exchangeOf(ctx)}
	if o.exchange != nil {
		o.client.Connection, o.peer = o.exchange.client.Connection, o.exchange
	} else if p, ok := peer.FromContext(ctx); ok {
		o.client.Connection, o.peer = p.Addr.String(), grpchttp2.Peer(ctx)
	}
	return o
}

// watch makes the pool of a share drop the client if it stalls.
func (o *origin) watch(s *budget.Share) {
	if o.peer == nil {
		s.Watch(unseenPeer{s})
		return
	}
	s.Watch(o.peer)
}

// unseenPeer is a client whose progress the transport does not show, and that it cannot drop. Its share stops counting after
// budget.StallTime, so that it cannot block others.
type unseenPeer struct{ share *budget.Share }

// Progress implements budget.Peer.
func (unseenPeer) Progress() (moved int64, awaited bool) { return 0, true }

// Drop implements budget.Peer.
func (p unseenPeer) Drop(error) { p.share.Release() }

// Request waits until a gRPC call may send a request of this size. The share ends with the call.
func (g *Gate) Request(ctx context.Context, bytes int) error {
	if g == nil {
		return nil
	}
	o := g.origin(ctx)
	acquire := g.budget.Requests.Acquire
	if bytes <= budget.SmallBytes { // its call counts for it
		acquire = g.budget.Requests.Await
	}
	share, err := acquire(ctx, o.client, min(requestCopies*int64(bytes), g.budget.Requests.Largest()))
	if err != nil {
		return err
	}
	o.watch(share)
	expiry := time.AfterFunc(requestHoldTime, share.Release)
	context.AfterFunc(ctx, func() { expiry.Stop(); share.Release() })
	return nil
}

// Reading is the memory of one response of a gRPC call. One goroutine uses it.
type Reading struct {
	gate     *Gate
	ctx      context.Context
	copies   int64
	origin   *origin       // nil until the response is larger than budget.SmallBytes
	share    *budget.Share // nil while there is none
	size     int64         // of share
	used     int64         // the part of size that the read has asked for
	attempts int           // calls of Reserve; a second one shows that the response needs more than a turn
	waited   time.Duration
	chunked  bool  // the response is one chunk of a range
	sent     int64 // bytes of earlier chunks
	paced    bool  // the response can be sent in parts
}

// Reading begins a response that is in memory copies times. The caller ends it with Release or KeepUntilSent.
func (g *Gate) Reading(ctx context.Context, copies int64) *Reading {
	return &Reading{gate: g, ctx: ctx, copies: copies}
}

// locate finds the origin of the call. An HTTP request that has a share already goes on with it.
func (r *Reading) locate() {
	if r.origin == nil {
		if r.origin = new(r.gate.origin(r.ctx)); r.origin.exchange != nil {
			r.copies += httpCopies - 1
		}
	}
	if e := r.origin.exchange; e != nil && r.share == nil {
		r.share = e.takeShare()
	}
}

// Cover implements mvcc.Memory. It grows the share in steps, so that the pool is asked seldom.
func (r *Reading) Cover(bytes int64) bool {
	if r.gate == nil || bytes <= budget.SmallBytes {
		return true
	}
	r.locate()
	r.used = bytes * r.copies
	if page := r.page(bytes); page >= r.used {
		r.used = page
		return page <= r.size || r.grow(page)
	}
	if r.used <= r.size {
		return true
	}
	return r.grow(max(r.used, min(r.used+r.used/4, r.gate.budget.Reads.Largest())))
}

// page returns the share of an HTTP request that gathers chunks and is now reading this many bytes, or 0.
func (r *Reading) page(bytes int64) int64 {
	if r.origin.exchange == nil || !r.chunked || r.sent+bytes < gatheredBytes {
		return 0
	}
	return min(pageBytes*r.copies, r.gate.budget.Reads.Capacity())
}

// InChunks says that the responses are the chunks of one range.
func (r *Reading) InChunks() { r.chunked = true }

// NextChunk is Release after a chunk of this many bytes, which another one follows.
func (r *Reading) NextChunk(sent int64) {
	r.Release()
	r.sent += sent
}

// grow makes the share this large if that takes no waiting.
func (r *Reading) grow(want int64) bool {
	if r.locate(); r.share == nil {
		if r.share = r.gate.budget.Reads.TryAcquire(r.origin.client, want); r.share == nil {
			return false
		}
	} else if !r.share.TryGrow(want) {
		return false
	}
	r.size = want
	return true
}

// Reserve gives up what the response holds, and waits for room for about this many bytes.
func (r *Reading) Reserve(bytes int64) (err error) {
	if r.gate == nil {
		return nil
	}
	r.locate()
	r.Release()
	pool := r.gate.budget.Reads
	// An estimate can be far too high, so it neither gets the read refused nor costs the client more than one turn.
	want := max(r.used, min(bytes*r.copies, pool.Capacity()))
	if r.paced && r.attempts == 0 {
		want = max(r.used, min(want, r.turn()))
	}
	r.attempts++
	defer func(start time.Time) { r.waited += time.Since(start) }(time.Now())
	if r.share, err = pool.Acquire(r.ctx, r.origin.client, want); err == nil {
		r.size, r.used = want, want
	} else if errors.Is(err, budget.ErrBusy) || errors.Is(err, budget.ErrTooLarge) {
		ctxtime.Sleep(r.ctx, grpchttp2.RefusalDelay)
	}
	return err
}

// Limit makes the queries of a view count as this response.
func (r *Reading) Limit(v *mvcc.View) {
	if r.gate != nil {
		v.LimitMemory(r)
	}
}

// Waited returns how long the response has waited for memory.
func (r *Reading) Waited() time.Duration { return r.waited }

// Need waits until the response may have this many bytes.
func (r *Reading) Need(bytes int64) error {
	if r.Cover(bytes) {
		return nil
	}
	return r.Reserve(bytes)
}

// Read calls read, which must call Limit or Range, until the result fits. If mayWait is false, it returns ErrWouldWait
// instead of waiting. After an error the response holds nothing.
func (r *Reading) Read(mayWait bool, read func() error) error {
	for {
		err := read()
		if err == nil {
			return nil
		}
		outgrown, ok := errors.AsType[*mvcc.OutgrownError](err)
		switch {
		case !ok && r.sent > 0 && r.origin != nil && r.origin.exchange != nil:
			r.Sending() // the HTTP request has stopped reading because its page is full, and still holds that
			return err
		case !ok:
			r.Release()
			return err
		case !mayWait:
			r.Release()
			return ErrWouldWait
		}
		// Each attempt gets at least half as much again, so there are few.
		if err := r.Reserve(max(outgrown.Estimate+outgrown.Estimate/16, outgrown.Bytes+outgrown.Bytes/2)); err != nil {
			return err
		}
		r.used = 0
	}
}

// Release returns the memory of the response. The Reading can then be used for the next one.
func (r *Reading) Release() {
	r.share.Release()
	r.share, r.size = nil, 0
}

// Sending records that the response is complete and now waits for the client. The caller releases it when it is sent.
func (r *Reading) Sending() {
	if r.share == nil {
		return
	}
	if e := r.origin.exchange; e != nil { // it may still hold earlier responses, so the share does not shrink
		e.keepShare(r.share)
		r.share = nil
		return
	}
	r.share.Resize(r.used)
	r.origin.watch(r.share)
}

// KeepUntilSent is Sending for the only response of a call, which is released when the call ends.
func (r *Reading) KeepUntilSent() {
	if r.Sending(); r.share != nil {
		context.AfterFunc(r.ctx, r.share.Release)
	}
}

// CatchUp is the memory for the history that one watch stream reads. It implements watch.Memory.
type CatchUp struct {
	gate  *Gate
	ctx   context.Context
	share *budget.Share
}

// CatchUp returns the memory of a watch stream, which stops waiting when ctx is done. The caller must Release it.
func (g *Gate) CatchUp(ctx context.Context) *CatchUp {
	if g != nil {
		if e := g.exchangeOf(ctx); e != nil {
			e.takeShare().Release() // what the exchange has read before must not count for as long as it watches
		}
	}
	return &CatchUp{gate: g, ctx: ctx}
}

// Reserve implements watch.Memory.
func (c *CatchUp) Reserve(bytes int64) (err error) {
	if c.Release(); c.gate == nil {
		return nil
	}
	o := c.gate.origin(c.ctx)
	if c.share, err = c.gate.budget.Watches.Acquire(c.ctx, o.client, bytes); err == nil {
		o.watch(c.share)
	}
	return err
}

// Resize implements watch.Memory.
func (c *CatchUp) Resize(bytes int64) {
	if c.share != nil {
		c.share.Resize(bytes)
	}
}

// Release implements watch.Memory.
func (c *CatchUp) Release() {
	c.share.Release()
	c.share = nil
}
