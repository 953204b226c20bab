package watch

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"
)

// Next waits until there are responses to send and returns them, oldest first, up to a limit. They are valid
// until the next call. Only one goroutine, the stream's sender, may call it. Next also reads history for the
// watchers that are behind, so they catch up at the client's pace. After Interrupt it returns once with no
// responses.
func (s *Stream) Next(ctx context.Context) ([]*Response, error) {
	for {
		select {
		case <-s.tickC():
			s.Tick()
		default:
		}
		responses, more, err := s.step(nextMaxResponses)
		switch {
		case errors.Is(err, errInterrupted):
			return nil, nil
		case len(responses) > 0 || err != nil:
			return responses, err
		case more:
			continue
		}
		select {
		case <-s.wakeup:
		case <-s.tickC():
			s.Tick()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// Poll returns the responses that Next would return without waiting, or none. A simulation calls Poll and Tick instead
// of Next.
func (s *Stream) Poll() ([]*Response, error) { return s.poll(nextMaxResponses) }

func (s *Stream) poll(limit int) ([]*Response, error) {
	for {
		responses, more, err := s.step(limit)
		if errors.Is(err, errInterrupted) {
			continue
		}
		if len(responses) > 0 || err != nil || !more {
			return responses, err
		}
	}
}

// step takes responses from the queue. If there are none, it reads history once for the watchers that are behind, and
// more reports that it did.
func (s *Stream) step(limit int) (responses []*Response, more bool, err error) {
	responses, behind, err := s.dequeue(limit)
	switch {
	case behind:
		err = s.catchUp()
	case len(responses) == 0:
		s.Memory.Release()
	}
	return responses, behind, err
}

// dequeue takes the oldest responses from the queue. If there are none, behind reports whether watchers are behind and
// need catchUp. It is also set after every responsesPerCatchUp responses, so that those watchers make progress on a
// busy stream. If there is nothing to do, dequeue records that the sender waits for a token in wakeup.
func (s *Stream) dequeue(limit int) (responses []*Response, behind bool, err error) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	s.recycleResponses()
	if err := s.err(); err != nil {
		return nil, false, err
	}
	if s.interrupted {
		s.interrupted = false
		return nil, false, errInterrupted
	}
	s.needsTicks = s.wantsProgress
	if s.nBehind > 0 && s.sentSinceCatchUp >= responsesPerCatchUp && s.queue.events < h.opts.StreamEvents/2 && s.queue.bytes < h.opts.StreamBytes/2 {
		return nil, true, nil
	}
	for size := int64(0); len(s.responses) < limit && size < nextMaxBytes && s.queue.len() > 0; {
		if it := s.pop(); it != nil {
			s.responseItems, s.responses = append(s.responseItems, it), append(s.responses, &it.resp)
			size += it.bytes
		}
	}
	switch {
	case len(s.responses) > 0:
		s.sentSinceCatchUp += len(s.responses)
	case s.nBehind > 0:
		return nil, true, nil
	default:
		s.senderWaits = true
	}
	return s.responses, false, nil
}

// pop takes the oldest response, or returns nil if its watcher has been cancelled since.
func (s *Stream) pop() *item {
	it := s.queue.pop()
	if s.queue.replies+s.progressRequests < maxPendingReplies {
		s.signalCapacity()
	}
	s.hub.stats.Pending -= len(it.resp.Events)
	s.hub.queued -= it.bytes
	if it.w != nil && it.w.openItem == it {
		it.w.openItem = nil
	}
	if it.w != nil && it.w.state == stateCanceled && it.kind != kindCompacted {
		s.queue.recycle(it)
		return nil
	}
	s.hub.stats.Sent += uint64(len(it.resp.Events))
	return it
}

// recycleResponses recycles the items that the previous call of Next returned.
func (s *Stream) recycleResponses() {
	for _, it := range s.responseItems {
		s.queue.recycle(it)
	}
	clear(s.responseItems)
	clear(s.responses)
	s.responseItems, s.responses = s.responseItems[:0], s.responses[:0]
}

// tickC returns the channel of the progress ticker, or nil if no watcher has asked for progress notices.
func (s *Stream) tickC() <-chan time.Time {
	if !s.needsTicks {
		return nil
	}
	if s.ticker == nil {
		s.ticker = time.NewTicker(s.interval)
	}
	return s.ticker.C
}

// ids returns the IDs of the stream's watchers in ascending order. The order in which watchers are attached and detached
// decides the order of their responses, which must be the same when a simulation is repeated.
func (s *Stream) ids() []int64 { return slices.Sorted(maps.Keys(s.watchers)) }
