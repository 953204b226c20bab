package backup

import (
	"context"
	"time"

	"github.com/keelson-db/keelson/internal/state"
)

const (
	// lookPause is the shortest time between two looks at the store, and lookInterval the longest.
	lookPause, lookInterval = 500 * time.Millisecond, 3 * time.Second
	// lookLag is the lag from which a member that does not write looks as often as it may. Below it, the writer has not had the
	// time to store the entries.
	lookLag = interval
	// lookAllInterval is the time after which a look lists all objects again instead of only new ones of the log. Stores charge for
	// each request, and a long list takes several.
	lookAllInterval = time.Minute
)

// survey is what a look at the store has found. It never changes.
type survey struct {
	history History  // of the state; the backup has another name if it is a later life
	catalog *Catalog // what the names of the objects say
	usable  *Catalog // without the objects that this member's keys cannot decrypt
	keys    keyReport

	end    extent         // the last object that a restore with this member's keys reads
	newest state.Position // see Catalog.newest
	// missingSince is when the first entry after end was written; the zero time if it is not known.
	missingSince time.Time
	gap          Gap // the last period that cannot be restored

	began time.Time // of this look
	seen  time.Time // when the last look that listed all objects began
}

// whole reports whether the newest entry of the backup can be restored.
func (s *survey) whole() bool { return s.end.pos.Index > 0 && s.end.pos == s.newest }

// resumable returns what a writer builds on. While this member cannot decrypt its own new objects, replacing the old ones gains
// nothing.
func (s *survey) resumable() *Catalog {
	if s.keys.blind {
		return s.catalog
	}
	return s.usable
}

// lookDue reports whether it is time to look at the store.
func (a *Archiver) lookDue() bool {
	s := a.survey.Load()
	switch {
	case !a.looks.ready():
		return false
	case s == nil || s.history != a.history || time.Since(s.began) >= lookInterval || a.listAllDue(s):
		return true
	}
	return a.writer == nil && a.health.Status().Lag() >= lookLag
}

// listAllDue reports whether the next look has to list all objects.
func (a *Archiver) listAllDue(s *survey) bool {
	age := time.Since(s.seen)
	if a.replicaLag() > maxReplicaLag && age >= MaxHeartbeatPause {
		return true // only the heartbeats tell it whether the backup of an idle cluster goes on
	}
	return age >= lookAllInterval || age >= lookInterval && (a.asked.Load() || !s.whole())
}

// look finds out what can be restored from the store. claimed is the index up to which this member has stored the log itself.
func (a *Archiver) look(ctx context.Context, before *survey, claimed uint64) (*survey, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	if before != nil && before.history != a.history {
		before = nil
	}
	s := &survey{history: a.history, began: time.Now()}
	var err error
	if before != nil && !a.listAllDue(before) {
		s.seen, s.gap = before.seen, before.gap
		if s.catalog, err = a.listNew(ctx, before, claimed); err != nil {
			return nil, err
		}
	}
	all := s.catalog == nil
	if all {
		asked := a.asked.Swap(false)
		if s.catalog, err = a.listAll(ctx, before); err != nil {
			a.asked.CompareAndSwap(false, asked)
			return nil, err
		}
		s.seen = s.began
	}
	if s.keys, err = a.keyring.check(ctx, s.catalog, all); err != nil {
		return nil, err
	}
	s.usable = s.catalog.without(s.keys.unreadable...)
	s.end, s.newest = s.usable.end(), s.catalog.newest()
	if all {
		s.gap = a.lastGap(before, s.catalog)
		s.missingSince = a.writtenAfter(s)
	}
	return s, nil
}

// listNew lists the new objects of the log. It returns nil if they raise a doubt that only a list of all objects can settle.
func (a *Archiver) listNew(ctx context.Context, before *survey, claimed uint64) (*Catalog, error) {
	c, err := before.catalog.withNewLog(ctx, a.o.Store)
	if c == nil {
		return nil, err
	}
	if end := c.restorable(); end.Index < claimed || before.whole() && end != c.newest() {
		return nil, nil
	}
	if diverged, err := a.diverges(ctx, c, false); diverged || err != nil {
		return nil, err
	}
	return c, nil
}

// listAll lists the life of the backup that this member's log continues.
func (a *Archiver) listAll(ctx context.Context, before *survey) (*Catalog, error) {
	if before != nil {
		c, err := readCatalog(ctx, a.o.Store, before.catalog.History)
		if err != nil {
			return nil, err
		}
		if diverged, err := a.diverges(ctx, c, true); err != nil || !diverged && c.newest().Index > 0 {
			return c, err
		}
	}
	return a.chooseLife(ctx)
}

// writtenAfter returns when the first entry that cannot be restored was written, or a time before that.
func (a *Archiver) writtenAfter(s *survey) time.Time {
	first := s.end.pos.Index + 1
	for i := first; first > 1 && i <= a.o.Machine.Applied().Index && i < first+maxUntimed; i++ {
		entries, err := a.o.Log.Entries(i, i+1, 1)
		if err != nil {
			return s.usable.Until()
		}
		if at := entryTime(entries[0]); !at.IsZero() {
			return at
		}
	}
	return time.Time{}
}

// lastGap returns the last period that was backed up, or should have been, and cannot be restored.
func (a *Archiver) lastGap(before *survey, c *Catalog) Gap {
	spans := c.Spans()
	if before != nil && len(spans) == 0 && c.Founded <= before.catalog.Founded {
		if had := before.catalog.Spans(); len(had) > 0 {
			a.vanished = Gap{From: had[0].From}
		}
		if !a.vanished.From.IsZero() {
			a.vanished.To = time.Now()
		}
	}
	n := len(spans)
	if n < 2 || !spans[n-2].To.Before(spans[n-1].From) {
		return a.vanished
	}
	if intended := len(a.o.Retention) > 0 && time.Since(spans[n-1].From) > a.o.Retention.everyMoment(); intended {
		return a.vanished
	}
	return Gap{From: spans[n-2].To, To: spans[n-1].From}
}
