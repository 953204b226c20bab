package rpc

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/lessor"
)

const (
	// applyTimeout limits how long the leader may take to apply everything acknowledged.
	applyTimeout = time.Second
	// leaderRetryInterval is the time between two requests to a leader that did not answer.
	leaderRetryInterval = 50 * time.Millisecond
)

// errApplyTimeout means that this member did not apply everything acknowledged in time.
var errApplyTimeout = errors.New("timed out while waiting until all acknowledged commands are applied")

// waitApplied waits until this member, which leads, has applied everything acknowledged, but no longer than
// applyTimeout.
func waitApplied(ctx context.Context, r Replica) error {
	ctx, cancel := context.WithTimeoutCause(ctx, applyTimeout, errApplyTimeout)
	defer cancel()
	err := r.LinearizableReadNotify(ctx)
	if err != nil && errors.Is(context.Cause(ctx), errApplyTimeout) {
		return errApplyTimeout
	}
	return err
}

// isLeader reports whether this member is the leader, as far as it knows.
func isLeader(r Replica) bool {
	s := r.Status()
	return s.Leader == s.ID
}

// isNotLeaderError reports whether an error means that the member that answered is not the leader.
func isNotLeaderError(err error) bool {
	return errors.Is(err, lessor.ErrNotPrimary) || errors.Is(err, replication.ErrNotLeader)
}

// leaderRequest is a request that only the leader can answer.
type leaderRequest[T any] struct {
	// local is called if this member leads; remote sends the request to another leader.
	local, remote func(context.Context) (T, error)
	// isFinal reports whether an error of remote is the leader's answer; after any other error the request is
	// repeated.
	isFinal func(error) bool
}

// forward sends the request to the leader and cancels it when the leader changes: a leader whose process is
// stopped would not even refuse it.
func (q leaderRequest[T]) forward(ctx context.Context, changed <-chan struct{}) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return q.remote(ctx)
}

// do sends the request to the current leader until it gets an answer, for at most limit. If this member leads, it
// answers itself.
func (q leaderRequest[T]) do(ctx context.Context, r Replica, limit time.Duration) (out T, err error) {
	parent := ctx
	ctx, cancel := context.WithTimeout(parent, limit)
	defer cancel()
	for {
		changed, retry := r.LeaderChanged(), (<-chan time.Time)(nil)
		timeout := rpctypes.ErrGRPCTimeout
		switch s := r.Status(); s.Leader {
		case 0:
			if s.CutOff {
				return out, replication.ErrCutOff
			}
			timeout = rpctypes.ErrGRPCNoLeader
		case s.ID:
			// After losing leadership, ask the new leader. A member that still leads returns its error.
			if out, err = q.local(ctx); !isNotLeaderError(err) || isLeader(r) {
				return out, err
			}
			continue
		default:
			if out, err = q.forward(ctx, changed); err == nil || q.isFinal(err) {
				return out, err
			}
			retry = time.After(leaderRetryInterval)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			if parent.Err() != nil {
				return out, parent.Err()
			}
			return out, timeout
		}
	}
}
