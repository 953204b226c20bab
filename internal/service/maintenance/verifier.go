package maintenance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// verifyStepBytes is how much a check reads between two pauses (bytes).
	verifyStepBytes = 256 << 10
	// verifyBytesPerSecond limits the read rate of a background check (bytes per second).
	verifyBytesPerSecond = 32 << 20
	// verifyIdleRatio is the ratio of idle time to working time of a background check, which limits it to a tenth
	// of one processor.
	verifyIdleRatio = 9
)

// ChecksumVerifierOptions are the settings of a ChecksumVerifier.
type ChecksumVerifierOptions struct {
	// Interval is the time between two checks of all records; 0 disables them.
	Interval time.Duration
	// CompactedInterval is the time between two checks for a new compaction. After a compaction, the records up to
	// its revision are checked. 0 disables these checks.
	CompactedInterval time.Duration
	Machine           *state.Machine
	Proposer          Proposer
	Logger            *slog.Logger
}

// ChecksumVerifier verifies the records that this member has stored against their checksums, and stops the member
// if one is damaged. A member that the cluster cannot do without raises the CORRUPT alarm instead.
type ChecksumVerifier struct {
	opts        ChecksumVerifierOptions
	verifiedRev mvcc.Rev // the compaction up to which records were last checked
}

// NewChecksumVerifier returns a ChecksumVerifier with the given options.
func NewChecksumVerifier(o ChecksumVerifierOptions) *ChecksumVerifier {
	return &ChecksumVerifier{opts: o, verifiedRev: o.Machine.KV().Stats().CompactRev}
}

// Run checks the records periodically until the context is done or damage is found; a further check would
// find nothing new. It returns at once if no check is enabled. It returns an error if reading from disk
// fails.
func (c *ChecksumVerifier) Run(ctx context.Context) error {
	every, stopEvery := optionalTicker(c.opts.Interval)
	defer stopEvery()
	compacted, stopCompacted := optionalTicker(c.opts.CompactedInterval)
	defer stopCompacted()
	if every == nil && compacted == nil {
		return nil
	}
	for {
		upTo := mvcc.Rev(0)
		select {
		case <-ctx.Done():
			return nil
		case <-every:
			upTo = c.opts.Machine.KV().Stats().Rev
		case <-compacted:
			swept := c.opts.Machine.KV().Stats().GCRev
			if swept == c.verifiedRev {
				continue
			}
			upTo, c.verifiedRev = swept, swept
		}
		if found, err := c.verify(ctx, upTo); found || err != nil {
			return err
		}
	}
}

// optionalTicker returns the channel of a ticker, or a nil channel if pause is 0, and a function that stops the
// ticker.
func optionalTicker(pause time.Duration) (<-chan time.Time, func()) {
	if pause <= 0 {
		return nil, func() {}
	}
	t := time.NewTicker(pause)
	return t.C, t.Stop
}

// verify verifies all records up to a revision and reports whether one of them is damaged.
func (c *ChecksumVerifier) verify(ctx context.Context, upTo mvcc.Rev) (found bool, err error) {
	start := time.Now()
	total, err := verifyInParts(ctx, c.opts.Machine.KV(), upTo, pauseVerifier)
	damaged, ok := errors.AsType[*storage.DamagedError](err)
	switch {
	case ctx.Err() != nil:
		return false, nil
	case ok && c.dispensable():
		return true, errors.Join(fmt.Errorf("%w: %w; %s", ErrDiverged, damaged, replaceMemberHint), c.opts.Machine.SetDiverged(upTo))
	case ok:
		c.raiseAlarm(ctx, damaged)
		return true, nil
	case err != nil:
		return false, fmt.Errorf("check the stored records: %w", err)
	}
	c.opts.Logger.Info("checked the stored records: all are as they were written", "revision", int64(upTo), "bytes", total, "took", time.Since(start).String())
	return false, nil
}

// dispensable reports whether the other voters are a quorum without this member.
func (c *ChecksumVerifier) dispensable() bool {
	voters := c.opts.Machine.ConfState().GetVoters()
	return len(voters) > 2 || !slices.Contains(voters, uint64(c.opts.Machine.Members().LocalID()))
}

func (c *ChecksumVerifier) raiseAlarm(ctx context.Context, damaged *storage.DamagedError) {
	id := uint64(c.opts.Machine.Members().LocalID())
	c.opts.Logger.Error("stored data is damaged: raising the alarm CORRUPT, writes are refused from now on", "key", fmt.Sprintf("%q", damaged.Key), "error", damaged.Error())
	for {
		err := propose(ctx, c.opts.Proposer, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: pb.AlarmType_CORRUPT})
		if err == nil {
			return
		}
		c.opts.Logger.Warn("could not raise the alarm CORRUPT: retrying", "error", err.Error())
		if !ctxtime.Sleep(ctx, raiseAlarmTimeout) {
			return
		}
	}
}

// pauseVerifier pauses a background check in proportion to its working time and to the bytes it has read.
func pauseVerifier(ctx context.Context, worked time.Duration, read int64) {
	ctxtime.Sleep(ctx, max(verifyIdleRatio*worked, time.Duration(read)*time.Second/verifyBytesPerSecond))
}

// verifyInParts verifies a store in parts and calls after between them. It returns the number of bytes read.
func verifyInParts(ctx context.Context, store *mvcc.Store, upTo mvcc.Rev, after func(ctx context.Context, worked time.Duration, read int64)) (total int64, err error) {
	var from mvcc.Pos
	for done := false; !done; {
		if ctx.Err() != nil {
			return total, context.Cause(ctx)
		}
		start := time.Now()
		var read int64
		if from, read, done, err = store.Verify(from, upTo, verifyStepBytes); err != nil {
			return total, err
		}
		total += read
		if !done && after != nil {
			after(ctx, time.Since(start), read)
		}
	}
	return total, nil
}

// VerifyAll verifies all records at full speed before a member starts serving. An error means that the member
// must not start.
func VerifyAll(ctx context.Context, store *mvcc.Store, logger *slog.Logger) error {
	start := time.Now()
	total, err := verifyInParts(ctx, store, store.Stats().Rev, nil)
	if err != nil {
		return fmt.Errorf("check the stored records before serving: %w", err)
	}
	logger.Info("initial corruption checking passed; no corruption", "bytes", total, "took", time.Since(start).String())
	return nil
}
