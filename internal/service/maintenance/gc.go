package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/keelson-db/keelson/internal/base/ageclock"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const (
	// gcStepKeys is how many changes one step of a GC examines (count). The engine makes batches visible in
	// commit order, so a put waits for a step committed before it; steps are therefore short.
	gcStepKeys = 100
	// gcHurry is by how much the pauses of a GC are shorter than its work once the next compaction waits for it. Otherwise they
	// are as long. They leave the processor, and gaps between the steps, to writers.
	gcHurry = 8
	// gcMinPause is the shortest pause of a GC, which works until it has earned one. A pause costs more processor time than a short
	// step, and a timer sleeps for at least a millisecond.
	gcMinPause = time.Millisecond
	// gcQuietTime is how long after the last write a GC stops pausing.
	gcQuietTime = time.Second
	// expireInterval is the time between two removals of changes from the archive that are older than their retention.
	expireInterval = time.Minute
)

// RevisionGC removes old versions of keys after compactions, and from the archive when their retention is over.
type RevisionGC struct {
	store   *mvcc.Store
	clock   *ageclock.Clock
	metrics *metrics.MVCC
	logger  *slog.Logger
	steps   chan func() // of a purge

	expireSoon notify.Wakeup // holds a token when the archive may have to shrink
}

// NewRevisionGC returns a RevisionGC for the store.
func NewRevisionGC(store *mvcc.Store, clock *ageclock.Clock, m *metrics.MVCC, logger *slog.Logger) *RevisionGC {
	return &RevisionGC{
		store: store, clock: clock, metrics: m, logger: logger,
		steps: make(chan func()), expireSoon: notify.NewWakeup(),
	}
}

// Run removes old versions after each compaction until the context is done. It returns an error if the disk
// fails.
func (s *RevisionGC) Run(ctx context.Context) error {
	expire := time.NewTicker(expireInterval)
	defer expire.Stop()
	for {
		changed := s.store.Changed()
		pending := s.store.GCPending()
		var err error
		if pending {
			err = s.collect(ctx)
		}
		if err == nil && !pending {
			select {
			case <-ctx.Done():
			case <-changed:
			case step := <-s.steps:
				step()
			case <-s.expireSoon:
				err = s.expire(ctx)
			case <-expire.C:
				err = s.expire(ctx)
			}
		}
		if ctx.Err() != nil || err != nil {
			return errorUnlessDone(ctx, err)
		}
	}
}

func errorUnlessDone(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// expire removes from the archive what is too old or too much.
func (s *RevisionGC) expire(ctx context.Context) error {
	return inSteps(ctx, evenPause, func() (done bool, err error) { return s.store.ExpireHistory(s.now, gcStepKeys) })
}

// now is the archive.Clock of the store.
func (s *RevisionGC) now(keep int64) int64 {
	return s.clock.Now(time.Duration(keep) * time.Millisecond).UnixMilli()
}

func evenPause(worked time.Duration) time.Duration { return worked }

// compactionPause returns the pauses for removing what is compacted now: none while nobody writes, and short ones when the removal
// falls behind.
func (s *RevisionGC) compactionPause() func(worked time.Duration) time.Duration {
	first := s.store.Stats()
	rev, wroteAt := first.Rev, time.Now()
	return func(worked time.Duration) time.Duration {
		now := s.store.Stats()
		if now.Rev != rev {
			rev, wroteAt = now.Rev, time.Now()
		}
		switch {
		case time.Since(wroteAt) > gcQuietTime:
			return 0
		case now.CompactRev > first.CompactRev:
			return worked / gcHurry
		}
		return worked
	}
}

// inSteps calls step until it is done, with pauses between the calls.
func inSteps(ctx context.Context, pause func(worked time.Duration) time.Duration, step func() (done bool, err error)) error {
	var worked time.Duration // since the last pause
	for {
		start := time.Now()
		done, err := step()
		if done || err != nil {
			return err
		}
		worked += time.Since(start)
		length := pause(worked)
		if length > 0 && length < gcMinPause {
			continue
		}
		if !ctxtime.Sleep(ctx, length) {
			return ctx.Err()
		}
		worked = 0
	}
}

// collect removes all versions that are unreachable now.
func (s *RevisionGC) collect(ctx context.Context) error {
	start, total := time.Now(), 0
	err := inSteps(ctx, s.compactionPause(), func() (done bool, err error) {
		step := time.Now()
		removed, done, err := s.store.GC(ctx, gcStepKeys)
		if err != nil {
			return false, fmt.Errorf("remove compacted versions: %w", err)
		}
		total += removed
		s.metrics.CompactedKeys.Add(uint64(removed))
		s.metrics.CompactionPause.Observe(float64(time.Since(step).Milliseconds()))
		if s.store.HistoryFull() { // make room for what the next steps add
			_, err = s.store.ExpireHistory(s.now, gcStepKeys)
		}
		return done, err
	})
	if err != nil {
		return err
	}
	took := time.Since(start)
	s.metrics.CompactionTotal.Observe(float64(took.Milliseconds()))
	s.metrics.LastCompaction.SetToCurrentTime()
	s.logger.Info("finished scheduled compaction", "compact-revision", int64(s.store.Stats().CompactRev), "removed", total, "took", took.String())
	return nil
}
