package web

import (
	"context"
	"net"
	"sync"
)

// ConnLimit limits the number of connections of several Splitters together, so that clients cannot use up the
// process's file descriptors: if the storage engine cannot open a file for writing, the server stops.
type ConnLimit struct{ taken chan struct{} }

// NewConnLimit returns a ConnLimit for n connections.
func NewConnLimit(n int) *ConnLimit { return &ConnLimit{make(chan struct{}, n)} }

// tryAcquire takes a slot if one is free. Without a limit it returns a nil slot.
func (l *ConnLimit) tryAcquire() (*slot, bool) {
	if l == nil {
		return nil, true
	}
	select {
	case l.taken <- struct{}{}:
		return &slot{limit: l}, true
	default:
		return nil, false
	}
}

// acquire takes a slot when one is free. It reports false if ctx ends first.
func (l *ConnLimit) acquire(ctx context.Context) (*slot, bool) {
	select {
	case l.taken <- struct{}{}:
		return &slot{limit: l}, true
	case <-ctx.Done():
		return nil, false
	}
}

// slot is held by one connection until it is closed. It is nil if connections are not limited.
type slot struct {
	limit *ConnLimit
	once  sync.Once
}

// release frees the slot. Further calls do nothing.
func (s *slot) release() {
	if s != nil {
		s.once.Do(func() { <-s.limit.taken })
	}
}

// acquireSlot takes a slot for an accepted connection. If all are taken, it first closes connections that
// have sent nothing, then those in their TLS handshake. If there are none of these, it waits until another
// connection ends.
func (s *Splitter) acquireSlot(ctx context.Context, conn net.Conn) (*slot, bool) {
	for {
		if got, ok := s.connLimit.tryAcquire(); ok {
			return got, true
		}
		evicted := s.undecided.evictOldest()
		if evicted == nil {
			evicted = s.handshakes.evictOldest()
		}
		if evicted == nil {
			break
		}
		s.evict(evicted)
	}
	if missed, ok := s.connLimitLog.allow(); ok {
		s.log.Warn("the limit of client connections is reached: new ones wait until others are closed",
			"remote", conn.RemoteAddr().String(), "limit", cap(s.connLimit.taken), "not-logged-before", missed,
			"hint", "raise the limit of open files (ulimit -n) or --memory-limit, or find the client that opens so many connections")
	}
	return s.connLimit.acquire(ctx)
}
