package watch

import "github.com/keelson-db/keelson/internal/state/mvcc"

// CreateRequest is a request for a new watcher, with the fields of etcd's WatchCreateRequest.
type CreateRequest struct {
	// ID is the requested watcher ID; with zero the stream chooses one.
	ID int64
	// Key and End are the range: an empty End selects the single key, an End of "\0" all keys from Key on. An
	// empty Key stands for the smallest key.
	Key, End []byte
	// Start is the first revision to deliver; zero starts after the current revision.
	Start mvcc.Rev
	// NoPut and NoDelete filter out put and delete events.
	NoPut, NoDelete bool
	// PrevKV requests the previous key-value pair with each event.
	PrevKV bool
	// ProgressNotify requests periodic progress notices while there are no events.
	ProgressNotify bool
	// Fragment allows the events of one revision to be split over several messages.
	Fragment bool
}

// state tells which goroutine delivers a watcher's events.
type state uint8

const (
	stateAttached  state = iota // the Hub delivers events: the watcher is in the range index
	stateBehind                 // the stream's sender reads history for the watcher
	stateCompacted              // none: the next revision was compacted; the watcher keeps its ID until the client cancels it
	stateCanceled               // none: the watcher was cancelled; its queued events are dropped
)

// watcher is one cursor over history. The Hub's mutex guards it, except for the fields that the sender uses alone while
// the watcher is behind: matches, and group and slot, which Hub.ranges uses while the watcher is attached.
type watcher struct {
	stream  *Stream
	id      int64
	from    string
	to      rangeEnd
	point   bool
	request CreateRequest

	state    state
	next     mvcc.Rev // all wanted events before this revision have been queued
	openItem *item    // the queued item that may take more events, or nil
	active   bool     // the watcher had events since the last progress tick
	recent   recentEvents

	group   *watcherGroup
	slot    int
	matches []*mvcc.Event
}

// newWatcher normalizes the range; ok is false if the range is empty.
func newWatcher(s *Stream, c CreateRequest) (w *watcher, ok bool) {
	w = &watcher{stream: s, from: string(c.Key), request: c}
	w.request.Key, w.request.End = nil, nil
	if len(c.Key) == 0 {
		w.from = "\x00"
	}
	switch end := string(c.End); end {
	case "":
		w.point = true
	case "\x00":
		w.to.unbounded = true
	default:
		w.to.key = end
		return w, w.from < end
	}
	return w, true
}

// watcherBytes is the memory of a watcher and its place in the range index, without its keys.
const watcherBytes = 512

// bytes estimates the memory of an idle watcher.
func (w *watcher) bytes() int64 { return watcherBytes + int64(len(w.from)+len(w.to.key)) }

// wants reports whether the watcher still needs the event and its filters let it pass.
func (w *watcher) wants(e *mvcc.Event) bool {
	if e.Pos.Rev < w.next {
		return false
	}
	if e.Delete {
		return !w.request.NoDelete
	}
	return !w.request.NoPut
}

// aheadOf reports whether the watcher begins, or has read history, after revision pos. A progress response for pos would
// then go back, and a client that continues there would get events twice or events that it has not requested.
func (w *watcher) aheadOf(pos mvcc.Rev) bool { return w.next > pos+1 }

// weight estimates the size of the event in a queue and in the response (bytes).
func (w *watcher) weight(e *mvcc.Event) int64 {
	n := int64(len(e.KV)) + eventOverhead
	if w.request.PrevKV {
		n += int64(len(e.KV))
	}
	return n
}

// eventOverhead is the estimated size of an event besides its key-value pair (bytes).
const eventOverhead = 16
