package maintenance

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/membership"
)

// TestLogIsHeldForMemberThatCatchesUp follows a member that needs the log after entry 7 of 21.
func TestLogIsHeldForMemberThatCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, m := openMachine(t, membership.Member{ID: 2})
		for range 20 {
			apply(t, m, &pb.PutRequest{Key: []byte("k")})
		}
		if err := e.Flush(); err != nil {
			t.Fatal(err)
		}
		disk, setFree := newDisk()
		log := new(fakeLog)
		log.size.Store(2 * MaxRetainedLogBytes)
		var catchingUp atomic.Bool
		stop := startJob(t, NewLogCompactor(LogCompactorOptions{
			Log: log, Engine: e, Machine: m, Followers: fakeFollowers(7), Disk: disk, SyncLog: func() {},
			CatchingUp: catchingUp.Load, StartDelay: 5 * time.Second, Logger: slog.New(slog.DiscardHandler),
		}).Run)
		const gib = 1 << 30
		for _, step := range []struct {
			name       string
			catchingUp bool
			size       int64
			free, want uint64
			wait       time.Duration
		}{
			{"just started", false, 2 * gib, 500 * gib, 0, 2 * time.Second},
			{"above the usual limit", true, 20 * gib, 500 * gib, 7, time.Hour},
			{"above the limit", true, MaxHeldLogBytes + 1, 500 * gib, 21, 2 * time.Second},
			{"half of the space", true, 20 * gib, 21 * gib, 7, 2 * time.Second},
			{"more than half", true, 20 * gib, 20 * gib, 21, 2 * time.Second},
			{"just caught up", false, 20 * gib, 500 * gib, 7, holdGrace / 2},
			{"caught up", false, 20 * gib, 500 * gib, 21, holdGrace},
		} {
			catchingUp.Store(step.catchingUp)
			log.size.Store(step.size)
			setFree(step.free)
			pass(step.wait)
			if got := log.compacted.Load(); got != step.want {
				t.Errorf("%s: truncated up to %d, want %d", step.name, got, step.want)
			}
		}
		stop()
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}
