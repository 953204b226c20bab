package replica

import "time"

// SetWriteDelay makes this member, while it leads, leave a time between two batches of its clients' commands.
func (r *Replica) SetWriteDelay(d time.Duration) {
	r.report(func(time.Time) { r.core.SetWriteDelay(d) })
}
