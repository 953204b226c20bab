package budget

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// A pool's lane holds 1/laneDivisor of its capacity in addition.
	laneDivisor = 8
	// A connection may use the lane while it holds at most 1/modestDivisor of the capacity.
	modestDivisor = 32
)

// Client is whom work is done for.
type Client struct {
	User       string // or the name in the client certificate; empty if there is none
	Address    string // without the port
	Connection string // distinguishes the connections of one user or address
}

// owner returns the client without what does not matter for the first level of fairness.
func (c Client) owner() Client {
	if c.User != "" {
		return Client{User: c.User}
	}
	return Client{Address: c.Address}
}

// Pool is the memory for one kind of work, and the queue for it. It is safe for concurrent use.
type Pool struct {
	name       string
	plan       Plan
	capacity   int64
	reserve    int64 // bytes beyond the capacity, for the shares of slow clients
	maxWaiting int

	mu          sync.Mutex
	used, lane  int64 // bytes of the shares outside and inside the lane
	parked      int64 // bytes of the shares in the reserve
	clock       int64 // virtual time among the owners, in bytes
	owners      map[Client]*account
	connections map[Client]*account
	backlogged  []*account // connections with waiting shares
	waiting     int
	limited     int                 // those of the waiting shares that count against maxWaiting
	watched     map[*Share]struct{} // granted shares with a Peer
	totals      Counts
	heldBack    map[Client]*HeldBack // by owner
}

// account is what a connection or an owner holds and waits for. It exists while it has shares.
type account struct {
	key     Client
	owner   *account // nil for an owner
	shares  int      // granted or waiting
	waiting int      // of an owner
	limited int      // of a connection: see Pool.limited
	held    int64
	served  int64 // the virtual time at which its next share starts

	queue list.List // of a connection: its waiting shares

	clock       int64 // of an owner: virtual time among its connections
	connections int64 // of an owner
}

// newPool returns a pool of this many bytes. Those above maxCapacity are its reserve.
func newPool(name string, bytes, maxCapacity int64, plan Plan) *Pool {
	capacity := min(bytes, maxCapacity)
	return &Pool{
		name: name, plan: plan, capacity: capacity, reserve: bytes - capacity, maxWaiting: int(min(plan.Limit/16/waiterBytes, 1<<20)),
		owners: map[Client]*account{}, connections: map[Client]*account{}, watched: map[*Share]struct{}{}, heldBack: map[Client]*HeldBack{},
	}
}

// Capacity returns the size in bytes from which a share has the pool to itself.
func (p *Pool) Capacity() int64 { return p.capacity }

// Largest returns the size in bytes above which Acquire refuses.
func (p *Pool) Largest() int64 { return p.plan.largestShare() }

// TryAcquire returns a share if that takes no waiting, or else nil.
func (p *Pool) TryAcquire(c Client, bytes int64) *Share {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.newShare(c, bytes)
	if !p.admit(s, p.waiting == 0) {
		p.forget(s)
		return nil
	}
	return s
}

// Acquire waits for a share. Its error wraps ErrBusy or ErrTooLarge, or is that of the context.
func (p *Pool) Acquire(ctx context.Context, c Client, bytes int64) (*Share, error) {
	return p.acquire(ctx, c, bytes, false)
}

// Await is Acquire for work whose memory is counted elsewhere while it waits, so it needs no room in the queue.
func (p *Pool) Await(ctx context.Context, c Client, bytes int64) (*Share, error) {
	return p.acquire(ctx, c, bytes, true)
}

func (p *Pool) acquire(ctx context.Context, c Client, bytes int64, patient bool) (*Share, error) {
	s, err := p.enqueue(c, bytes, patient)
	if err != nil || s.granted == nil {
		return s, err
	}
	start := time.Now()
	select {
	case <-s.granted:
	case <-ctx.Done():
		s.Release()
		s, err = nil, ctx.Err()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count(c, Counts{Waited: time.Since(start)})
	return s, err
}

// enqueue returns a share that is granted, or that waits and has a channel.
func (p *Pool) enqueue(c Client, bytes int64, patient bool) (*Share, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if bytes > p.Largest() {
		p.count(c, Counts{Refused: 1})
		return nil, p.tooLargeError(bytes)
	}
	s := p.newShare(c, bytes)
	s.paid, s.patient = true, patient
	a := s.account
	switch {
	case p.admit(s, p.waiting == 0):
		return s, nil
	case !patient && p.full(a):
		p.forget(s)
		p.count(c, Counts{Refused: 1})
		return nil, p.busyError()
	}
	if a.queue.Len() == 0 {
		p.backlogged = append(p.backlogged, a)
		a.served = max(a.served, a.owner.clock)
	}
	if a.owner.waiting == 0 {
		a.owner.served = max(a.owner.served, p.clock)
	}
	s.granted, s.state = make(chan struct{}), queued
	s.place = a.queue.PushBack(s)
	p.addWaiting(s, 1)
	p.count(c, Counts{Delayed: 1})
	p.dispatch()
	return s, nil
}

// full reports whether a connection may queue no more. When the queue is long, that holds for those with more than their
// part of it, and at twice the length for all but an owner's first share.
func (p *Pool) full(a *account) bool {
	if p.limited < p.maxWaiting || a.owner.waiting == 0 {
		return false
	}
	return p.limited >= 2*p.maxWaiting || a.limited > p.maxWaiting/len(p.owners)/int(a.owner.connections)/2
}

func (p *Pool) addWaiting(s *Share, n int) {
	s.account.owner.waiting += n
	p.waiting += n
	if !s.patient {
		s.account.limited += n
		p.limited += n
	}
}

// admit grants a share if the lane has room for it, or if it is its turn and the pool has room.
func (p *Pool) admit(s *Share, itsTurn bool) bool {
	switch {
	case s.bytes > p.Largest():
		return false
	case itsTurn && (p.used == 0 || p.used+s.bytes <= p.capacity):
		s.state = inPool
	case s.account.held+s.bytes <= p.capacity/modestDivisor && p.lane+s.bytes <= p.capacity/laneDivisor:
		s.state = inLane
	default:
		return false
	}
	p.charge(s, s.bytes)
	return true
}

// charge adds bytes, which may be negative, to what a granted share counts for.
func (p *Pool) charge(s *Share, bytes int64) {
	switch s.state {
	case inLane:
		p.lane += bytes
	case inReserve:
		p.parked += bytes
	default:
		p.used += bytes
	}
	s.account.held += bytes
	s.account.owner.held += bytes
}

// dispatch grants waiting shares in fair order, until one does not fit.
func (p *Pool) dispatch() {
	for p.waiting > 0 {
		a := slices.MinFunc(p.backlogged, func(a, b *account) int {
			if a.owner != b.owner {
				return cmp.Compare(a.owner.served, b.owner.served)
			}
			return cmp.Compare(a.served, b.served)
		})
		s := a.queue.Front().Value.(*Share)
		if !p.admit(s, true) {
			return
		}
		p.unqueue(s)
		a.served += s.bytes
		a.owner.served += s.bytes
		a.owner.clock += s.bytes / a.owner.connections
		p.clock += s.bytes / int64(len(p.owners))
		close(s.granted)
	}
}

func (p *Pool) unqueue(s *Share) {
	a := s.account
	if a.queue.Remove(s.place); a.queue.Len() == 0 {
		i := slices.Index(p.backlogged, a)
		p.backlogged = slices.Delete(p.backlogged, i, i+1)
	}
	p.addWaiting(s, -1)
}

// newShare returns a share that is neither granted nor queued, and opens its accounts.
func (p *Pool) newShare(c Client, bytes int64) *Share {
	a := p.connections[c]
	if a == nil {
		owner := p.owners[c.owner()]
		if owner == nil {
			owner = &account{key: c.owner()}
			p.owners[owner.key] = owner
		}
		owner.connections++
		a = &account{key: c, owner: owner}
		p.connections[c] = a
	}
	a.shares++
	return &Share{pool: p, account: a, bytes: bytes}
}

// forget closes the accounts of a share if it was their last one.
func (p *Pool) forget(s *Share) {
	s.state = released
	delete(p.watched, s)
	a := s.account
	if a.shares--; a.shares > 0 {
		return
	}
	delete(p.connections, a.key)
	if a.owner.connections--; a.owner.connections == 0 {
		delete(p.owners, a.owner.key)
	}
}
