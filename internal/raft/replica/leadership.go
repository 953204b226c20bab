package replica

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/replication"
)

// stepDownTries is how often StepDown looks for a successor, once per heartbeat.
const stepDownTries = 3

// workTimer holds the times at which RunAppend and RunApply began their current work, in nanoseconds since base on
// the monotonic clock; 0 while they wait.
type workTimer struct {
	base          time.Time
	append, apply atomic.Int64
}

func (w *workTimer) start(at *atomic.Int64) { at.Store(max(1, time.Since(w.base).Nanoseconds())) }
func (w *workTimer) stop(at *atomic.Int64)  { at.Store(0) }

func (w *workTimer) elapsed(at *atomic.Int64) time.Duration {
	if start := at.Load(); start != 0 {
		return time.Since(w.base) - time.Duration(start)
	}
	return 0
}

// work returns how long the current work of this member has taken, without pauses of the process.
func (r *Replica) work() consensus.Work {
	w := consensus.Work{Log: r.workTimer.elapsed(&r.workTimer.append), Apply: r.workTimer.elapsed(&r.workTimer.apply)}
	if r.opts.DiskStall != nil {
		w.State = r.opts.DiskStall()
	}
	running := r.opts.Pauses.Without
	return consensus.Work{Log: running(w.Log), Apply: running(w.Apply), State: running(w.State)}
}

// Stalled returns an error if this member cannot do its part: a write to the raft log, applying a group of
// entries or a write to the state's files has taken too long.
func (r *Replica) Stalled() error { return r.work().Stalled(r.opts.Election) }

// LogWait returns how long the current write to the raft log has taken, 0 if there is none.
func (r *Replica) LogWait() time.Duration { return r.work().Log }

// TransferLeader transfers leadership to a voter and returns when another member leads. It returns ErrNotLeader on a
// member that does not lead, ErrBadLeaderTransferee if the target is no voter, and ErrTimeout if the context ends
// first.
func (r *Replica) TransferLeader(ctx context.Context, to uint64) error {
	s := r.Status()
	if s.Leader != r.id {
		return replication.ErrNotLeader
	}
	if !slices.Contains(r.machine.ConfState().GetVoters(), to) {
		return ErrBadLeaderTransferee
	}
	if to == r.id {
		return nil
	}
	for {
		changed := r.LeaderChanged()
		if s := r.Status(); s.Leader != r.id && s.Leader != raft.None {
			return nil
		}
		// Raft gives up a transfer after an election timeout, which may be too short on a busy machine.
		r.report(func(now time.Time) { r.core.TransferLeader(now, to) })
		select {
		case <-changed:
		case <-time.After(r.opts.Election):
		case <-ctx.Done():
			return replication.ErrTimeout
		case <-r.stopped:
			return replication.ErrStopped
		}
	}
}

// StepDown transfers leadership to the best successor before this member stops. It does nothing if there is none.
func (r *Replica) StepDown(ctx context.Context) error {
	if s := r.Status(); s.Leader != r.id {
		return nil
	}
	for range stepDownTries {
		var to uint64
		others := false
		if !r.ask(func(now time.Time) { to, others = r.core.Successor(now) }) {
			return replication.ErrStopped
		}
		if to != 0 {
			return r.TransferLeader(ctx, to)
		}
		if !others {
			return nil
		}
		if !ctxtime.Sleep(ctx, r.opts.Heartbeat) {
			return ctx.Err()
		}
	}
	return nil
}
