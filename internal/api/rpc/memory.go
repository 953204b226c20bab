package rpc

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/base/budget"
)

const (
	// txnCopies is how often the records of a transaction are in memory: as read, decoded and encoded.
	txnCopies = 3
	// historyPageBytes is the memory of one page of history, as read and encoded.
	historyPageBytes = 8 << 20
)

// Gate returns what counts the calls against the memory budget; nil if there is none.
func (s *Services) Gate() *admission.Gate { return s.gate }

// Admit is grpchttp2.Options.Admit.
func (s *Services) Admit(call context.Context, bytes int) error {
	return toGRPCError(notExecutedError(s.gate.Request(call, bytes)))
}

// budgetError returns the status for an error of the memory budget, or nil for another error.
func budgetError(err error) error {
	switch {
	case errors.Is(err, budget.ErrBusy):
		return status.Error(codes.Unavailable, err.Error()) // clients repeat a range or a watch after this code
	case errors.Is(err, budget.ErrTooLarge):
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	return nil
}

// notExecutedError gives the refusal of a write or transaction a code after which clients repeat it; see retriedByClient.
func notExecutedError(err error) error {
	if errors.Is(err, budget.ErrBusy) {
		return status.Error(codes.DeadlineExceeded, err.Error())
	}
	return err
}

// mayWait reports whether the method of a call runs on a goroutine of its own.
func mayWait(ctx context.Context) bool {
	t, ok := ctx.(*requestTrace)
	return !ok || !t.sharesGoroutine
}

// pagedMethod is a method whose response is a page of history.
func pagedMethod[In, Out any](gate *admission.Gate, f func(context.Context, *In) (*Out, error)) unaryMethod {
	return selfAuthorizedMethod(func(ctx context.Context, in *In) (*Out, error) {
		memory := gate.Reading(ctx, 1)
		if err := memory.Reserve(historyPageBytes); err != nil {
			return nil, err
		}
		defer memory.KeepUntilSent()
		return f(ctx, in)
	})
}
