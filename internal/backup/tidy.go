package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

const (
	// tidyInterval is the time between two runs of tidy.
	tidyInterval = 10 * time.Minute
	// smallBytes is the size below which objects of the log are merged (bytes).
	smallBytes = 1 << 20
	// minMerged is how many small objects in a row are merged (count). The result may be small too, and is then merged with
	// others later, so each entry is written again a few times at most.
	minMerged = 16
	// removeDelay is the time between storing a merged object and removing its parts. A listing is not atomic: one that ran
	// during both steps could have neither.
	removeDelay = time.Minute
)

// runTidy tidies the store until the context is done. It runs beside the uploads, and its errors do not affect them.
func (w *writer) runTidy(ctx context.Context) {
	for pause := lookAllInterval; ctxtime.Sleep(ctx, pause); pause = tidyInterval {
		if err := w.tidy(ctx); err != nil && ctx.Err() == nil {
			w.a.o.Logger.Warn("old objects of the continuous backup could not be merged or removed: they take space until the next attempt",
				"store", w.store.String(), "err", err, "retry-in", tidyInterval)
		}
	}
}

// tidy merges small objects of the log, removes what is older than the retention, and finds out which keys the rest needs.
func (w *writer) tidy(ctx context.Context) (failed error) {
	s := w.a.survey.Load()
	c, now := s.catalog, time.Now()
	if c.History != w.life {
		return nil
	}
	// A base whose key is missing does not count as one that is kept: the objects before it may be all that can be restored.
	usable := s.resumable()
	expired := usable.expired(w.a.o.Retention, w.a.o.Clock.Now)
	names := slices.Concat(expired, c.oldHeartbeats())
	for _, group := range usable.mergeable(now.Add(-tidyInterval)) {
		merged, err := c.merge(ctx, w.store, group)
		names = append(names, merged...)
		if IsBroken(err) {
			w.a.markDamage(ctx, err)
		}
		if err != nil && !errors.Is(err, blob.ErrNotFound) {
			failed = errors.Join(failed, fmt.Errorf("merge objects of the log: %w", err))
		}
	}
	if len(names) > 0 && !ctxtime.Sleep(ctx, removeDelay) {
		return failed
	}
	w.logRemoval(usable, expired)
	for _, name := range names {
		if err := remove(ctx, w.store, c.prefix()+name); err != nil {
			return errors.Join(failed, err)
		}
	}
	w.a.LookSoon()
	if w.a.keyring.keys == nil {
		return failed
	}
	return errors.Join(failed, w.a.keyring.probe(ctx, c.History, c.needed()))
}

// logRemoval logs the restore points that go with some objects.
func (w *writer) logRemoval(c *Catalog, names []string) {
	rest := c.without(names...)
	gone := rest.unusable[len(c.unusable):]
	if len(gone) == 0 {
		return
	}
	byTime := func(a, b extent) int { return a.time.Compare(b.time) }
	w.a.o.Logger.Info("removing restore points of the continuous backup that are older than --backup-retention",
		"store", w.store.String(),
		"bases", len(c.bases)-len(rest.bases), "log-objects", len(c.segments)-len(rest.segments),
		"from", slices.MinFunc(gone, byTime).time, "to", slices.MaxFunc(gone, byTime).time)
}

// mergeable returns groups of segments that follow one another, are small, and end before a time. A segment at
// which the time goes back stays alone, so that the names still show it: see locate.
func (c *Catalog) mergeable(before time.Time) (groups [][]segment) {
	var group []segment
	size := int64(0)
	end := func() {
		if len(group) >= minMerged {
			groups = append(groups, group)
		}
		group, size = nil, 0
	}
	for i, s := range c.segments {
		if n := len(group); n > 0 && (s.first != group[n-1].last.Index+1 || s.prevTerm != group[n-1].last.Term || size+s.size > maxLogObjectBytes) {
			end()
		}
		if s.size >= smallBytes || !s.time.Before(before) || i > 0 && s.time.Before(c.segments[i-1].time) {
			end()
			continue
		}
		group, size = append(group, s), size+s.size
	}
	end()
	return groups
}

// merge stores one object with the entries of a group, and returns the names of the objects that it replaces.
func (c *Catalog) merge(ctx context.Context, store blob.Store, group []segment) (replaced []string, err error) {
	last := group[len(group)-1]
	merged := segment{first: group[0].first, prevTerm: group[0].prevTerm, last: last.last, time: last.time}
	x := restorer{store: store, prefix: c.prefix(), progress: noProgress{}}
	_, err = create(ctx, store, c.prefix()+merged.name(), kindLog, false, func(w *rowWriter) error {
		for _, s := range group {
			if err := x.eachRow(ctx, s.name(), kindLog, w.add); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		// The object may be that of an earlier attempt, and is about to be the only copy.
		err = x.readSegment(ctx, merged)
	}
	if err != nil {
		return nil, err
	}
	for _, s := range group {
		replaced = append(replaced, s.name())
	}
	return replaced, nil
}
