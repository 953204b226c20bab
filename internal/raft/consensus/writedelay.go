package consensus

import "time"

// writeDelay slows the clients of a leader down for members that are catching up.
type writeDelay struct {
	gap    time.Duration // the least time between two batches
	urgent bool          // a decision of the leader is queued, such as the expiry of a lease; it does not wait
}

// SetWriteDelay makes this member, while it leads, leave a time between two batches of commands. No command waits longer than that
// for it, and neither membership changes nor the leader's own decisions wait at all.
func (c *Core) SetWriteDelay(d time.Duration) { c.writeDelay.gap = d }

// delaysWrites reports whether the next batch has to wait, and arranges for Advance to be called when it is due.
func (c *Core) delaysWrites() bool {
	due := c.proposedAt.Add(c.writeDelay.gap)
	if c.writeDelay.urgent || !c.now.Before(due) {
		return false
	}
	c.wakeAt(due)
	return true
}
