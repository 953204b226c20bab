package budget

import (
	"context"
)

// SmallBytes is the size up to which a request or response needs no share. Below it, counting would cost more time
// than it saves memory.
const SmallBytes = 16 << 10

// Share is the memory of one call. It is safe for concurrent use.
type Share struct {
	budget *Budget
	holder Holder
	peer   Peer

	// The budget's mutex guards these.
	kind  Kind
	bytes int64
	ended bool

	progress progress // used only by Budget.Run
}

// NewShare returns a share that holds nothing yet, and that is released for good when ctx is done.
func (b *Budget) NewShare(ctx context.Context, h Holder, peer Peer) *Share {
	s := &Share{budget: b, holder: h, peer: peer, kind: Requests}
	context.AfterFunc(ctx, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		s.ended = true
		s.hold(s.kind, 0)
		b.dispatch()
	})
	return s
}

// TryAcquire makes the share hold this many bytes in place of what it holds, if that takes no waiting.
func (s *Share) TryAcquire(kind Kind, bytes int64) bool {
	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	oldKind, oldBytes := s.kind, s.bytes
	s.hold(kind, 0)
	if bytes > b.Limit().Quarter() || !b.work.allows(s.holder, b.Limit().work()) {
		s.hold(oldKind, oldBytes)
		return false
	}
	s.hold(kind, bytes)
	b.dispatch()
	return true
}

// Acquire gives up what the share holds, and waits until it may hold this many bytes. Its error wraps ErrBusy or
// ErrTooLarge, or is that of the context.
func (s *Share) Acquire(ctx context.Context, kind Kind, bytes int64) error {
	return s.budget.wait(ctx, &waiter{share: s, kind: kind, bytes: bytes, refusable: true})
}

// Await is Acquire for a stream. It never returns ErrBusy, because clients do not repeat every kind of stream.
func (s *Share) Await(ctx context.Context, kind Kind, bytes int64) error {
	return s.budget.wait(ctx, &waiter{share: s, kind: kind, bytes: bytes})
}

// Resize sets the share to what its work turned out to hold, whatever the rule says.
func (s *Share) Resize(bytes int64) {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	s.hold(s.kind, bytes)
	s.budget.dispatch()
}

// Release returns what the share holds. The share can be used again. Release does nothing for a nil share.
func (s *Share) Release() {
	if s != nil {
		s.Resize(0)
	}
}

// hold enters what the share holds into the ledger. No share counts for more than half of the budget, so one slow
// client with a huge response cannot hold up the others, and at most two such responses exist. The mutex is held.
func (s *Share) hold(kind Kind, bytes int64) {
	b := s.budget
	bytes = min(bytes, b.Limit().work()/2)
	if s.ended {
		bytes = 0
	}
	b.work.add(s.holder, bytes-s.bytes)
	b.metrics[s.kind].used.Sub(float64(s.bytes))
	b.metrics[kind].used.Add(float64(bytes))
	s.kind, s.bytes = kind, bytes
	if bytes > 0 {
		b.holding[s] = struct{}{}
	} else {
		delete(b.holding, s)
	}
}
