package maintenance

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

const (
	// spaceInterval is the time between two checks of the free space.
	spaceInterval = time.Second
	// historyReclaimInterval is the minimum time between two rewrites of the archive's files while space is ample.
	historyReclaimInterval = 30 * time.Second
	// minGarbageBytes is the size of deleted rows below which no files are rewritten (bytes).
	minGarbageBytes = 1 << 20
	// garbageDivisor determines when the files of the versions are worth rewriting: the deleted ones have at least the size
	// of the others divided by this.
	garbageDivisor = 10
	// spareDivisor divides the space that the disk has to spare: the archive may take one part, and so may each kind of garbage.
	// The rest is for a compaction of the engine, which on a small volume may copy all of them at once.
	spareDivisor = 4
	// deferredPause is the time after a rewrite that found no room before the next one, unless the archive is dropped. Each attempt
	// fills the disk for a moment.
	deferredPause = 20 * time.Second
	// prepareTimeout limits how long a start on a full disk waits for the files of the archive to be freed.
	prepareTimeout = 10 * time.Second
)

// ReclaimerOptions are the settings of a Reclaimer.
type ReclaimerOptions struct {
	Disk   *diskspace.Guard
	Engine *storage.Engine
	Store  *mvcc.Store
	GC     *RevisionGC
}

// Reclaimer limits the archive to what the disk can spare, and frees the files of rows that were deleted.
type Reclaimer struct {
	opts     ReclaimerOptions
	requests chan chan error // of Defragment
	// interrupt ends the rewrite or the pause that Run is in.
	interrupt atomic.Pointer[context.CancelFunc]

	// The results of Store.Removed when the files were last rewritten. Run owns them.
	versionsRemoved, historyRemoved int64
	// The same for the files of large records, which hold both versions and history. RunLimit reads them, too.
	large struct{ versions, history atomic.Int64 }
}

// NewReclaimer returns a Reclaimer with the given options.
func NewReclaimer(o ReclaimerOptions) *Reclaimer {
	r := &Reclaimer{opts: o, requests: make(chan chan error)}
	r.versionsRemoved, r.historyRemoved = o.Store.Removed()
	r.large.versions.Store(r.versionsRemoved)
	r.large.history.Store(r.historyRemoved)
	return r
}

// Prepare drops the archive if the disk has no room for it. Call it after the disk was measured, and before the log is
// applied and the RevisionGC runs: afterwards, the deletion could only be flushed with entries for which there is no space.
func (r *Reclaimer) Prepare(ctx context.Context) error {
	r.opts.Engine.Stats() // it cannot read the sizes while a write waits for space, and then returns these
	room, err := r.limitHistory()
	if err != nil || room > 0 || !r.opts.Store.HistoryFull() {
		return err
	}
	if _, err := r.opts.Store.ExpireHistory(r.opts.GC.now, gcStepKeys); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	if err := errors.Join(r.reclaimHistory(ctx), r.reclaimLarge(ctx, 0)); !errors.Is(err, storage.ErrDiskSpace) {
		return errorUnlessDone(ctx, err)
	}
	return nil
}

// RunLimit adapts the limit of the archive to the free space until the context is done. It is apart from Run, which may be
// busy for a long time.
func (r *Reclaimer) RunLimit(ctx context.Context) error {
	ticker := time.NewTicker(spaceInterval)
	defer ticker.Stop()
	r.opts.GC.expireSoon.Wake() // the retention may be shorter than in the last run
	for {
		changed := r.opts.Disk.Changed()
		room, err := r.limitHistory()
		if err != nil {
			return err
		}
		if r.opts.Store.HistoryFull() {
			r.opts.GC.expireSoon.Wake()
			if interrupt := r.interrupt.Load(); room == 0 && interrupt != nil {
				(*interrupt)() // the archive is being dropped: freeing its files gains more, and needs no room
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-changed:
		}
	}
}

// limitHistory gives the archive its share of the space that it could take before the disk is short.
// Its own files count as available, so that dropping changes does not lower the limit further.
func (r *Reclaimer) limitHistory() (room int64, err error) {
	room = math.MaxInt64
	if surplus, known := r.opts.Disk.Surplus(); known {
		files, err := r.historyFileBytes()
		if err != nil {
			return 0, err
		}
		large, err := r.opts.Engine.FileBytes(storage.LargeRecords)
		if err != nil {
			return 0, err
		}
		files += r.historyShare(large)
		room = max(surplus+files, 0) / spareDivisor
	}
	r.opts.Store.SetHistoryRoom(room)
	return room, nil
}

// historyShare estimates how much of the files of large records is history, kept or dropped (bytes).
func (r *Reclaimer) historyShare(files int64) int64 {
	kept := r.opts.Store.Stats()
	_, removed := r.opts.Store.Removed()
	history := kept.ArchiveBytes + removed - r.large.history.Load()
	return min(history, int64(float64(files)*float64(history)/float64(max(history+kept.Bytes, 1))))
}

func (r *Reclaimer) historyFileBytes() (int64, error) {
	return r.opts.Engine.FileBytes(storage.ArchivedChanges, storage.ArchivedRecords, storage.ArchivedDeletions)
}

// Run frees the files of deleted rows until the context is done: of history that was dropped, and of compacted versions when
// they take too much of the free space. It returns an error if the disk fails.
func (r *Reclaimer) Run(ctx context.Context) error {
	ticker := time.NewTicker(spaceInterval)
	defer ticker.Stop()
	historyDue := time.Now().Add(historyReclaimInterval)
	for {
		var answer chan error
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-r.opts.Disk.Changed():
		case answer = <-r.requests:
		}
		versions, history := int64(math.MaxInt64), int64(math.MaxInt64)
		if surplus, known := r.opts.Disk.Surplus(); answer != nil {
			versions, history = 0, 0
		} else if known {
			versions, history = surplus/spareDivisor, surplus/spareDivisor
		}
		if time.Now().After(historyDue) {
			history, historyDue = 0, time.Now().Add(historyReclaimInterval)
		}
		var err error
		if answer != nil {
			err = r.reclaim(ctx, versions, history)
			answer <- err
		} else {
			err = r.reclaimInBackground(ctx, versions, history)
		}
		if err != nil && !errors.Is(err, storage.ErrDiskSpace) {
			return errorUnlessDone(ctx, err)
		}
	}
}

// reclaimInBackground is reclaim with a pause after it has found no room. RunLimit may interrupt both.
func (r *Reclaimer) reclaimInBackground(ctx context.Context, versionsTolerated, historyTolerated int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.interrupt.Store(&cancel)
	err := r.reclaim(ctx, versionsTolerated, historyTolerated)
	if errors.Is(err, storage.ErrDiskSpace) {
		ctxtime.Sleep(ctx, deferredPause)
	}
	return errorUnlessDone(ctx, err)
}

// reclaim rewrites the files of the versions and those of the archive if they have more garbage than is tolerated (bytes).
func (r *Reclaimer) reclaim(ctx context.Context, versionsTolerated, historyTolerated int64) error {
	versionFiles, err := r.opts.Engine.FileBytes(storage.Records, storage.Revisions)
	if err != nil {
		return err
	}
	historyFiles, err := r.historyFileBytes()
	if err != nil {
		return err
	}
	kept := r.opts.Store.Stats()
	versions, history := r.opts.Store.Removed()
	var errs []error
	if garbage(historyFiles, kept.ArchiveBytes, history-r.historyRemoved) > max(historyTolerated, minGarbageBytes) {
		errs = append(errs, r.reclaimHistory(ctx))
	}
	if garbage(versionFiles, kept.Bytes, versions-r.versionsRemoved) > max(versionsTolerated, minGarbageBytes, kept.Bytes/garbageDivisor) {
		err := r.opts.Engine.Reclaim(ctx, storage.Records, storage.Revisions)
		if errs = append(errs, err); err == nil {
			r.versionsRemoved = versions
		}
	}
	if versionsTolerated > versionFiles { // it only saves work, so it needs room to spare
		errs = append(errs, r.opts.Engine.Settle(ctx))
	}
	// Dropped history is spread among the current large records. While space is ample, it has to outweigh them to be worth a rewrite.
	return errors.Join(append(errs, r.reclaimLarge(ctx, min(versionsTolerated, max(historyTolerated, kept.Bytes))))...)
}

// reclaimLarge rewrites the files of large records if they have more garbage than is tolerated (bytes).
func (r *Reclaimer) reclaimLarge(ctx context.Context, tolerated int64) error {
	files, err := r.opts.Engine.FileBytes(storage.LargeRecords)
	if err != nil {
		return err
	}
	stats := r.opts.Store.Stats()
	versions, history := r.opts.Store.Removed()
	kept, removed := stats.Bytes+stats.ArchiveBytes, versions-r.large.versions.Load()+history-r.large.history.Load()
	if garbage(files, kept, removed) <= max(tolerated, minGarbageBytes, stats.Bytes/garbageDivisor) {
		return nil
	}
	if err := r.opts.Engine.Reclaim(ctx, storage.LargeRecords); err != nil {
		return err
	}
	r.large.versions.Store(versions)
	r.large.history.Store(history)
	return nil
}

// garbage estimates the size of the deleted rows in files from what is kept and what was removed since the last rewrite (bytes).
// The size of the files alone hides garbage that is compressed, and the removed bytes alone hide that of an earlier run.
func garbage(files, kept, removed int64) int64 { return max(files-kept, min(removed, files)) }

func (r *Reclaimer) reclaimHistory(ctx context.Context) error {
	_, removed := r.opts.Store.Removed()
	tables := []storage.Table{storage.ArchivedRecords, storage.ArchivedChanges}
	if r.opts.Store.Stats().ArchiveBytes == 0 {
		// This index is in the order of keys, so that it would be rewritten as a whole each time. It has no values.
		tables = append(tables, storage.ArchivedDeletions)
	}
	err := r.opts.Engine.Reclaim(ctx, tables...)
	if err == nil {
		r.historyRemoved = removed
	}
	return err
}

// Defragment returns when the versions that compactions have made unreachable are removed, so that the size of the database is
// final, and when their files are freed.
func (r *Reclaimer) Defragment(ctx context.Context) error {
	if err := r.opts.Store.WaitGC(ctx, r.opts.Store.Stats().CompactRev); err != nil {
		return err
	}
	answer := make(chan error, 1)
	select {
	case r.requests <- answer:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-answer:
		if err != nil {
			return fmt.Errorf("defragment: %w", err)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
