package server

import (
	"context"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/raft/catchup"
)

const (
	// maxCaughtUpDelay is the time within which a member that has caught up applies what the leader has committed.
	maxCaughtUpDelay = time.Second
	// replayPoll is the time between two looks at the applied index meanwhile.
	replayPoll = 20 * time.Millisecond
	// replayLogInterval is the time between two log lines about the progress.
	replayLogInterval = 5 * time.Second
)

// followReplay reports how far this member is behind the leader after its start, and closes caughtUp when it no longer is.
func (ms *members) followReplay(ctx context.Context) error {
	estimator, began := catchup.Estimator{Phase: catchup.Replaying}, time.Now()
	var logged time.Time
	for ctx.Err() == nil {
		goal, ok := ms.leaderCommit(ctx)
		if !ok {
			ctxtime.Sleep(ctx, 5*replayPoll)
			continue
		}
		status := estimator.Observe(time.Now(), goal-min(goal, ms.replica.Status().Applied))
		if ms.appliesInTime(ctx, goal) {
			if ms.replaying.Swap(nil) != nil {
				ms.log.Info("this member has caught up with the leader", "took", time.Since(began).Round(time.Second).String())
			}
			close(ms.caughtUp)
			return nil
		}
		if ms.data.fetching.Load() != nil || time.Since(began) < 2*maxCaughtUpDelay {
			continue // there is no rate to report
		}
		ms.replaying.Store(&status)
		ms.env.reportProgress("replaying the log: %d entries behind, %s", status.Left, status.TimeLeft())
		if time.Since(logged) >= replayLogInterval {
			logged = time.Now()
			ms.log.Info("catching up with the leader", "entries-behind", status.Left, "estimate", status.TimeLeft())
		}
	}
	return nil
}

// leaderCommit asks the leader for its commit index. A follower's own one ends with its log.
func (ms *members) leaderCommit(ctx context.Context) (index uint64, ok bool) {
	st := ms.replica.Status()
	if st.Leader == 0 || st.Leader == st.ID {
		return st.Commit, st.Leader != 0
	}
	ctx, cancel := context.WithTimeout(ctx, memberStatusTimeout)
	defer cancel()
	if leader, err := ms.requestStatus(ctx, st.Leader); err == nil {
		return leader.Committed, leader.Role == "leader"
	}
	err := ms.replica.LinearizableReadNotify(ctx) // the leader's release may not report its state
	return st.Applied, err == nil
}

// appliesInTime reports whether an entry is applied within maxCaughtUpDelay.
func (ms *members) appliesInTime(ctx context.Context, index uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, maxCaughtUpDelay)
	defer cancel()
	for ms.replica.Status().Applied < index {
		if !ctxtime.Sleep(ctx, replayPoll) {
			return false
		}
	}
	return true
}

// awaitCaughtUp waits until this member has caught up after its start. It returns false if ctx is done first.
func (ms *members) awaitCaughtUp(ctx context.Context) bool {
	select {
	case <-ms.caughtUp:
		return true
	case <-ctx.Done():
		return false
	}
}

// catchingUp returns how far this member is from having caught up, or nil. ms may be nil.
func (ms *members) catchingUp() *catchup.Status {
	if ms == nil {
		return nil
	}
	if fetching := ms.data.fetching.Load(); fetching != nil {
		return fetching
	}
	return ms.replaying.Load()
}
