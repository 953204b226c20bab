package admission

import (
	"context"
	"runtime"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// minTurns is how many responses in parts may be sent at once on a small machine.
const minTurns = 4

// AllowParts lets the result of a unary call have a mvcc.Rest, if the transport can send it.
func (r *Reading) AllowParts() { r.paced = r.gate != nil && grpchttp2.TakesParts(r.ctx) }

// turn returns the largest share of a response in parts. It needs less, but each one keeps a core busy, and its client holds all of it.
func (r *Reading) turn() int64 {
	return r.gate.budget.Reads.Capacity() / int64(max(minTurns, runtime.GOMAXPROCS(0)))
}

// Range executes the query of this response, within Read.
func (r *Reading) Range(ctx context.Context, v *mvcc.View, q mvcc.RangeQuery) (*mvcc.RangeResult, error) {
	if r.Limit(v); !r.paced {
		return v.Range(ctx, q)
	}
	v.AllowRest()
	// A list that has to wait for its turn should not be sorted and begun first.
	if err := r.coverTurn(0, v.GuessRest(q)); err != nil {
		return nil, err
	}
	res, err := v.Range(ctx, q)
	if err != nil || res.Rest == nil {
		return res, err
	}
	held := r.used
	if err := r.coverTurn(held, res.Bytes/int64(res.N)*int64(res.N+res.Rest.Len())); err != nil {
		_ = res.Rest.Close() // it was not read
		res.Release()
		return nil, err
	}
	r.share.Shrinkable(held)
	return res, nil
}

// coverTurn covers a response of about this size, of which it holds a part. Its error is for Read.
func (r *Reading) coverTurn(held, estimate int64) error {
	if r.used = max(held, min(estimate, r.turn())); r.used <= r.size || r.grow(r.used) {
		return nil
	}
	r.attempts = 0
	return &mvcc.OutgrownError{Bytes: held, Estimate: estimate}
}
