package replica

import "time"

// CatchingUp reports whether the log is kept because of ReportSnapshotTransfer.
func (r *Replica) CatchingUp() (yes bool) {
	r.ask(func(now time.Time) { yes = r.core.CatchingUp(now) })
	return yes
}

// SetWriteDelay makes this member, while it leads, leave a time between two batches of its clients' commands.
func (r *Replica) SetWriteDelay(d time.Duration) {
	r.report(func(time.Time) { r.core.SetWriteDelay(d) })
}
