package grpchttp2

import (
	"time"

	"golang.org/x/net/http2"
)

// onPing answers a ping, with no limit on their number: an answer costs less than any call, and
// maxUnwrittenControl bounds those that the client does not read. gRPC's server closes the connection of a
// client that pings too often, with an error code on which some clients abort every call in flight on it. The
// lock is held.
func (c *conn) onPing(f *http2.PingFrame) {
	switch {
	case !f.IsAck():
		_ = c.framer.WritePing(true, f.Data)
		c.out.countControlFrame()
	case f.Data == drainPing:
		c.sendFinalGoAway()
	}
}

// startKeepalive starts the timer of checkKeepalive. The lock is held.
func (c *conn) startKeepalive() {
	c.keepalive = time.AfterFunc(c.server.options.Keepalive.Time, c.checkKeepalive)
}

// checkKeepalive pings a client that has been silent for Keepalive.Time, and closes the connection if it does not
// answer within Keepalive.Timeout.
func (c *conn) checkKeepalive() {
	o := c.server.options.Keepalive
	heard := c.opened.Add(time.Duration(c.lastRead.Load()))
	silent := time.Since(heard)
	c.out.Lock()
	switch {
	case c.keepalive == nil || c.out.err != nil:
	case silent < o.Time:
		c.pingSentAt = time.Time{}
		c.keepalive.Reset(o.Time - silent)
	case c.pingSentAt.IsZero() || heard.After(c.pingSentAt):
		c.pingSentAt = time.Now()
		_ = c.framer.WritePing(false, [8]byte{})
		c.keepalive.Reset(min(o.Time, o.Timeout))
	case time.Since(c.pingSentAt) < o.Timeout:
		c.keepalive.Reset(o.Timeout - time.Since(c.pingSentAt))
	default:
		c.out.Unlock()
		c.close()
		return
	}
	c.out.flushAsync()
}

// stopTimers stops the connection's timers. The lock is held.
func (c *conn) stopTimers() {
	for _, t := range []*time.Timer{c.keepalive, c.goAwayTimer} {
		if t != nil {
			t.Stop()
		}
	}
	c.keepalive = nil
}
