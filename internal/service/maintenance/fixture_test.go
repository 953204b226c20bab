package maintenance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage"
)

// fixture is a single member with a real state machine, which applies each proposed command at once.
type fixture struct {
	t       *testing.T
	engine  *storage.Engine
	machine *state.Machine
	metrics *metrics.Set

	mu         sync.Mutex // held while a command is applied
	ops        []any      // commands that the member itself proposed, in order
	proposeErr error      // error returned for every command, or nil
	isFollower atomic.Bool
}

func newFixture(t *testing.T) *fixture {
	e, m := openMachine(t)
	return &fixture{t: t, engine: e, machine: m, metrics: metrics.New()}
}

func (w *fixture) close() {
	w.t.Helper()
	if err := w.engine.Close(); err != nil {
		w.t.Error(err)
	}
}

// Leading implements Leadership.
func (w *fixture) Leading() (uint64, bool) { return 1, !w.isFollower.Load() }

// Propose implements Proposer.
func (w *fixture) Propose(_ context.Context, op command.Op) (state.Result, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.proposeErr != nil {
		return state.Result{}, w.proposeErr
	}
	if s, ok := op.(command.Authenticated); ok && s.Caller.Member {
		w.ops = append(w.ops, s.Op)
	}
	w.machine.Begin()
	result, err := w.machine.Apply(op)
	if err == nil {
		err = w.machine.Commit(state.Position{Index: w.machine.Applied().Index + 1, Term: 1})
	}
	return result, err
}

// apply applies a client's command.
func (w *fixture) apply(op any) {
	w.t.Helper()
	if result, err := w.Propose(w.t.Context(), op); err != nil || result.Err != nil {
		w.t.Fatal(errors.Join(err, result.Err))
	}
}

// puts writes n revisions.
func (w *fixture) puts(n int) {
	w.t.Helper()
	for i := range n {
		w.apply(&pb.PutRequest{Key: fmt.Appendf(nil, "%d", i%3)})
	}
}

// compactions returns the revisions of the compactions since the last call.
func (w *fixture) compactions() (revs []int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, op := range w.ops {
		revs = append(revs, op.(*pb.CompactionRequest).Revision)
	}
	w.ops = nil
	return revs
}

func (w *fixture) setProposeErr(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.proposeErr = err
}

func (w *fixture) newRevisionGC() *RevisionGC {
	return NewRevisionGC(w.machine.KV(), nil, w.metrics.MVCC, slog.New(slog.DiscardHandler))
}

// waitUntil waits until the condition holds and returns how long that took.
func waitUntil(t *testing.T, limit time.Duration, what string, holds func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	ticker := time.NewTicker(5 * time.Millisecond)
	defer ticker.Stop()
	for !holds() {
		if time.Since(start) > limit {
			t.Fatalf("after %s it is not true yet that %s", limit, what)
		}
		<-ticker.C
	}
	return time.Since(start)
}
