package server

import (
	"context"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/raft/catchup"
)

// paceWrites delays writes while this member leads and another one replays the log without gaining on it: see catchup.Pacer.
// It does so only if the operator has asked for it.
func (ms *members) paceWrites(ctx context.Context) error {
	pacer := catchup.Pacer{Limit: ms.config.CatchUpWriteDelay, Log: ms.log}
	if pacer.Limit == 0 {
		return nil
	}
	revision := func() int64 { return int64(ms.data.machine.KV().Stats().Rev) }
	var delay time.Duration
	var logged time.Time
	for before := revision(); ctxtime.Sleep(ctx, catchup.PaceInterval); {
		var replaying map[uint64]int64
		if revision() != before {
			replaying = ms.replayingPeers(ctx)
		}
		before = revision()
		next := pacer.Delay(time.Now(), before, replaying)
		switch {
		case next == 0 && delay > 0:
			ms.log.Info("writes are not delayed any more")
		case next > 0 && (delay == 0 || time.Since(logged) >= replayLogInterval):
			logged = time.Now()
			ms.log.Warn("delaying writes, so that a member that replays the log more slowly than it grows can catch up",
				"delay", next.Round(100*time.Microsecond).String(), "catch-up-write-delay", pacer.Limit.String())
		}
		if next != delay {
			delay = next
			ms.replica.SetWriteDelay(delay)
		}
	}
	return nil
}

// replayingPeers returns the revisions of the followers that say that they replay the log. Their acknowledgements would not do,
// because a member stores entries before it applies them.
func (ms *members) replayingPeers(ctx context.Context) map[uint64]int64 {
	ctx, cancel := context.WithTimeout(ctx, memberStatusTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	revisions := map[uint64]int64{}
	for id, p := range ms.replica.Progress() {
		if p.Replica {
			continue // it must not slow the cluster down
		}
		asking.Go(func() {
			if s, err := ms.requestStatus(ctx, id); err == nil && s.CatchingUp != nil && s.CatchingUp.Phase == catchup.Replaying {
				mu.Lock()
				defer mu.Unlock()
				revisions[id] = s.Revision
			}
		})
	}
	asking.Wait()
	return revisions
}
