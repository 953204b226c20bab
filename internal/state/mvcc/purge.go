package mvcc

import (
	"bytes"
	"context"
	"fmt"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/storage"
)

// PurgePlan describes the versions that some keys had up to a revision.
type PurgePlan struct {
	Keys     int64 // that exist at the revision
	Versions int64 // that were replaced or deleted, and can still be read
	// Compact is the lowest compact revision at which GC removes all these versions; 0 if it has removed them.
	Compact Rev
}

// PlanPurge returns what a purge removes. Its revision need not be compacted.
func (v *HistoryView) PlanPurge(ctx context.Context, p archive.Purge) (plan PurgePlan, err error) {
	if err := v.planStored(ctx, p, &plan); err != nil {
		return plan, fmt.Errorf("read versions: %w", err)
	}
	err = v.archive.Changes(0, p.Rev, func(c archive.Change) error {
		if c.PrevRev > 0 && p.Has(c.User) {
			plan.Versions++
		}
		return ctx.Err()
	})
	return plan, err
}

// planStored adds the versions that GC has not removed to a plan.
func (v *HistoryView) planStored(ctx context.Context, p archive.Purge, plan *PurgePlan) (err error) {
	it, err := v.r.Iter(spanOf(p.Range()).bounds())
	if err != nil {
		return err
	}
	defer func() {
		if cerr := it.Close(); err == nil {
			err = cerr
		}
	}()
	var last []byte // the key of the version before, as in the engine
	var newer int64 // its revision
	for ok := it.First(); ok && ctx.Err() == nil; ok = it.Next() {
		shared, rev, _, good := storage.SplitRecordKey(it.Key())
		switch {
		case !good:
			return &storage.DamagedError{
				Table: "records", Key: bytes.Clone(it.Key()), Reason: "the key is not that of a version",
			}
		case rev > p.Rev:
			continue
		case len(it.Value()) == 0: // a deletion
		case bytes.Equal(shared, last):
			plan.Versions++
			// GC removes nothing at the compact revision itself, hence rev+1.
			plan.Compact = max(plan.Compact, Rev(newer), Rev(rev+1))
		default:
			plan.Keys++
		}
		last, newer = append(last[:0], shared...), rev
	}
	return ctx.Err()
}

// PurgeHistory removes purged changes from the archive; see archive.Archive. Only the goroutine that calls GC may call
// it.
func (s *Store) PurgeHistory(
	list archive.Purges, from archive.Position, maxRows int,
) (next archive.Position, done bool, err error) {
	return s.gc.archive.Purge(list, from, maxRows)
}
