package replica

import (
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// warnSync is the duration from which on a sync of the raft log is logged as slow. The value is etcd's.
const warnSync = time.Second

// RunAppend writes entries and hard state to the raft log until Run has ended. An error is final: after a failed
// write or sync the content of the disk is unknown.
func (r *Replica) RunAppend() error {
	for {
		for queue := r.appends.take(); len(queue) > 0; {
			g := firstGroup(queue)
			r.workTimer.start(&r.workTimer.append)
			if err := r.append(g); err != nil {
				return err
			}
			r.workTimer.stop(&r.workTimer.append)
			for _, a := range queue[:g.appends] {
				for _, m := range a.Messages {
					r.send(m) // the leader repeats its request if a response is lost
				}
				r.report(func(now time.Time) { r.core.Appended(now, a) })
			}
			queue = queue[g.appends:]
		}
		select {
		case <-r.appends.ready:
		case <-r.syncLog:
			if _, err := r.log.Append(raftlog.Batch{Sync: true}); err != nil {
				return fmt.Errorf("append to the log: %w", err)
			}
		case <-r.stopped:
			return nil
		}
	}
}

// SyncLog makes RunAppend write a pending truncation of the log without waiting for the next entry, which frees the obsolete
// segments. It does not wait.
func (r *Replica) SyncLog() { r.syncLog.Wake() }

func (r *Replica) append(g group) error {
	if !g.write {
		return nil
	}
	timing, err := r.log.Append(g.batch)
	if err != nil {
		return fmt.Errorf("append to the log: %w", err)
	}
	// The sync has ended just now, and the write before it.
	whole := r.opts.Pauses.Without(timing.Write + timing.Sync)
	timing.Sync = r.opts.Pauses.Without(timing.Sync)
	timing.Write = max(0, whole-timing.Sync)
	disk := r.opts.Metrics.Disk
	disk.WALFsync.Observe(timing.Sync.Seconds())
	disk.BackendCommit.Observe(whole.Seconds())
	disk.WALWrite.Observe(timing.Write.Seconds())
	disk.WALWriteBytes.Add(uint64(timing.Bytes))
	if timing.Sync > warnSync {
		r.logger.Warn("slow fdatasync", "took", timing.Sync.String(), "expected-duration", warnSync.String())
	}
	return nil
}
