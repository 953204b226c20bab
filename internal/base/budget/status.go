package budget

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// HeldBackTime is how long a client is reported after it was last held back.
	HeldBackTime = time.Minute
	// maxHeldBack is how many clients a pool reports (count).
	maxHeldBack = 256
)

// Counts say how often work was held back.
type Counts struct {
	Delayed, Refused, Dropped int64
	Waited                    time.Duration // by all delayed work together
}

func (c *Counts) add(more Counts) {
	c.Delayed += more.Delayed
	c.Refused += more.Refused
	c.Dropped += more.Dropped
	c.Waited += more.Waited
}

// HeldBack is a user, or an address without one, that a pool holds back. Its counts start when it is first reported.
type HeldBack struct {
	User, Address string // the address is the last one of a user
	Counts
	Bytes   int64 // that it holds now
	Waiting int   // requests that wait now
	Last    time.Time
}

// PoolStatus describes a pool. Its counts start with the pool.
type PoolStatus struct {
	Name           string // "requests", "reads", "watches", "calls" or "snapshots"
	Capacity, Used int64  // bytes
	Waiting        int
	Counts
	// HeldBack has the clients that wait or were held back within HeldBackTime, those that have waited longest first.
	HeldBack []HeldBack
}

// Status describes the pools, and says whom each of them holds back.
func (b *Budget) Status() (all []PoolStatus) {
	for _, p := range b.pools() {
		all = append(all, p.status())
	}
	return all
}

func (p *Pool) status() PoolStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expireHeldBack()
	st := PoolStatus{Name: p.name, Capacity: p.capacity, Used: p.used + p.lane + p.parked, Waiting: p.waiting, Counts: p.totals}
	for key, h := range p.heldBack {
		one := *h
		if owner := p.owners[key]; owner != nil {
			one.Bytes, one.Waiting = owner.held, owner.waiting
		}
		st.HeldBack = append(st.HeldBack, one)
	}
	slices.SortFunc(st.HeldBack, func(a, b HeldBack) int {
		return cmp.Or(cmp.Compare(b.Waited, a.Waited), cmp.Compare(a.User, b.User), cmp.Compare(a.Address, b.Address))
	})
	return st
}

// count records that a client was held back. The mutex is held.
func (p *Pool) count(c Client, more Counts) {
	p.totals.add(more)
	h := p.heldBack[c.owner()]
	if h == nil {
		if p.expireHeldBack(); len(p.heldBack) >= maxHeldBack {
			return
		}
		h = &HeldBack{User: c.User}
		p.heldBack[c.owner()] = h
	}
	h.add(more)
	h.Address, h.Last = c.Address, time.Now()
}

func (p *Pool) expireHeldBack() {
	now := time.Now()
	maps.DeleteFunc(p.heldBack, func(key Client, h *HeldBack) bool {
		owner := p.owners[key]
		return now.Sub(h.Last) > HeldBackTime && (owner == nil || owner.waiting == 0)
	})
}
