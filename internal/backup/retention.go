package backup

import (
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/state"
)

// maxClockLead is how far a time in a backup may be ahead of this machine's clock before it counts as wrong.
const maxClockLead = time.Hour

// Retention says which moments can be restored. Without rules, all of them can.
type Retention []KeepRule

// KeepRule keeps one moment in each step, up to an age. With a step below a day it keeps every moment, because the log of a day
// takes less space than several bases.
type KeepRule struct{ Age, Step time.Duration }

// everyMoment returns for how long every moment is kept.
func (r Retention) everyMoment() (age time.Duration) {
	for _, rule := range r {
		if rule.Step < baseInterval {
			age = max(age, rule.Age)
		}
	}
	return age
}

// age returns for how long an unusable object is kept, in case it is repaired: as long as any rule could have kept it.
func (r Retention) age(e extent) (age time.Duration) {
	if _, isBase := parseBase(e.name, 0); isBase {
		for _, rule := range r {
			age = max(age, rule.Age)
		}
	}
	return age
}

// retentionClock returns the present time for a rule with an age: see ageclock.Clock.Now.
type retentionClock func(age time.Duration) time.Time

// inFuture reports whether a time can only come from a wrong clock. It then says nothing about the age of an object,
// which is older than all that follow it in the log.
func inFuture(at, now time.Time) bool { return at.Sub(now) > maxClockLead }

// keeps returns the positions of the bases that the rules with longer steps keep: the last one in each step.
func (c *Catalog) keeps(r Retention, clock retentionClock) (all []state.Position) {
	for _, rule := range r {
		if rule.Step < baseInterval {
			continue
		}
		now, before := clock(0), clock(rule.Age).Add(-rule.Age)
		old := c.lastOldBase(before, now)
		last := map[time.Time]base{}
		for _, b := range c.bases {
			step := b.time.Truncate(rule.Step)
			expired := b.time.Before(before) || inFuture(b.time, now) && later(b.pos, old) == old
			if !expired && !b.time.Before(last[step].time) {
				last[step] = b
			}
		}
		for _, b := range last {
			all = append(all, b.pos)
		}
	}
	return all
}

// lastOldBase returns the position of the last base up to which all were stored by a time. One that follows a younger
// base only looks old, because a clock was behind.
func (c *Catalog) lastOldBase(before, now time.Time) (last state.Position) {
	inOrder := slices.SortedFunc(slices.Values(c.bases), func(a, b base) int { return comparePositions(a.pos, b.pos) })
	for _, b := range inOrder {
		if !b.time.After(before) {
			last = b.pos
		} else if !inFuture(b.time, now) {
			break
		}
	}
	return last
}

// expired returns the names of the objects that no rule needs: everything before the last base that is older than the time for
// which every moment is kept, without the bases that are kept as single moments.
func (c *Catalog) expired(r Retention, clock retentionClock) (names []string) {
	if len(r) == 0 {
		return nil
	}
	now, before := clock(0), clock(r.everyMoment()).Add(-r.everyMoment())
	first := c.lastOldBase(before, now)
	old := func(e extent) bool {
		return later(e.pos, first) == first && (!e.time.After(before) || inFuture(e.time, now))
	}
	kept := c.keeps(r, clock)
	for _, b := range c.bases {
		if b.pos != first && old(b.extent()) && !slices.Contains(kept, b.pos) {
			names = append(names, b.name())
		}
	}
	for _, s := range c.segments {
		if old(s.extent()) {
			names = append(names, s.name())
		}
	}
	for _, u := range c.unusable {
		if old(u) && clock(r.age(u)).Sub(u.time) > r.age(u) {
			names = append(names, u.name, damagedPrefix+u.name)
		}
	}
	for _, p := range c.proofs {
		if p.time.Before(before) && p.time.Before(c.Proven()) {
			names = append(names, p.name())
		}
	}
	return names
}
