package archive

// Clock returns the present time for a retention that keeps changes for so long. Both are in milliseconds, the result
// since 1970.
type Clock func(keep int64) (now int64)

// At returns a Clock that shows one time for all retentions.
func At(now int64) Clock { return func(int64) int64 { return now } }

// removeExpired removes the changes of a keeper that are older than its retention, and reports whether none is left.
func (e *expiry) removeExpired(k *keeper, clock Clock) (done bool, err error) {
	cutoff, now := clock(k.Keep)-k.Keep, clock(0)
	inFuture := false
	k.next, err = e.remove(k.next, func(c Change) verdict {
		switch {
		case k.Keep > 0 && c.Time > cutoff && !c.At.before(k.expired):
			inFuture = c.Time > now
			return stop
		case find(e.a.keepers, c.User) == k:
			return remove
		}
		return keep
	})
	if err != nil || !inFuture {
		return e.budget > 0, err
	}
	// A wrong clock has stamped this change. It is older than those that follow, so it expires with the first of them
	// that has a possible time.
	if k.ahead.before(k.next) {
		k.ahead = k.next
	}
	k.ahead, err = e.remove(k.ahead, func(c Change) verdict {
		if c.Time > now {
			return keep
		}
		if c.Time <= cutoff {
			k.expired = c.At
		}
		return stop
	})
	return e.budget > 0 && !k.next.before(k.expired), err
}
