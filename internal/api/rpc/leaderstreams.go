package rpc

import (
	"context"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

// leaderlessTicks is after how many election timeouts without a leader the streams that require one are
// cancelled. Fewer would cancel them at every ordinary election.
const leaderlessTicks = 3

// leaderStreams are the open streams whose clients require a leader.
type leaderStreams struct {
	leader   func() uint64 // 0 if there is none
	interval time.Duration // the election timeout

	mu     sync.Mutex
	cancel map[*context.CancelCauseFunc]struct{}
}

func newLeaderStreams(leader func() uint64, interval time.Duration) *leaderStreams {
	return &leaderStreams{leader: leader, interval: interval, cancel: map[*context.CancelCauseFunc]struct{}{}}
}

// add adds a stream. When there is no leader for too long, the returned context is cancelled with the cause
// ErrGRPCNoLeader. leave must be called when the stream ends.
func (l *leaderStreams) add(parent context.Context) (ctx context.Context, leave func()) {
	ctx, cancel := context.WithCancelCause(parent)
	l.mu.Lock()
	l.cancel[&cancel] = struct{}{}
	l.mu.Unlock()
	return ctx, func() {
		l.mu.Lock()
		delete(l.cancel, &cancel)
		l.mu.Unlock()
		cancel(nil)
	}
}

// run checks once per election timeout whether there is a leader, until ctx is done.
func (l *leaderStreams) run(ctx context.Context) error {
	missed := 0
	for range ctxtime.Ticks(ctx, l.interval) {
		if l.leader() != 0 {
			missed = 0
			continue
		}
		if missed++; missed >= leaderlessTicks {
			l.cancelAll()
		}
	}
	return ctx.Err()
}

func (l *leaderStreams) cancelAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for cancel := range l.cancel {
		(*cancel)(rpctypes.ErrGRPCNoLeader)
	}
	clear(l.cancel)
}
