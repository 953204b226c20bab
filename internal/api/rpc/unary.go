package rpc

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/api/audit"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/throttle"
)

// unary is what the requests of one unary method share.
type unary struct {
	*interceptor
	counts *metrics.Method
	full   string // the method's full name
}

func (i *interceptor) unary(full string) *unary {
	return &unary{interceptor: i, counts: i.metrics.GRPC.Method(full), full: full}
}

// unaryHandler returns a gRPC handler that calls a method between begin and end.
func unaryHandler[In, Out any](u *unary, method func(context.Context, *In) (Out, error)) grpc.MethodHandler {
	serve := func(ctx context.Context, r *request, in *In) (any, error) {
		err := r.begin(ctx, u, in)
		if err == nil {
			err = r.awaitTurn()
		}
		if err != nil {
			return r.end(nil, err)
		}
		return r.end(method(&r.requestTrace, in))
	}
	return func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		r := new(struct { // one allocation
			request
			message In
		})
		if err := decode(&r.message); err != nil {
			return nil, err
		}
		if intercept == nil {
			return serve(ctx, &r.request, &r.message)
		}
		return intercept(ctx, &r.message, &grpc.UnaryServerInfo{FullMethod: u.full}, func(ctx context.Context, _ any) (any, error) {
			return serve(ctx, &r.request, &r.message)
		})
	}
}

// request is a decoded unary request. On every transport, it passes once through begin and once through end.
type request struct {
	requestTrace // the context of the method
	*unary
	in      any // the message, as a pointer
	started time.Time
	audited *audit.Call
	turn    *throttle.Turn // nil unless a rate holds the request back
}

// begin counts the request and checks its metadata and its rates. It does not block.
func (r *request) begin(ctx context.Context, u *unary, in any) error {
	r.Context, r.unary, r.in = ctx, u, in
	r.audited = u.audit.Begin(ctx, u.full, in)
	r.started = time.Now()
	u.counts.Started()
	u.counts.MsgReceived()
	if err := u.validateUnary(&r.requestTrace, in); err != nil {
		return err
	}
	r.turn = u.usage.takeTurn(ctx, in)
	return nil
}

// awaitTurn waits for as long as a rate holds the request back. That time does not make it a slow request.
func (r *request) awaitTurn() error {
	if r.turn == nil {
		return nil
	}
	err := delayRefusal(r.Context, r.turn.Wait(r.Context))
	r.started = time.Now()
	return err
}

// end records the outcome in the metrics and the logs. It returns what the client gets.
func (r *request) end(out any, err error) (any, error) {
	took := time.Since(r.started)
	if r.counts.Timed() {
		r.counts.ObserveDuration(took)
	}
	if r.slowThreshold > 0 && !r.logSlowWhenSent(&r.requestTrace, r.full, r.started, r.in, out) && took > r.slowThreshold {
		r.logSlow(&r.requestTrace, r.full, took, r.in, err)
	}
	switch {
	case err == nil:
		r.usage.record(&r.requestTrace, r.in, out)
		r.counts.MsgSent()
		r.counts.Handled(codes.OK)
	case errors.Is(err, replication.ErrCanceled):
		out, err = nil, toGRPCError(err)
		r.counts.Handled(codes.Canceled) // the client does not receive the error, and alerts ignore this code
	default:
		r.usage.recordFailure(&r.requestTrace, err)
		out, err = nil, refusalFor(r.Context, r.in, err)
		r.counts.Handled(status.Code(err))
	}
	r.audited.End(out, err)
	return out, err
}
