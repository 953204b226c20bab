package maintenance

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// diskAlarm is the state of a NOSPACE alarm for a full disk. Quota.Run owns it.
//
// Every write reaches every member's disk, whichever member takes it, so it helps only to stop the writes of the whole cluster.
// A member does that only if the voters that have space are no quorum.
type diskAlarm struct {
	raised bool // the alarm was raised for the disk and not for the quota
	// unsure says that an attempt to raise the alarm has failed and may still take effect. A command that waits in front of
	// a full disk is applied when there is space again, just when the alarm is no longer needed.
	unsure bool
}

// DiskStopsWrites reports whether the disk is full and the cluster cannot do without this member.
func (q *Quota) DiskStopsWrites() bool { return q.diskNeeded.Load() && q.DiskFull() }

// OutOfSpace reports whether the disk is used up and the cluster goes on without this member. It is cheap.
func (q *Quota) OutOfSpace() bool { return q.opts.Disk.OutOfSpace() && !q.diskNeeded.Load() }

// DiskFull reports whether the disk is at the level Full. It measures again before it says so, because a client may have been
// told to retry as soon as space was freed.
func (q *Quota) DiskFull() bool {
	return q.opts.Disk.Level() == diskspace.Full && q.opts.Disk.Measure() == diskspace.Full
}

// checkDisk raises the alarm if the disk requires it.
func (q *Quota) checkDisk(ctx context.Context) {
	d := &q.disk
	needed := q.opts.Disk.Level() == diskspace.Full && !q.opts.Machine.Members().LocalIsReplica() && !q.opts.QuorumHasSpace(ctx)
	q.diskNeeded.Store(needed)
	if !needed || q.alarmed() || d.unsure && q.opts.Disk.Blocked() {
		return
	}
	err := q.propose(ctx, pb.AlarmRequest_ACTIVATE)
	d.raised, d.unsure = true, err != nil
	q.ownsAlarm.Store(true)
	if err != nil {
		q.opts.Logger.Warn("could not raise the alarm NOSPACE for the full disk: retrying", "error", err.Error())
		return
	}
	q.opts.Logger.Warn("the disk is full and the members that have space are no quorum: the alarm NOSPACE is raised, and the cluster " +
		"refuses writes that need space until space is freed")
}
