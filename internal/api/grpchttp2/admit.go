package grpchttp2

import (
	"bytes"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/service/budget"
)

// admission says whether Options.Admit lets a call receive its request.
type admission uint8

const (
	notAsked admission = iota
	asking
	admitted
	refused // it only waits for its status
)

const (
	// RefusalDelay is how long a refusal takes. Clients repeat a call at once, so with a shorter delay the refusals
	// of a flood would take the time that the admitted calls need.
	RefusalDelay = time.Second
	// maxUnaskedBytes is how much of small requests may be in progress without Options.Admit. They are served in the
	// order of their arrival, so more would spare more of them the asking, and let a flood delay all others.
	maxUnaskedBytes = 1 << 20
	// minCostBytes is the least that a request counts for, because serving it takes time too.
	minCostBytes = 512
	// headroom is how many more of its size must fit for a request to go unasked. A flood thus leaves room for
	// requests that are smaller than its own, such as the renewal of a lock.
	headroom = 16
)

// holdBack makes a call ask Options.Admit if it has to, and reports whether the call is waiting for the answer. Until
// then, the stream's window does not grow and the handler does not start. The lock is held.
func (k *call) holdBack() bool {
	server := k.conn.server
	if k.in.firstLen == 0 || k.admission != notAsked || k.started || k.in.tooLong() || server.options.Admit == nil {
		return k.admission == asking || k.admission == refused
	}
	cost := max(k.in.firstLen, minCostBytes)
	if cost <= budget.SmallBytes {
		if k.method.start == nil || !k.in.ready() {
			return false
		}
		if server.unasked.Load()+headroom*int64(cost) <= maxUnaskedBytes {
			k.unasked = int64(cost)
			server.unasked.Add(k.unasked)
			return false
		}
	}
	k.admission, k.asked = asking, true
	k.borrowed = bytes.Clone(k.borrowed) // the read buffer is about to be reused
	server.workers.run(admitTask{k, cost})
	return true
}

// admitTask waits until a call is admitted, and lets it go on.
type admitTask struct {
	call  *call
	bytes int
}

// run implements task. A refused call discards its request at once, and needs no goroutine until it is answered.
func (t admitTask) run() {
	k, out := t.call, &t.call.conn.out
	share, err := k.conn.server.options.Admit(k, t.bytes)
	out.Lock()
	if err != nil {
		k.admission = refused
		k.in.free()
		k.borrowed = nil
		out.Unlock()
		time.AfterFunc(RefusalDelay, func() { k.abort(asStatus(err)) })
		return
	}
	k.admission, k.share = admitted, share
	begin := !k.closed && k.requestReady()
	k.started = begin
	k.sendWindowUpdate()
	out.flushNow()
	if begin {
		k.run()
	}
}

// abort ends a call from outside its handler. It does not block.
func (k *call) abort(st *status.Status) {
	k.conn.out.Lock()
	k.end(st, false)
	k.conn.out.flushAsync()
	k.cancel()
}

// Share returns to a handler the share that Options.Admit has given its call, or nil.
func Share(ctx context.Context) *budget.Share {
	if k, ok := ctx.Value(callKey{}).(*call); ok {
		return k.share
	}
	return nil
}

// Peer returns the client's end of a call, or nil for a call of another server.
func Peer(ctx context.Context) budget.Peer {
	if k, ok := ctx.Value(callKey{}).(*call); ok {
		return k
	}
	return nil
}

// Progress implements budget.Peer.
func (k *call) Progress() (moved int64, awaited bool) {
	out := &k.conn.out
	out.Lock()
	defer out.Unlock()
	if !k.started {
		return int64(k.in.size), true
	}
	// The goroutine of a call may also be blocked in a write to the connection.
	blocked := k.headerSent && out.writing && out.writes == k.writeSeen
	k.writeSeen = out.writes
	return k.sentBytes, k.sending.remaining > 0 || blocked
}

// Drop implements budget.Peer. It also closes a connection whose client reads nothing at all, because the call's
// goroutine may be the one that writes.
func (k *call) Drop(reason error) {
	out := &k.conn.out
	out.Lock()
	seen := out.writes
	out.Unlock()
	k.abort(status.New(codes.Unavailable, reason.Error()))
	time.AfterFunc(lingerTime, func() {
		out.Lock()
		stuck := out.writing && out.writes == seen
		out.Unlock()
		if stuck {
			k.conn.close()
		}
	})
}
