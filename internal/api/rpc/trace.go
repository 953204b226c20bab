package rpc

import (
	"context"
	"log/slog"
	"time"

	"github.com/keelson-db/keelson/internal/api/apicodec"
	"github.com/keelson-db/keelson/internal/state"
)

// step is a phase of a request whose duration is measured.
type step uint8

// A command has the first four steps, a read has quorum and read. docs/guide/monitoring.md explains them to
// operators.
const (
	stepQueue  step = iota // waiting to become part of a log entry
	stepSync               // waiting for this member's own disk
	stepQuorum             // waiting until other members have committed an entry or confirmed a read index
	stepApply              // applying the entries before the command, and the command
	stepRead               // reading from the read view
	stepMemory             // waiting for a share of the memory budget
	stepSend               // until the transport has taken all of a large response
	steps
)

// String returns the name of the step in the log.
func (s step) String() string {
	return [steps]string{"queue", "sync", "quorum", "apply", "read", "memory", "send"}[s]
}

// requestTrace is the context of a unary request, which also records the duration of each step. With a context
// derived from it, nothing is recorded.
type requestTrace struct {
	context.Context
	durations [steps]time.Duration
	// sharesGoroutine is set while the method runs on a goroutine that serves other calls too.
	sharesGoroutine bool
	// partial is sent in place of the method's response, which has only the first records. It is nil for most.
	partial *apicodec.Partial
}

// traceStep records the duration of a step.
func traceStep(ctx context.Context, s step, took time.Duration) {
	if t, ok := ctx.(*requestTrace); ok {
		t.durations[s] += took
	}
}

// traceCommand records the steps of a command.
func traceCommand(ctx context.Context, took state.Timings) {
	if t, ok := ctx.(*requestTrace); ok {
		t.durations[stepQueue] += time.Duration(took.Queue)
		t.durations[stepSync] += time.Duration(took.Sync)
		t.durations[stepQuorum] += time.Duration(took.Quorum)
		t.durations[stepApply] += time.Duration(took.Apply)
	}
}

// traceRead records the duration of a whole read: all time outside stepRead and stepMemory was spent waiting for the
// quorum.
func traceRead(ctx context.Context, whole time.Duration) {
	if t, ok := ctx.(*requestTrace); ok {
		t.durations[stepQuorum] += whole - t.durations[stepRead] - t.durations[stepMemory]
	}
}

// attrs returns the duration of each step that took any time, the remaining time as "other" and the name of
// the longest as "mostly". It returns nothing for a request without steps or pauses. A pause of the process is also a
// part of some step, so it counts as the longest if it is more than half of the whole.
func (t *requestTrace) attrs(whole, paused time.Duration) []slog.Attr {
	var attrs []slog.Attr
	mostly, longest, other := "", time.Duration(0), whole
	add := func(name string, took time.Duration) {
		if took <= 0 {
			return
		}
		attrs = append(attrs, slog.Duration(name, took))
		if took > longest {
			mostly, longest = name, took
		}
	}
	for s := range steps {
		add(s.String(), t.durations[s])
		other -= t.durations[s]
	}
	if len(attrs) == 0 && paused == 0 {
		return nil
	}
	add("other", other)
	if add("paused", paused); paused > whole/2 {
		mostly = "paused"
	}
	return append(attrs, slog.String("mostly", mostly))
}
