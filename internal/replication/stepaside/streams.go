package stepaside

import (
	"context"
	"slices"
	"sync"
)

// stream is an open stream of a client.
type stream struct {
	client Client
	cancel context.CancelCauseFunc
}

// streams is the set of open streams. The zero value is empty.
type streams struct {
	mu   sync.Mutex
	open map[*stream]struct{}
}

// add returns a context for a new stream, and the function that removes the stream from the set.
func (s *streams) add(parent context.Context, client Client) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	added := &stream{client: client, cancel: cancel}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[*stream]struct{}{}
	}
	s.open[added] = struct{}{}

	return ctx, func() {
		cancel(nil)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.open, added)
	}
}

// end cancels the streams of some kinds of clients.
func (s *streams) end(cause error, clients ...Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for open := range s.open {
		if slices.Contains(clients, open.client) {
			open.cancel(cause)
		}
	}
}
