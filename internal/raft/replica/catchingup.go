package replica

import "time"

// CatchingUp reports whether the log is kept because of ReportSnapshotTransfer.
func (r *Replica) CatchingUp() (yes bool) {
	r.ask(func(now time.Time) { yes = r.core.CatchingUp(now) })
	return yes
}
