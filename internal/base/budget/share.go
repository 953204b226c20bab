package budget

import (
	"container/list"
	"time"
)

// shareState says what a share counts for.
type shareState uint8

const (
	released shareState = iota
	queued
	inPool
	inLane
	inReserve
)

// Share is memory that one piece of work may use. It is safe for concurrent use.
type Share struct {
	pool    *Pool
	account *account
	patient bool          // it comes from Await
	granted chan struct{} // closed when the share leaves the queue; nil if it never waited

	// The pool's mutex guards these.
	bytes int64
	state shareState
	place *list.Element // in the queue of its connection
	paid  bool          // it comes from Acquire, so it need not queue again to grow
	peer  Peer
	least int64 // see Shrinkable; 0 if the share cannot shrink

	// Only checkPeers uses these.
	awaited int // checks at which the server waited for the client
	moved   int64
	pace    int64     // by how much moved has grown since the check before
	since   time.Time // when moved was first seen; zero while the server does not wait for the client
}

// Peer is the client's end of a call.
type Peer interface {
	// Progress returns a number that changes whenever the client reads or sends, and whether the server waits for that.
	Progress() (moved int64, awaited bool)
	// Drop ends the call, so that its share is released. It does not block.
	Drop(reason error)
}

// Watch makes the pool drop the peer if it stalls while others wait. A share keeps its first peer.
func (s *Share) Watch(peer Peer) {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if s.peer == nil && s.state != released {
		s.peer, s.pool.watched[s] = peer, struct{}{}
	}
}

// Shrinkable says that the work holds only this many bytes. The remainder of the share limits how much such work runs at once,
// and is taken away if the peer is slow while others wait.
func (s *Share) Shrinkable(held int64) {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.least = held
}

// TryGrow makes the share at least this large if that takes no waiting, and reports whether it is.
func (s *Share) TryGrow(bytes int64) bool {
	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.state == released || bytes <= s.bytes {
		return s.state != released
	}
	before := s.bytes
	p.charge(s, -before)
	s.bytes = bytes
	if p.admit(s, p.waiting == 0 || s.paid && s.state == inPool) {
		return true
	}
	s.bytes = before
	p.charge(s, before)
	return false
}

// Resize sets the share to what its work turned out to hold, even if the pool has no room for that.
func (s *Share) Resize(bytes int64) {
	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.state != released {
		p.charge(s, bytes-s.bytes)
		s.bytes = bytes
		p.dispatch()
	}
}

// Release returns the share to its pool. It does nothing for a nil share or a second time.
func (s *Share) Release() {
	if s == nil {
		return
	}
	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	switch s.state {
	case released:
		return
	case queued:
		p.unqueue(s)
	default:
		p.charge(s, -s.bytes)
	}
	p.forget(s)
	p.dispatch()
}
