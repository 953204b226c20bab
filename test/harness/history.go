package harness

import (
	"fmt"
	"sync"
	"time"
)

// CallKind is the kind of a call.
type CallKind string

const (
	// Get is a linearizable read of one key.
	Get CallKind = "get"
	// SerializableGet is a serializable read of one key, which may be stale.
	SerializableGet CallKind = "get anywhere"
	// Put writes one key.
	Put CallKind = "put"
	// CompareAndSwap writes one key if it has the expected value, and reads it otherwise.
	CompareAndSwap CallKind = "swap"
	// Delete removes one key.
	Delete CallKind = "delete"
)

// Call is a request of a client. Each written value is unique.
type Call struct {
	Kind   CallKind
	Key    string
	Value  string // the value to write
	Expect string // the value that a swap expects; empty means that the key does not exist
}

// Response is the result of a call.
type Response struct {
	// Unknown means that the call may or may not take effect, now or later.
	Unknown bool
	// Unsent means that the call had no effect, because there was no connection.
	Unsent bool
	// Err is the error of a call whose result is unknown.
	Err error
	// Revision is the revision of the change, or of the store if the call changed nothing.
	Revision int64
	// Succeeded means that a swap has written or a delete has removed something.
	Succeeded bool
	// Found, Value, Mod and Version describe the key as read by a get, or by a swap that did not write.
	Found        bool
	Value        string
	Mod, Version int64
}

// Op is one call of one client with its result.
type Op struct {
	Client     int
	Call       Call
	Response   Response
	Begin, End time.Duration // since the beginning of the history; an unknown result ends at unknownEnd
}

// unknownEnd is the end time of a call whose response was lost: it may take effect at any time.
const unknownEnd = time.Duration(1 << 62)

// changed reports whether the call is known to have changed the store.
func (o Op) changed() bool {
	switch {
	case o.Response.Unknown:
		return false
	case o.Call.Kind == Put:
		return true
	default:
		return o.Response.Succeeded
	}
}

// isRead reports whether the result shows the value of the key at its revision.
func (o Op) isRead() bool {
	if o.Response.Unknown {
		return false
	}
	return o.Call.Kind == Get || o.Call.Kind == SerializableGet || o.Call.Kind == CompareAndSwap && !o.Response.Succeeded
}

// String formats the call in one line.
func (o Op) String() string {
	return fmt.Sprintf("client %d %v–%v: %+v -> %+v", o.Client, o.Begin, o.End, o.Call, o.Response)
}

// History records the calls of a test's clients and their results. It is safe for concurrent use.
type History struct {
	mu    sync.Mutex
	began time.Time
	ops   []Op
	known int           // number of answered calls
	more  chan struct{} // closed and replaced when known increases
}

// NewHistory begins a history.
func NewHistory() *History { return &History{began: time.Now(), more: make(chan struct{})} }

// now returns the time since the beginning of the history, from the monotonic clock.
func (h *History) now() time.Duration { return time.Since(h.began) }

// add records a call. It ignores reads without a response and calls that were not sent, because they prove
// nothing.
func (h *History) add(op Op) {
	if op.Response.Unsent || op.Response.Unknown && (op.Call.Kind == Get || op.Call.Kind == SerializableGet) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, op)
	if !op.Response.Unknown && op.Call.Kind != SerializableGet {
		h.known++
		close(h.more)
		h.more = make(chan struct{})
	}
}

// Answered returns the number of calls that were answered by a quorum, and a channel that is closed when
// there is another.
func (h *History) Answered() (int, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.known, h.more
}

// Ops returns a copy of the recorded calls.
func (h *History) Ops() []Op {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]Op(nil), h.ops...)
}
