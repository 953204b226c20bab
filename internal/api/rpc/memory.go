package rpc

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/throttle"
)

const (
	// txnCopies is how often the records of a transaction are in memory: as read, decoded and encoded.
	txnCopies = 3
	// historyPageBytes is the memory of one page of history, as read and encoded.
	historyPageBytes = 8 << 20
	// streamBytes is what an open stream counts for: its goroutines, and one small message in each direction.
	streamBytes = 32 << 10
)

// Gate returns what counts the calls against the memory budget.
func (s *Services) Gate() *admission.Gate { return s.gate }

// Admit is grpchttp2.Options.Admit.
func (s *Services) Admit(call context.Context, bytes int) (*budget.Share, error) {
	share, err := s.gate.Request(call, bytes)
	return share, toGRPCError(err)
}

// delayRefusal makes a refusal take grpchttp2.RefusalDelay, so that clients cannot repeat it at full speed.
func delayRefusal(ctx context.Context, err error) error {
	if errors.Is(err, budget.ErrBusy) || errors.Is(err, budget.ErrTooLarge) || errors.Is(err, throttle.ErrRate) {
		ctxtime.Sleep(ctx, grpchttp2.RefusalDelay)
	}
	return err
}

// tallied counts a stream for as long as it is open. Clients open a watch or a keepalive again after Unavailable.
func tallied(gate *admission.Gate, serve func(grpc.ServerStream) error) func(grpc.ServerStream) error {
	return func(stream grpc.ServerStream) error {
		tally := gate.Tally(stream.Context())
		if err := tally.Add(streamBytes); err != nil {
			return status.Error(codes.Unavailable, err.Error())
		}
		defer tally.Remove(streamBytes)
		return serve(stream)
	}
}

// mayWait reports whether the method of a call runs on a goroutine of its own.
func mayWait(ctx context.Context) bool {
	t, ok := ctx.(*requestTrace)
	return !ok || !t.sharesGoroutine
}

// pagedMethod is a method whose response is a page of history.
func pagedMethod[In, Out any](gate *admission.Gate, f func(context.Context, *In) (*Out, error)) unaryMethod {
	return selfAuthorizedMethod(func(ctx context.Context, in *In) (*Out, error) {
		if err := gate.Share(ctx).Acquire(ctx, budget.Reads, historyPageBytes); err != nil {
			return nil, delayRefusal(ctx, err)
		}
		return f(ctx, in)
	})
}
