package storage

import (
	"context"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// lopsided is from how many times the size of the new records on the old ones that are merged with them count as waste.
	lopsided = 4
	// minSettleBytes is the waste below which Settle does nothing (bytes).
	minSettleBytes = 16 << 20
)

// countWaste counts the records that a compaction has rewritten only to merge a few new ones from level 0 with them.
func (e *Engine) countWaste(i pebble.CompactionInfo) {
	lowest := len(pebble.Options{}.Levels) - 1
	if i.Err != nil || len(i.Input) < 2 || i.Input[0].Level != 0 || i.Output.Level == lowest {
		return
	}
	if old := recordBytes(i.Input[1]); old > lopsided*recordBytes(i.Input[0]) {
		e.waste.Add(old)
	}
}

// recordBytes returns the size of the files that overlap the table of records.
func recordBytes(l pebble.LevelInfo) (sum int64) {
	for _, f := range l.Tables {
		if f.Smallest.UserKey[0] <= tableRecord && f.Largest.UserKey[0] >= tableRecord {
			sum += int64(f.Size)
		}
	}
	return sum
}

// Settle moves the records to the lower levels, if leaving them has already cost as much as that.
//
// Pebble makes room in a level by moving down the files that overlap least, which are those of large records. So the
// references to them collect in the level below 0, where each flush adds few and each compaction rewrites all.
func (e *Engine) Settle(ctx context.Context) error {
	size, err := e.FileBytes(Records)
	if err != nil || e.waste.Load() < max(size, minSettleBytes) {
		return err
	}
	defer e.waste.Store(0)
	return e.Reclaim(ctx, Records)
}
