package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// MaxLag is how far a restore may be behind the cluster while the backup counts as up to date.
	MaxLag = 3 * time.Second
	// sampleInterval is the time between two readings of the applied index. The lag is too high by at most this.
	sampleInterval = 250 * time.Millisecond
	// maxSamples is how many readings are kept (count). Beyond it, neighbours are joined.
	maxSamples = 1024
	// maxFailing is how long requests may fail, and maxUnanswered how long a look may take, before that is a Problem.
	maxFailing, maxUnanswered = 10 * time.Second, 30 * time.Second
)

// errIncomplete is the Problem of a backup that has lost objects.
var errIncomplete = errors.New("objects that the newest state needs are missing or damaged")

// Status is what an Archiver knows about its store.
type Status struct {
	Writing bool   // this member writes the backup
	Stored  uint64 // index of the last entry that a restore with this member's keys reaches
	// Seen is when this member began the look at the store that Stored relies on. What was removed since then is not known yet.
	Seen time.Time
	// BehindSince is when this member applied the first entry after Stored, or shortly before; zero if there is none.
	BehindSince time.Time
	// Problem says why the backup cannot be restored or written, or why that is not known; nil if there is none.
	Problem error
	// MissingKey names a key that a part of the backup needs and this member lacks; nil if there is none.
	MissingKey error
	// GapFrom and GapTo are the last period that cannot be restored before one that can; zero if there is none.
	GapFrom, GapTo time.Time
	// Proven is when the backup was last restored and found equal to the cluster; zero if it never was.
	Proven time.Time
	// Unproven says why the last attempt to prove the backup has failed; nil if it has not.
	Unproven error
}

// Lag returns the age of the oldest entry that this member has applied and a restore does not reach; 0 if there is none.
func (s Status) Lag() time.Duration {
	if s.BehindSince.IsZero() {
		return 0
	}
	return time.Since(s.BehindSince)
}

// UpToDate reports whether a restore with this member's keys is at most MaxLag behind this member.
func (s Status) UpToDate() bool { return s.Stored > 0 && s.Problem == nil && s.Lag() <= MaxLag }

// sample says that the entries up to index, from those of the sample before, were applied after a time.
type sample struct {
	index uint64
	after time.Time
}

// health computes the Status when it is requested, from the applied index and from what the store has confirmed. No goroutine has to
// make progress for the lag to grow. It never waits for the store.
type health struct {
	applied func() uint64
	started time.Time

	mu     sync.Mutex
	status Status // without BehindSince and Problem

	samples []sample // of the entries after floor
	last    sample   // the last reading and its time
	floor   uint64
	// belowFloor is when the first entry after Stored was written, while there is no sample of it.
	belowFloor time.Time

	writer *writer // whose claims count; nil if there is none
	claim  uint64  // up to where it has stored a log that can be restored
	blind  bool    // see keyReport

	looked                      time.Time // end of the last successful look
	lookErr, writeErr, unusable error
}

func newHealth(applied func() uint64) *health {
	now, index := time.Now(), applied()
	return &health{applied: applied, started: now, looked: now, last: sample{index, now}, floor: index, belowFloor: now}
}

// Status returns what is known about the store, compared with what this member has applied.
func (h *health) Status() Status {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sample()
	s := h.status
	if s.Stored < h.floor {
		s.BehindSince = h.belowFloor
	} else if i := slices.IndexFunc(h.samples, func(x sample) bool { return x.index > s.Stored }); i >= 0 {
		s.BehindSince = h.samples[i].after
	}
	s.Writing = h.writer != nil && !h.writer.failing.Load()
	switch unseen := time.Since(h.looked); {
	case h.lookErr != nil && unseen > maxFailing:
		s.Problem = h.lookErr
	case unseen > maxUnanswered:
		s.Problem = fmt.Errorf("the backup could not be checked for %v", unseen.Truncate(time.Second))
	case h.unusable != nil:
		s.Problem = h.unusable
	case s.Lag() > maxFailing:
		s.Problem = h.writeErr
	}
	return s
}

func (h *health) runSampler(ctx context.Context) {
	for range ctxtime.Ticks(ctx, sampleInterval) {
		h.change(func(*Status) { h.sample() })
	}
}

// sample reads the applied index. The caller holds mu.
func (h *health) sample() {
	now := time.Now()
	if index := h.applied(); index > h.last.index {
		h.samples, h.last.index = append(h.samples, sample{index, h.last.after}), index
	}
	h.last.after = now
	if len(h.samples) >= maxSamples {
		for i := range maxSamples / 2 {
			h.samples[i] = sample{h.samples[2*i+1].index, h.samples[2*i].after}
		}
		h.samples = h.samples[:maxSamples/2]
	}
}

func (h *health) change(f func(*Status)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f(&h.status)
}

// setStored sets the index that a restore reaches. The next entry was written at missingSince or later; the zero time means
// that this is not known. The caller holds mu.
func (h *health) setStored(index uint64, missingSince time.Time) {
	h.sample()
	if h.status.Stored >= h.floor {
		h.belowFloor = time.Now()
	}
	switch {
	case index == 0:
		h.belowFloor = h.started
	case !missingSince.IsZero() && missingSince.Before(time.Now()):
		h.belowFloor = missingSince
	}
	h.status.Stored = index
	for len(h.samples) > 0 && h.samples[0].index <= index {
		h.floor, h.samples = h.samples[0].index, h.samples[1:]
	}
}

// publish records the result of a look. With revoke, it has disproved what the writer claims.
func (h *health) publish(s *survey, revoke bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if revoke {
		h.writer, h.claim = nil, 0
	}
	if h.status.Seen.IsZero() && s.end.pos.Index > 0 && !s.missingSince.IsZero() {
		// Entries that were applied again after a start are older than their samples.
		h.sample()
		h.floor, h.samples = h.last.index, nil
	}
	h.looked, h.lookErr, h.blind = time.Now(), nil, s.keys.blind
	stored := s.end.pos.Index
	if !h.blind && h.claim > stored {
		stored = h.claim
	}
	switch {
	case s.keys.missing != nil && stored < s.catalog.restorable().Index:
		h.unusable = s.keys.missing
	case stored >= max(s.newest.Index, 1):
		h.unusable = nil
	case stored < h.status.Stored && s.catalog.History == s.history || len(s.catalog.unusable) > 0:
		h.unusable = errIncomplete
	}
	h.setStored(stored, s.missingSince)
	h.status.Seen, h.status.MissingKey, h.status.GapFrom, h.status.GapTo = s.seen, s.keys.missing, s.gap.From, s.gap.To
	if inFuture(h.status.Proven.Round(0), time.Now()) {
		h.status.Proven = time.Time{} // the clock was corrected
	}
	h.status.Proven = latest(h.status.Proven, s.catalog.Proven())
}

func (h *health) lookFailed(err error) { h.change(func(*Status) { h.lookErr = err }) }

func (h *health) setWriter(w *writer) {
	h.change(func(*Status) { h.writer, h.claim, h.writeErr = w, 0, nil })
}

// claimed returns the index up to which this member has stored a log that can be restored; 0 if it does not write.
func (h *health) claimed() (index uint64) {
	h.change(func(*Status) { index = h.claim })
	return index
}

// stored records that a writer has stored everything that a restore of an entry needs. The entry was written at a time.
func (h *health) stored(w *writer, index uint64, at time.Time) {
	h.change(func(s *Status) {
		if h.writer != w {
			return
		}
		h.claim, h.writeErr = index, nil
		if !h.blind && index > s.Stored {
			h.unusable = nil
			h.setStored(index, at)
		}
	})
}

func (h *health) writeFailed(err error) { h.change(func(*Status) { h.writeErr = err }) }
