package maintenance

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

const (
	// clearMarginPercent is how far the size must fall below the quota before an alarm is cleared (percent of the
	// quota). Without this margin the next writes would raise the alarm again.
	clearMarginPercent = 10
	// maxClearMarginBytes is the maximum of that margin (bytes).
	maxClearMarginBytes = 64 << 20
	// clearInterval is the time between two checks whether the alarm can be cleared.
	clearInterval = time.Second
	// raiseAlarmTimeout is how long a refused request waits for the alarm to be raised, so that a client that lists
	// the alarms after a refusal finds it.
	raiseAlarmTimeout = time.Second
	// gcWaitTimeout is how long a request that does not fit waits for the removal of compacted versions.
	gcWaitTimeout = time.Second
	// refusalLogInterval is the time between two log lines of a read replica about refused requests.
	refusalLogInterval = time.Minute
)

// QuotaOptions are the settings of a Quota.
type QuotaOptions struct {
	// Bytes is the quota; a negative value means no limit.
	Bytes int64
	// AutoClear allows clearing the alarm automatically when there is space again.
	AutoClear bool
	Machine   *state.Machine
	Proposer  Proposer
	// Disk is the guard of this member's disk, or nil. QuorumHasSpace reports whether the other members can commit writes
	// without this one; it is called only while the disk is full.
	Disk           *diskspace.Guard
	QuorumHasSpace func(context.Context) bool
	Logger         *slog.Logger
}

// Quota refuses requests that would make the state exceed its maximum size or for which the disk is too full, and
// raises the NOSPACE alarm.
type Quota struct {
	opts      QuotaOptions
	member    uint64
	leaseCost int64 // cost of one lease (bytes)

	wake   notify.Wakeup   // holds a token when a request was refused
	raised notify.Notifier // notified after each attempt to raise the alarm

	mu      sync.Mutex
	refused int64 // cost of the largest request refused since the last attempt to raise the alarm (bytes)
	growth  growth

	// needed is the cost of the request that raised the alarm (bytes): the alarm stays until that request
	// would be admitted. It is 0 while there is no alarm, and for an alarm of an earlier run. Only Run
	// changes it.
	needed atomic.Int64

	// ownsAlarm says that the quota raised the alarm, in this run or an earlier one. Only such an alarm is cleared
	// automatically; one that an operator raised must be cleared by an operator.
	ownsAlarm atomic.Bool

	// diskNeeded says that the disk was full at the last check, and that the cluster cannot do without it.
	diskNeeded atomic.Bool

	disk     diskAlarm
	warnedAt time.Time // when a read replica last logged a refusal; Run owns it
}

// NewQuota returns a Quota with the given options.
func NewQuota(o QuotaOptions) *Quota {
	return &Quota{
		opts: o, member: uint64(o.Machine.Members().LocalID()), leaseCost: state.Cost(&pb.LeaseGrantRequest{}),
		wake: notify.NewWakeup(),
	}
}

// AdoptAlarm treats a NOSPACE alarm that is raised for this member as raised by the quota in an earlier run. Call
// it once, after the log has been applied and before clients are served.
func (q *Quota) AdoptAlarm() { q.ownsAlarm.Store(q.alarmed()) }

// Size returns the size that counts for the quota: keys and values of all versions that are kept, and leases
// (bytes).
func (q *Quota) Size() int64 {
	m := q.opts.Machine
	return m.KV().Bytes() + int64(m.Leases().Len())*q.leaseCost
}

// Admit returns state.ErrNoSpace if a request costs more than is left of the quota (bytes), or if DiskStopsWrites.
// Requests that cost nothing, such as deletions, are always admitted.
func (q *Quota) Admit(cost int64) error {
	if cost <= 0 {
		return nil
	}
	if q.DiskStopsWrites() {
		return state.ErrNoSpace
	}
	if q.opts.Bytes < 0 || q.fits(cost) || q.fitsAfterGC(cost) {
		return nil
	}
	q.waitRaised(cost)
	return state.ErrNoSpace
}

// fits reports whether a request of this cost stays below the quota.
func (q *Quota) fits(cost int64) bool { return q.Size()+cost < q.opts.Bytes }

// fitsAfterGC waits for the removal of compacted versions, at most gcWaitTimeout, and reports whether the request fits then.
// Otherwise a write right after a compaction and "alarm disarm" would raise the alarm again.
func (q *Quota) fitsAfterGC(cost int64) bool {
	kv := q.opts.Machine.KV()
	if !kv.GCPending() || q.opts.Machine.Raised(pb.AlarmType_NOSPACE) {
		return q.fits(cost)
	}
	ctx, cancel := context.WithTimeout(context.Background(), gcWaitTimeout)
	defer cancel()
	_ = kv.WaitGC(ctx, kv.Stats().CompactRev) // after the timeout, a part of the versions is removed
	return q.fits(cost)
}

// LowSpace reports whether the size is so close to the quota that an alarm would not be cleared.
func (q *Quota) LowSpace() bool {
	if q.opts.Bytes < 0 {
		return false
	}
	needed := q.needed.Load()
	return q.Size() > q.clearBelow() || needed > 0 && !q.fits(needed)
}

// clearBelow returns the size up to which an alarm may be cleared (bytes).
func (q *Quota) clearBelow() int64 {
	return q.opts.Bytes - min(q.opts.Bytes/100*clearMarginPercent, maxClearMarginBytes)
}

// waitRaised makes Run raise the alarm and waits for that, at most raiseAlarmTimeout. Concurrent callers share one
// command.
func (q *Quota) waitRaised(cost int64) {
	done := q.raised.Receive()
	if q.opts.Machine.Raised(pb.AlarmType_NOSPACE) {
		return
	}
	q.mu.Lock()
	q.refused = max(q.refused, cost)
	q.mu.Unlock()
	q.wake.Wake()
	timer := time.NewTimer(raiseAlarmTimeout)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
}

// Run raises the alarm when a request was refused, and clears it when there is space again, until the context
// is done.
func (q *Quota) Run(ctx context.Context) error {
	ticker := time.NewTicker(clearInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-q.wake:
			q.raise(ctx)
		case <-q.opts.Disk.Changed():
			q.checkDisk(ctx)
			q.clear(ctx)
		case now := <-ticker.C:
			q.checkDisk(ctx)
			q.clear(ctx)
			q.measureGrowth(now)
		}
	}
}

func (q *Quota) measureGrowth(now time.Time) {
	size := q.Size()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.growth.add(now, size)
}

// Growth returns by how much the size grows (bytes per second), without what compactions remove again, and the period
// over which this was measured. The period is 0 during the first seconds of the process.
func (q *Quota) Growth() (rate float64, period time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.growth.rate()
}

// alarmed reports whether the NOSPACE alarm of this member is raised.
func (q *Quota) alarmed() bool {
	for _, a := range q.opts.Machine.Alarms() {
		if a.MemberID == q.member && a.Alarm == pb.AlarmType_NOSPACE {
			return true
		}
	}
	return false
}

func (q *Quota) propose(ctx context.Context, action pb.AlarmRequest_AlarmAction) error {
	return propose(ctx, q.opts.Proposer, &pb.AlarmRequest{Action: action, MemberID: q.member, Alarm: pb.AlarmType_NOSPACE})
}

func (q *Quota) raise(ctx context.Context) {
	defer q.raised.Notify()
	q.mu.Lock()
	cost := q.refused
	q.refused = 0
	q.mu.Unlock()
	if q.opts.Machine.Members().LocalIsReplica() {
		if time.Since(q.warnedAt) >= refusalLogInterval {
			q.warnedAt = time.Now()
			q.opts.Logger.Warn("this read replica has reached its quota and refuses its clients' writes that need more space: "+
				"delete keys and compact, or raise --quota-backend-bytes", "size", q.Size(), "quota", q.opts.Bytes)
		}
		return
	}
	if q.alarmed() {
		if q.ownsAlarm.Load() { // several requests were refused at the same time
			q.needed.Store(max(q.needed.Load(), cost))
		}
		return
	}
	if err := q.propose(ctx, pb.AlarmRequest_ACTIVATE); err != nil {
		q.opts.Logger.Warn("could not raise the alarm NOSPACE: the next refused request retries", "error", err.Error())
		return
	}
	q.ownsAlarm.Store(true)
	q.needed.Store(cost)
	message := "the database has reached its quota: writes that need more space are refused until keys are deleted and history is compacted"
	if cost >= q.opts.Bytes {
		message = "a request is larger than the whole quota: all writes are refused until an operator clears the alarm NOSPACE " +
			"(etcdctl alarm disarm); send smaller requests or start this member with a larger --quota-backend-bytes"
	}
	q.opts.Logger.Warn(message, "size", q.Size(), "quota", q.opts.Bytes, "request", cost)
}

func (q *Quota) clear(ctx context.Context) {
	if !q.ownsAlarm.Load() && !q.disk.unsure || !q.opts.AutoClear || q.diskNeeded.Load() {
		return
	}
	if !q.alarmed() && !q.disk.unsure {
		q.resetAlarm() // an operator has cleared the alarm
		return
	}
	if q.LowSpace() && !q.disk.raised {
		return
	}
	if err := q.propose(ctx, pb.AlarmRequest_DEACTIVATE); err != nil {
		q.opts.Logger.Warn("could not clear the alarm NOSPACE: retrying", "error", err.Error())
		return
	}
	q.resetAlarm()
	q.opts.Logger.Info("there is space again: the alarm NOSPACE is cleared", "size", q.Size(), "quota", q.opts.Bytes)
}

// resetAlarm resets the state of an alarm that has been cleared.
func (q *Quota) resetAlarm() {
	q.ownsAlarm.Store(false)
	q.needed.Store(0)
	q.disk = diskAlarm{}
}
