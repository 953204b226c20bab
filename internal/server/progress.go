package server

import (
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/raft/snaptransfer"
)

// progressInterval is the time between two progress lines of a snapshot transfer.
const progressInterval = time.Second

// reportProgress shows the operator a line if ReportProgress is set.
func (e Env) reportProgress(format string, args ...any) {
	if e.ReportProgress != nil {
		e.ReportProgress(fmt.Sprintf(format, args...))
	}
}

// reportObstacle tells the operator why this member does not catch up.
func (e Env) reportObstacle(s catchup.Status) {
	cause, remedy := s.Obstacle()
	e.Log.Warn("this member cannot catch up: "+cause, "hint", remedy)
	e.reportProgress("this member cannot catch up: %s; %s", cause, remedy)
}

// reportTransferProgress regularly shows the progress of a snapshot transfer, also in the member's status, until the returned
// function is called with the result.
func (d *data) reportTransferProgress(p *snaptransfer.Progress, outpaced bool) (ended func(error)) {
	e := d.env
	d.fetching.Store(&catchup.Status{Phase: catchup.Fetching, Outpaced: outpaced})
	start, done := time.Now(), make(chan struct{})
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer close(done)
		for range ctxtime.Ticks(ctx, progressInterval) {
			status := p.Status.Load()
			if status == nil {
				continue
			}
			shown := *status
			shown.Outpaced = outpaced
			d.fetching.Store(&shown)
			if n, total := p.Done.Load(), p.Total.Load(); status.Left > 0 {
				e.reportProgress("fetching the state: %s of about %s at %s, %s", humanize.Bytes(uint64(n)), humanize.Bytes(uint64(total)),
					formatRate(n, start), status.TimeLeft())
			}
		}
	}()
	return func(err error) {
		stop()
		<-done
		d.fetching.Store(nil)
		if n := p.Done.Load(); err == nil {
			e.reportProgress("fetched %s in %v", humanize.Bytes(uint64(n)), time.Since(start).Round(100*time.Millisecond))
		}
	}
}

func formatRate(n int64, since time.Time) string {
	return fmt.Sprintf("%.0f MB/s", float64(n)/1e6/time.Since(since).Seconds())
}

// reportPromotion informs the operator when a new member has caught up and when it has become a voter.
func (ms *members) reportPromotion(ctx context.Context) error {
	if ms.env.ReportProgress == nil || !ms.data.firstStart {
		return nil
	}
	select {
	case <-ctx.Done():
		return nil
	case <-ms.ready:
	}
	if !ms.awaitCaughtUp(ctx) {
		return nil
	}
	members, reported := ms.data.machine.Members(), false
	if members.LocalIsReplica() {
		ms.env.reportProgress("caught up, serving as a read replica")
		return nil
	}
	for {
		changed := members.Changed()
		if local, ok := members.Get(members.LocalID()); !ok || !local.Learner {
			if reported {
				ms.env.reportProgress("promoted to a voter")
			}
			return nil
		}
		if !reported {
			ms.env.reportProgress("caught up as a learner, waiting for the promotion to a voter")
			reported = true
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}
