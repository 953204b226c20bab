package admission

import (
	"context"
	"errors"
	"time"

	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const (
	// firstBytes is what a large response asks for at first. It covers the first part of a range, so most reads ask
	// once. A larger value would let fewer of them run at once.
	firstBytes = 2 << 20
	// pageBytes is the same for an HTTP request, which may gather a whole page of /kv/ from a streamed range.
	pageBytes = 4 << 20
	// httpCopies is how often an HTTP response is in memory on its way from gRPC to JSON.
	httpCopies = 6
)

// ErrWouldWait is the result of a Read that may not wait and would have to.
var ErrWouldWait = errors.New("the read has to wait for memory")

// Reading is the memory of one response. It lasts until the call ends. One goroutine uses it.
type Reading struct {
	// Stream says that the response is a stream. It is never refused for a full queue, and keeps what it asked for.
	Stream bool
	// Waited is how long the response has waited for memory.
	Waited time.Duration

	gate          *Gate
	ctx           context.Context
	share         *budget.Share // nil while the response is small
	copies, first int64
	needed, held  int64 // bytes of all copies
}

// Reading begins a response whose records are in memory copies times.
func (g *Gate) Reading(ctx context.Context, copies int64) Reading {
	return Reading{gate: g, ctx: ctx, copies: copies, first: firstBytes}
}

// Cover implements mvcc.Memory.
func (r *Reading) Cover(bytes int64) bool {
	if r.share == nil {
		if bytes <= budget.SmallBytes {
			return true
		}
		r.share = r.gate.Share(r.ctx)
		if r.gate.exchangeOf(r.ctx) != nil {
			r.copies, r.first = r.copies+httpCopies-1, pageBytes
		}
	}
	r.needed = bytes * r.copies
	if r.needed > r.held && r.share.TryAcquire(budget.Reads, r.wanted()) {
		r.held = r.wanted()
	}
	return r.needed <= r.held
}

// wanted returns how much to ask for. It doubles, so that a growing response asks seldom.
func (r *Reading) wanted() int64 {
	ahead := max(2*r.needed, r.first*r.copies)
	return max(r.needed, min(ahead, r.gate.budget.Limit().Quarter()))
}

// Read calls read until it returns something else than mvcc.ErrOutgrown, and waits for more memory in between. If
// mayWait is false, it returns ErrWouldWait instead of waiting.
func (r *Reading) Read(mayWait bool, read func() error) error {
	err := read()
	for errors.Is(err, mvcc.ErrOutgrown) {
		if !mayWait {
			r.share.Release()
			return ErrWouldWait
		}
		if err := r.wait(); err != nil {
			r.share.Release()
			return err
		}
		err = read()
	}
	if r.share != nil && !r.Stream {
		r.share.Resize(r.needed)
	}
	return err
}

// Need waits until a response of a known size may be built.
func (r *Reading) Need(bytes int64) error {
	return r.Read(true, func() error {
		if !r.Cover(bytes) {
			return mvcc.ErrOutgrown
		}
		return nil
	})
}

// wait waits for the memory that Cover could not get.
func (r *Reading) wait() error {
	start := time.Now()
	defer func() { r.Waited += time.Since(start) }()
	r.held = r.wanted()
	if r.Stream {
		return r.share.Await(r.ctx, budget.Reads, r.held)
	}
	return r.share.Acquire(r.ctx, budget.Reads, r.held)
}
