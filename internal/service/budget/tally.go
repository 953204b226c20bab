package budget

import "github.com/keelson-db/keelson/internal/service/meter"

// Tally counts the open streams and watchers of a connection. A nil Tally has room for everything.
type Tally struct {
	budget *Budget
	holder Holder
}

// Tally returns the tally of a holder's connection.
func (b *Budget) Tally(h Holder) *Tally { return &Tally{b, h} }

// Add counts bytes if the rule allows it, or else returns an error that wraps ErrBusy. A connection always has room
// for a few streams, so that it can keep its leases alive.
func (t *Tally) Add(bytes int64) error {
	if t == nil {
		return nil
	}
	b := t.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open.connections[t.holder.Connection] >= connectionBytes && !b.open.allows(t.holder, b.Limit().Quarter()) {
		b.record(t.holder, Calls, meter.Counts{Requests: 1, Refused: 1})
		return crowdedError(b.Limit())
	}
	b.open.add(t.holder, bytes)
	b.metrics[Calls].used.Add(float64(bytes))
	return nil
}

// Remove stops counting bytes that Add has counted.
func (t *Tally) Remove(bytes int64) {
	if t == nil {
		return
	}
	t.budget.mu.Lock()
	defer t.budget.mu.Unlock()
	t.budget.open.add(t.holder, -bytes)
	t.budget.metrics[Calls].used.Sub(float64(bytes))
}
