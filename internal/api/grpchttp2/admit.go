package grpchttp2

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/base/budget"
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
	// RefusalDelay is how long a refusal takes. Clients repeat a call at once, and thousands of them would leave no time for any other work.
	RefusalDelay = 250 * time.Millisecond
	// refusalGap is the time between two refusals on one connection, as long as none takes more than maxRefusalDelay.
	refusalGap      = 5 * time.Millisecond
	maxRefusalDelay = 2 * time.Second
	// maxUncounted is how many calls of a connection may wait for their refusal outside its tally. Further ones get it at once.
	maxUncounted = 1024
)

// heldBack reports whether the call has to wait for Options.Admit, and asks when the length of the request is known. Until
// the answer, the stream's window does not grow and the handler does not start. The lock is held.
func (k *call) heldBack() bool {
	undecided := k.in.firstLen > 0 && k.admission == notAsked && !k.started && !k.in.tooLong() && k.conn.server.options.Admit != nil
	if undecided && (k.in.firstLen > maxStartedBytes || k.in.ready() && !k.joinBacklog()) {
		k.admission, k.asked = asking, true
		k.borrowed = bytes.Clone(k.borrowed) // the read buffer is about to be reused
		k.conn.server.workers.run(admitTask{k, k.cost()})
	}
	return k.admission == asking || k.admission == refused
}

// admitCall starts a call if the tally of its connection has room. etcd's clients repeat a refused write only after
// DeadlineExceeded, and open a stream again only after Unavailable. The lock is held.
func (c *conn) admitCall(k *call) {
	err := c.tally.Add(budget.CallBytes)
	if err == nil {
		c.startCall(k)
		return
	}
	st := status.New(codes.Unavailable, err.Error())
	if k.method.stream == nil {
		st = status.New(codes.DeadlineExceeded, err.Error())
	}
	if c.uncounted >= maxUncounted {
		c.rejectCall(k, st, http.StatusOK)
		return
	}
	c.uncounted++
	k.uncounted = true
	k.refuse(st)
	c.startCall(k)
}

// refuse discards what a call has received and will receive, and ends it after a delay. The lock is held.
func (k *call) refuse(st *status.Status) {
	k.admission = refused
	k.in.free()
	time.AfterFunc(k.conn.refusals.delay(time.Now()), func() {
		k.conn.out.Lock()
		k.end(st, false)
		k.conn.out.flushAsync()
		k.cancel()
	})
}

// refusals spaces the refusals of a connection, so that more callers do not repeat their calls more often.
type refusals struct{ last time.Time }

// delay returns how long the next refusal takes.
func (r *refusals) delay(now time.Time) time.Duration {
	delay := min(max(r.last.Sub(now), 0)+refusalGap, maxRefusalDelay)
	r.last = now.Add(delay)
	return max(delay, RefusalDelay)
}

// admitTask waits until a call is admitted, and lets it go on.
type admitTask struct {
	call  *call
	bytes int
}

// run implements task.
func (t admitTask) run() {
	k, out := t.call, &t.call.conn.out
	err := k.conn.server.options.Admit(k, t.bytes)
	if out.Lock(); err != nil {
		k.refuse(asStatus(err))
		out.Unlock()
		return
	}
	k.admission = admitted
	begin := !k.closed && k.requestReady()
	k.started = begin
	k.sendWindowUpdate()
	out.flushNow()
	if begin {
		k.run()
	}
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
	k.conn.out.Lock()
	defer k.conn.out.Unlock()
	if !k.started {
		return int64(k.in.size), true
	}
	// The goroutine of a call may also be blocked in a write to the connection.
	return k.sentBytes, k.sending.remaining > 0 || k.headerSent && k.conn.out.writing && k.conn.out.sameWrite(&k.writeSeen)
}

// sameWrite reports whether no write has ended since the last call with this variable.
func (o *output) sameWrite(seen *uint64) bool {
	same := *seen == o.writes
	*seen = o.writes
	return same
}

// Drop implements budget.Peer. It also closes a connection whose client reads nothing at all, because the call's goroutine
// may be the one that writes.
func (k *call) Drop(reason error) {
	c := k.conn
	c.out.Lock()
	k.end(status.New(codes.Unavailable, reason.Error()), false)
	seen := c.out.writes
	c.out.flushAsync()
	k.cancel()
	time.AfterFunc(lingerTime, func() {
		c.out.Lock()
		stuck := c.out.writing && c.out.sameWrite(&seen)
		c.out.Unlock()
		if stuck {
			c.close()
		}
	})
}
