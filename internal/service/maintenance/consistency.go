package maintenance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

const (
	// compareIdleRatio is the minimum ratio of the time between two comparisons to the time one takes on this
	// member, which limits them to a hundredth of one processor.
	compareIdleRatio = 100
	// compareTimeout is how long to wait until a mark or a report is applied.
	compareTimeout = 5 * time.Second
)

// ErrDiverged stops a member whose data differs from that of the majority.
var ErrDiverged = errors.New("this member's data differs from that of the other members")

// ConsistencyCheckerOptions are the settings of a ConsistencyChecker.
type ConsistencyCheckerOptions struct {
	// Interval is the time between two comparisons; 0 disables them.
	Interval   time.Duration
	Machine    *state.Machine
	Proposer   Proposer
	Leadership Leadership
	Peers      PeerHasher // nil with a datastore
	Logger     *slog.Logger
}

// ConsistencyChecker compares the data of all members through the raft log. The leader proposes a mark, every member
// reports the hash of its state at the mark, and each member evaluates the reports.
type ConsistencyChecker struct {
	opts         ConsistencyCheckerOptions
	self         uint64
	lastDuration time.Duration            // duration of this member's part of the last comparison
	progress     map[uint64]*markProgress // progress by mark ID, for the marks that the state machine holds
}

// markProgress records what this member has done about a mark.
type markProgress struct {
	reported  bool // this member has tried to report its hash
	evaluated bool // this member has acted on the reports
}

// NewConsistencyChecker returns a ConsistencyChecker with the given options.
func NewConsistencyChecker(o ConsistencyCheckerOptions) *ConsistencyChecker {
	return &ConsistencyChecker{opts: o, self: uint64(o.Machine.Members().LocalID()), progress: map[uint64]*markProgress{}}
}

// Run takes part in comparisons until the context is done. If this member differs from the majority, Run
// logs where the data differs and returns ErrDiverged: the member must stop. It
// also returns ErrDiverged at once if an earlier run has found the difference.
func (c *ConsistencyChecker) Run(ctx context.Context) error {
	if err := c.checkEarlierResult(); err != nil {
		return err
	}
	next := time.NewTimer(c.interval())
	defer next.Stop()
	for {
		marks, changed := c.opts.Machine.Marks()
		for i, m := range marks {
			if c.progress[m.ID] == nil {
				c.progress[m.ID] = new(markProgress)
			}
			if err := c.handleMark(ctx, m, i < len(marks)-1); err != nil {
				return err
			}
		}
		maps.DeleteFunc(c.progress, func(id uint64, _ *markProgress) bool {
			return !slices.ContainsFunc(marks, func(m state.Mark) bool { return m.ID == id })
		})
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-next.C:
			c.proposeMark(ctx)
			next.Reset(c.interval())
		}
	}
}

// interval returns the time until the next mark. If comparisons are disabled here, this member still answers the
// marks of others.
func (c *ConsistencyChecker) interval() time.Duration {
	if c.opts.Interval <= 0 {
		return time.Hour
	}
	return max(c.opts.Interval, compareIdleRatio*c.lastDuration)
}

// proposeMark proposes a mark if this member leads a cluster of at least two members.
func (c *ConsistencyChecker) proposeMark(ctx context.Context) {
	if _, leads := c.opts.Leadership.Leading(); !leads || c.opts.Interval <= 0 || len(c.opts.Machine.Members().List()) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	if err := propose(ctx, c.opts.Proposer, &command.DigestMark{ID: rand.Uint64()}); err != nil {
		c.opts.Logger.Debug("could not propose a mark for the consistency check", "error", err.Error())
	}
}

// checkEarlierResult returns ErrDiverged if an earlier run has found that this member differs. If it is the only member
// now, for example after disaster recovery, it clears that finding, because its data is the cluster's data.
func (c *ConsistencyChecker) checkEarlierResult() error {
	rev, ok, err := c.opts.Machine.Diverged()
	if err != nil {
		return fmt.Errorf("check whether this member differs from the others: %w", err)
	}
	if !ok {
		return nil
	}
	if len(c.opts.Machine.Members().List()) < 2 {
		return c.opts.Machine.ClearDiverged()
	}
	return fmt.Errorf("%w, as was found at revision %d before it was restarted; %s", ErrDiverged, rev, replaceMemberHint)
}

// replaceMemberHint is the advice to the operator of a member that differs.
const replaceMemberHint = "the cluster goes on without this member: start it with --auto-rejoin, " +
	"or remove it and let a new one join"

// handleMark reports this member's hash for a mark, once, and then evaluates all reports for it. late is set if there
// is a newer mark.
func (c *ConsistencyChecker) handleMark(ctx context.Context, m state.Mark, late bool) error {
	own, hasReport := m.Reports[c.self]
	seen := c.progress[m.ID]
	if !hasReport && !seen.reported {
		seen.reported = true
		c.proposeReport(ctx, m)
		return nil
	}
	if !hasReport || seen.evaluated {
		return nil
	}
	v := evaluateReports(own, m.Reports, c.opts.Machine.ConfState().GetVoters(), late)
	if !v.differs && !v.undecided {
		return nil
	}
	seen.evaluated = true
	if v.differs {
		return c.stop(ctx, m, v)
	}
	if !c.opts.Machine.Members().LocalIsReplica() {
		c.opts.Logger.Error("members differ and none of them is known to be in the majority: raising the alarm CORRUPT, "+
			"writes are refused from now on; find out from the members' logs which one has the right data, "+
			"and replace the others", "mark", fmt.Sprintf("%x", m.ID), "revision", int64(m.Rev))
		c.raiseAlarm(ctx)
		c.logDifference(ctx, m, v)
	}
	return nil
}

// stop returns the error that ends a member which differs from the majority. It raises no alarm, because that would
// stop the writes of the majority, whose data is right.
func (c *ConsistencyChecker) stop(ctx context.Context, m state.Mark, v comparison) error {
	noted := c.opts.Machine.SetDiverged(m.Rev)
	c.logDifference(ctx, m, v)
	return errors.Join(fmt.Errorf("%w: members %s agree on other data; the first difference is in the log; %s",
		ErrDiverged, hexIDs(v.others), replaceMemberHint), noted)
}

// proposeReport proposes a report with the hash of this member's state at a mark.
func (c *ConsistencyChecker) proposeReport(ctx context.Context, m state.Mark) {
	start := time.Now()
	h, err := c.opts.Machine.KV().HashAt(ctx, m.Rev)
	c.lastDuration = time.Since(start)
	if err != nil {
		c.opts.Logger.Debug("could not hash the keys for the consistency check", "revision", int64(m.Rev), "error", err.Error())
		return // compacted meanwhile; the next mark is reported instead
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	r := &command.DigestReport{Mark: m.ID, Member: c.self, CompactRevision: int64(h.Compact), Hash: uint64(h.Hash), OtherHash: m.OtherHash}
	if err := propose(ctx, c.opts.Proposer, r); err != nil {
		c.opts.Logger.Debug("could not report the hash for the consistency check", "error", err.Error())
	}
}

// comparison is the result of evaluating the reports for a mark, for one member.
type comparison struct {
	differs   bool     // a majority of the voters agrees, and this member differs from it
	undecided bool     // voters differ, and none of the states can get a majority
	others    []uint64 // the voters that agree, if differs is set; otherwise those whose report differs from this member's
}

// evaluateReports compares a member's report with those of the voters. Reports are comparable only if they have the
// same compact revision. If late is set, missing reports are no longer expected.
func evaluateReports(own command.DigestReport, reports map[uint64]command.DigestReport, voters []uint64, late bool) (v comparison) {
	type content struct{ hash, rest uint64 }
	mine := content{own.Hash, own.OtherHash}
	groups, silent, most := map[content][]uint64{}, 0, 0
	for _, id := range voters {
		r, ok := reports[id]
		if !ok || r.CompactRevision != own.CompactRevision {
			silent++
			continue
		}
		key := content{r.Hash, r.OtherHash}
		groups[key] = append(groups[key], id)
		most = max(most, len(groups[key]))
		if key != mine {
			v.others = append(v.others, id)
		}
	}
	for key, ids := range groups {
		if len(ids) > len(voters)/2 {
			return comparison{differs: key != mine, others: ids}
		}
	}
	v.undecided = len(groups) > 1 && (late || most+silent <= len(voters)/2)
	return v
}

// raiseAlarm raises the CORRUPT alarm for this member.
func (c *ConsistencyChecker) raiseAlarm(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: c.self, Alarm: pb.AlarmType_CORRUPT}
	if err := propose(ctx, c.opts.Proposer, alarm); err != nil {
		c.opts.Logger.Warn("could not raise the alarm CORRUPT", "error", err.Error())
	}
}

func hexIDs(ids []uint64) (text string) {
	for i, id := range ids {
		if i > 0 {
			text += ", "
		}
		text += fmt.Sprintf("%x", id)
	}
	return text
}
