package budget

import (
	"container/list"
	"sync"
	"sync/atomic"

	"github.com/keelson-db/keelson/internal/service/meter"
)

// Kind says what memory is used for. Metrics and "keelson top" show it as the pool.
type Kind string

// The kinds of a Share, and Calls, which is that of a Tally.
const (
	Requests  Kind = "requests"
	Reads     Kind = "reads"
	Watches   Kind = "watches"
	Snapshots Kind = "snapshots"
	Calls     Kind = "calls"
)

// Holder is whom memory is used for.
type Holder struct {
	meter.Client
	Connection string // the same for all calls on one connection
}

// Budget is the memory that clients may make one member hold. It is safe for concurrent use.
type Budget struct {
	// HeldBack remembers the clients that had to wait or were refused.
	HeldBack meter.HeldBack

	limit   atomic.Int64
	metrics map[Kind]kindMetrics

	mu         sync.Mutex
	work, open ledger                // of shares, and of tallies
	holding    map[*Share]struct{}   // the shares that hold something
	queues     map[string]*list.List // the *waiter values of each connection that has any
	waiting    int64                 // the length of all queues together
	arrivals   int64                 // numbers the waiters
}

// New returns an unused budget.
func New(l Limit) *Budget {
	b := &Budget{
		work:    newLedger(),
		open:    newLedger(),
		holding: map[*Share]struct{}{},
		queues:  map[string]*list.List{},
		metrics: newMetrics(),
	}
	b.SetLimit(l)
	return b
}

// Limit returns the memory limit.
func (b *Budget) Limit() Limit { return Limit(b.limit.Load()) }

// SetLimit changes the memory limit. It takes nothing away from work in progress.
func (b *Budget) SetLimit(l Limit) { b.limit.Store(int64(l)) }

// ledger records who holds how many bytes.
type ledger struct {
	total       int64
	connections map[string]int64
	clients     map[meter.Client]int64
}

func newLedger() ledger {
	return ledger{connections: map[string]int64{}, clients: map[meter.Client]int64{}}
}

// allows is the rule: a connection gets more while it holds less than is free.
func (l *ledger) allows(h Holder, capacity int64) bool {
	return l.connections[h.Connection] < capacity-l.total
}

// add records that a holder has taken bytes, or has returned them if the number is negative.
func (l *ledger) add(h Holder, bytes int64) {
	l.total += bytes
	l.connections[h.Connection] += bytes
	l.clients[h.Client] += bytes
	if l.connections[h.Connection] == 0 {
		delete(l.connections, h.Connection)
	}
	if l.clients[h.Client] == 0 {
		delete(l.clients, h.Client)
	}
}
