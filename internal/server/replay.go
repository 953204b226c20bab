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
	// backlogCheckInterval is how often a member that has caught up checks that it still has. Each check is a request
	// to the leader.
	backlogCheckInterval = 5 * time.Second
)

// followReplay reports how far this member is behind the leader, whenever it is. It closes caughtUp when the member has
// caught up after its start.
func (ms *members) followReplay(ctx context.Context) error {
	if !ms.reportBacklog(ctx) {
		return nil
	}
	close(ms.caughtUp)
	for range ctxtime.Ticks(ctx, backlogCheckInterval) {
		ms.reportBacklog(ctx)
	}
	return nil
}

// reportBacklog keeps the member's status up to date until it has caught up. It returns false if ctx is done first.
func (ms *members) reportBacklog(ctx context.Context) bool {
	var replay catchup.Replay
	var logged time.Time
	for began := time.Now(); ctx.Err() == nil; {
		goal, ok := ms.leaderCommit(ctx)
		if !ok {
			ctxtime.Sleep(ctx, 5*replayPoll)
			continue
		}
		status := replay.Observe(time.Now(), goal, ms.replica.Status().Applied)
		if ms.appliesInTime(ctx, goal) {
			if ms.replaying.Swap(nil) != nil {
				ms.log.Info("this member has caught up with the leader", "took", time.Since(began).Round(time.Second).String())
			}
			return true
		}
		if ms.data.fetching.Load() != nil || time.Since(began) < 2*maxCaughtUpDelay {
			continue // there is no rate to report
		}
		if ms.data.machine.Members().LocalIsReplica() {
			status.Outpaced = false // writes are never delayed for it, and it reports its lag anyway
		}
		ms.replaying.Store(&status)
		ms.env.reportProgress("replaying the log: %d entries behind, %s", status.Left, status.TimeLeft())
		if time.Since(logged) >= replayLogInterval {
			logged = time.Now()
			ms.logBacklog(status)
		}
	}
	return false
}

func (ms *members) logBacklog(s catchup.Status) {
	if s.Outpaced {
		ms.env.reportObstacle(s)
		return
	}
	ms.log.Info("catching up with the leader", "entries-behind", s.Left, "estimate", s.TimeLeft())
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

// hasCaughtUp reports whether this member has caught up since its start.
func (ms *members) hasCaughtUp() bool {
	select {
	case <-ms.caughtUp:
		return true
	default:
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
