package backup

import (
	"fmt"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/state"
)

// Gap is a period that cannot be restored, because a part of the log or the base before it is missing. As an error, it says so.
type Gap struct {
	From time.Time // the last moment before the gap that can be restored; the zero time if there is none
	To   time.Time // the first moment after it that can be restored, or the last write of the backup if there is none
}

// Error returns the period.
func (g *Gap) Error() string {
	if g.From.IsZero() {
		return fmt.Sprintf("nothing before %s can be restored, because the base of the log is missing or damaged", formatMoment(g.To))
	}
	return fmt.Sprintf("nothing between %s and %s can be restored, because a part of the log is missing or damaged", formatMoment(g.From), formatMoment(g.To))
}

// formatMoment returns a time in a form that --at accepts, without loss.
func formatMoment(at time.Time) string { return at.Local().Format("2006-01-02 15:04:05.000") }

// gapAfter returns the period that cannot be restored after the entry at end, where the log breaks off; nil if nothing is missing. With
// found, a base follows the gap.
func (c *Catalog) gapAfter(end state.Position, at time.Time) (g *Gap, next base, found bool) {
	for _, b := range c.bases {
		if later(end, b.pos) != end && (!found || later(next.pos, b.pos) == next.pos) {
			next, found = b, true
		}
	}
	if found {
		if next.pos.Index > end.Index+1 {
			g = &Gap{From: at, To: next.time}
		}
		return g, next, true
	}
	for _, s := range c.segments {
		if later(end, s.last) != end {
			g = &Gap{From: at, To: s.time}
		}
	}
	beyond := func(pos state.Position, to time.Time) {
		if later(end, pos) != end && (g == nil || to.After(g.To)) {
			g = &Gap{From: at, To: to}
		}
	}
	for _, u := range c.unusable {
		beyond(u.pos, u.time)
	}
	for _, h := range c.heartbeats {
		beyond(h.pos, h.time)
	}
	return g, next, false
}

// Gaps returns the periods that cannot be restored although the backup continues after them with a new base. The time between single
// moments that a retention rule has kept, without the log, is none.
func (c *Catalog) Gaps() []*Gap {
	closed, _ := c.gaps()
	return closed
}

// OpenGap returns the period at the end of the backup that cannot be restored; nil if its newest state can be.
func (c *Catalog) OpenGap() *Gap {
	_, last := c.gaps()
	return last
}

// gaps returns the gaps that a base has ended, and the one at the end of the backup; nil if there is none.
func (c *Catalog) gaps() (closed []*Gap, last *Gap) {
	var end state.Position
	var at time.Time
	for {
		g, next, found := c.gapAfter(end, at)
		if !found {
			return closed, g
		}
		if g != nil && c.hasLog(end, next.pos) {
			closed = append(closed, g)
		}
		end, at = next.pos, next.time
		if chain := c.chain(end); len(chain) > 0 {
			end, at = chain[len(chain)-1].last, chain[len(chain)-1].time
		}
	}
}

// hasLog reports whether an object of the log ends between two positions, or at one of them.
func (c *Catalog) hasLog(from, to state.Position) bool {
	return slices.ContainsFunc(c.segments, func(s segment) bool { return later(s.last, from) == s.last && later(to, s.last) == to })
}

// follow returns the objects of the log that lead from the state at a position, whose last write was at a time, to a target. If the
// log breaks off before the target, it returns a Gap and says how to restore what is before it. If the backup ends more than MaxLag
// before the target, it returns ErrNoBackup.
func (c *Catalog) follow(end state.Position, at time.Time, t Target) ([]segment, error) {
	list := c.chain(end)
	if n := len(list); n > 0 {
		end, at = list[n-1].last, list[n-1].time
	}
	if t.Revision > 0 || !t.Time.IsZero() && !t.Time.After(at) {
		return list, nil
	}
	if until := c.idleUntil(end, at); !t.Time.IsZero() && !t.Time.After(until) {
		return list, nil
	}
	g, _, continued := c.gapAfter(end, at)
	if g != nil {
		return nil, fmt.Errorf("%v is not in the backup: %w; restore the last state before with --at '%s'", t, g, formatMoment(at))
	}
	if until := c.idleUntil(end, at); !continued && t.Time.After(until.Add(MaxLag)) {
		return nil, fmt.Errorf("%w of %v: the backup ends at %s, and the cluster may have changed afterwards; restore its last state with --at '%[3]s'",
			ErrNoBackup, t, formatMoment(until))
	}
	return list, nil
}
