package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

// locate finds the time of a target in a backup whose times go back somewhere, because a clock was wrong for a while.
// The log may then pass that time more than once: once as it really went by, and once in a jump of the clock. The jump
// leads over it from afar, so the right place is the one with the nearest write.
func (c *Catalog) locate(ctx context.Context, x *restorer, t Target) (Target, error) {
	ends := c.ends()
	inOrder := slices.IsSortedFunc(ends, func(a, b extent) int { return a.time.Compare(b.time) })
	if t.Time.IsZero() || c.Founded == 0 || inOrder {
		return t, nil
	}
	var nearest time.Duration
	if ends[0].time.After(t.Time) {
		t.passed, nearest = new(state.Position), ends[0].time.Sub(t.Time)
	}
	for i, end := range ends {
		last := i == len(ends)-1
		if end.time.After(t.Time) || !last && !ends[i+1].time.After(t.Time) {
			continue
		}
		distance := min(t.Time.Sub(end.time), t.Time.Sub(c.idleUntil(end.pos, end.time)).Abs())
		if !last {
			within, err := x.distance(ctx, ends[i+1], t.Time)
			if err != nil {
				return t, err
			}
			distance = min(distance, within)
		}
		if t.passed == nil || distance < nearest {
			t.passed, nearest = &end.pos, distance
		}
	}
	return t, nil
}

// ends returns the ends of all bases and objects of the log, in the order of the log.
func (c *Catalog) ends() (list []extent) {
	for _, s := range c.segments {
		list = append(list, s.extent())
	}
	for _, b := range c.bases {
		list = append(list, b.extent())
	}
	slices.SortStableFunc(list, func(a, b extent) int { return comparePositions(a.pos, b.pos) })
	return list
}

// distance returns how far the nearest write in an object is from a time. If the object cannot be read, its name has
// to do: the restore may not need it.
func (x *restorer) distance(ctx context.Context, e extent, from time.Time) (time.Duration, error) {
	nearest := e.time.Sub(from).Abs()
	if _, isLog := parseSegment(e.name, 0); !isLog {
		return nearest, nil
	}
	quiet := restorer{store: x.store, prefix: x.prefix, progress: noProgress{}}
	err := quiet.eachRow(ctx, e.name, kindLog, func(_, entry []byte) error {
		if at, _, err := command.SplitHeader(entry); err == nil && at != 0 {
			nearest = min(nearest, time.UnixMilli(at).Sub(from).Abs())
		}
		return nil
	})
	if IsBroken(err) || envelope.IsNoKey(err) || errors.Is(err, blob.ErrNotFound) {
		return nearest, nil
	}
	return nearest, err
}

// includes reports whether everything up to the end of an object was written by the time of the target.
func (t Target) includes(e extent) bool {
	if t.passed != nil {
		return comparePositions(e.pos, *t.passed) <= 0
	}
	return t.Time.IsZero() || !e.time.After(t.Time)
}
