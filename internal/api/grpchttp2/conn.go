package grpchttp2

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/peer"

	"github.com/keelson-db/keelson/internal/base/caller"
)

const (
	// maxFrameBytes is the size in bytes of the largest frame that is read or sent. It is HTTP/2's initial
	// SETTINGS_MAX_FRAME_SIZE.
	maxFrameBytes = 16 << 10
	// frameHeaderBytes is the length of the header of each frame.
	frameHeaderBytes = 9
	// defaultWindow is HTTP/2's initial flow-control window in bytes.
	defaultWindow = 65535
	// maxWindow is the largest flow-control window in bytes that HTTP/2 allows.
	maxWindow = 1<<31 - 1
	// streamWindow is how many bytes a client may send on a stream before the handler receives them. The
	// window grows for a longer message, so that the whole message fits.
	streamWindow = defaultWindow
	// connWindow is how many bytes a client may send on all streams together before they are read. They are
	// returned to the window as soon as they are read, so that one slow call does not delay the others.
	connWindow = 1 << 20
	// readBufferBytes is the size of a connection's read buffer.
	readBufferBytes = 16 << 10
	// lingerTime is how long the server waits for the client to close a connection that the server has
	// finished with.
	lingerTime = time.Second
	// maxRecentResets is how many streams are remembered that the server ended before the client did. Frames
	// that were in flight on them are ignored instead of treated as errors.
	maxRecentResets = 128
)

// conn is a client connection.
type conn struct {
	server        *Server
	raw           net.Conn        // the accepted connection
	net           net.Conn        // the connection after the TLS handshake
	values        context.Context // holds the peer, for all calls; set by handshake
	in            *bufio.Reader
	framer        *http2.Framer // reads from in and appends to out
	lastRead      atomic.Int64  // time of the last read, in nanoseconds since opened
	opened        time.Time     // with a monotonic reading, so that a step of the clock is no silence
	requestReader requestReader
	lastCall      *call // the newest call; used only by the reading goroutine
	resumed       bool  // the current batch of resumer has a task for this connection; used only by its goroutine

	out output // its lock guards the fields below

	calls         map[uint32]*call // calls whose streams are open
	activeStreams int              // calls that count against MaxConcurrentStreams
	abandoned     int              // calls whose stream has ended while their handler still runs
	lastID        uint32           // the highest stream ID that the client has opened
	recentResets  [maxRecentResets]uint32
	nextReset     int

	initialWindow int64 // the client's flow-control window for new streams
	maxHeaderList uint32
	shrinkTable   bool // the next header must announce a dynamic table of size 0
	recvWindow    int  // how many bytes the client may still send

	settingsReceived bool        // the client's SETTINGS have arrived
	draining         bool        // a graceful stop has begun
	goAwayTimer      *time.Timer // calls endDrain
	goAwayLastID     uint32      // streams with higher IDs are not served; 0 before the second GOAWAY
	closing          bool        // the last call has ended after a graceful stop
	keepalive        *time.Timer
	pingSentAt       time.Time // when the last keepalive ping was sent; zero if the client has answered
}

func newConn(s *Server, raw net.Conn) *conn {
	c := &conn{
		server: s, raw: raw, net: raw, calls: map[uint32]*call{}, opened: time.Now(),
		initialWindow: defaultWindow, recvWindow: connWindow, maxHeaderList: 1<<32 - 1,
	}
	c.out.pool, c.out.window = &s.buffers, defaultWindow
	c.out.written.L = &c.out.Mutex
	return c
}

// serve handles the connection until one side closes it.
func (c *conn) serve() {
	err := c.handshake()
	if err == nil {
		err = c.read()
	}
	c.teardown(err)
}

// handshake does the TLS handshake and exchanges the HTTP/2 prefaces and settings.
func (c *conn) handshake() error {
	_ = c.raw.SetDeadline(time.Now().Add(c.server.options.HandshakeTimeout)) // on a broken connection the first read fails
	var client peer.Peer
	if creds := c.server.options.Credentials; creds != nil {
		var err error
		if c.net, client.AuthInfo, err = creds.ServerHandshake(c.raw); err != nil {
			c.net = c.raw
			return err
		}
	}
	client.Addr, client.LocalAddr = caller.Addr(c.net.RemoteAddr()), c.net.LocalAddr()
	c.values = peer.NewContext(context.Background(), &client)
	c.in = bufio.NewReaderSize(connReader{c}, readBufferBytes)
	c.out.conn, c.out.direct = c.net, newDirectWriter(c.net)
	c.framer = http2.NewFramer(&c.out, c.in)
	c.framer.SetMaxReadFrameSize(maxFrameBytes)
	c.requestReader.init()
	c.out.Lock()
	c.appendSettings()
	c.out.flush()
	preface := make([]byte, len(http2.ClientPreface))
	if _, err := io.ReadFull(c.in, preface); err != nil {
		return err
	}
	if string(preface) != http2.ClientPreface {
		return protocolError("not an HTTP/2 connection")
	}
	head, err := c.framer.ReadFrameHeader()
	if err != nil {
		return readError(err)
	}
	if head.Type != http2.FrameSettings || head.Flags.Has(http2.FlagSettingsAck) {
		return protocolError("the first frame is not SETTINGS")
	}
	if err := c.readFrame(head); err != nil {
		return err
	}
	c.out.Lock()
	defer c.out.Unlock()
	c.settingsReceived = true
	c.startKeepalive()
	if c.draining {
		c.sendFirstGoAway()
	}
	return c.raw.SetDeadline(time.Time{})
}

// appendSettings appends the server's SETTINGS and the window update of the connection.
func (c *conn) appendSettings() {
	settings := []http2.Setting{{ID: http2.SettingMaxHeaderListSize, Val: maxHeaderListBytes}}
	if n := c.server.options.MaxConcurrentStreams; n != 1<<32-1 {
		settings = append(settings, http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: n})
	}
	_ = c.framer.WriteSettings(settings...) // output.Write never fails
	_ = c.framer.WriteWindowUpdate(0, connWindow-defaultWindow)
}

// connReader is the reader below conn.in.
type connReader struct{ *conn }

// Read implements io.Reader. Before it waits for the client, it writes the pending frames, so that the responses to
// requests that arrived together are sent in one write. Then it records the time of the read.
func (s connReader) Read(b []byte) (int, error) {
	s.out.Lock()
	s.out.flushNow()
	n, err := s.net.Read(b)
	s.lastRead.Store(int64(time.Since(s.opened)))
	return n, err
}

// close closes the connection at once. The caller must not hold the lock.
func (c *conn) close() {
	c.raw.Close()
	c.out.Lock()
	defer c.out.Unlock()
	c.out.fail(errClosing)
}

// teardown cancels the calls and closes the connection. If the client broke the protocol, it sends a GOAWAY
// with the reason first.
func (c *conn) teardown(cause error) {
	c.out.Lock()
	c.stopTimers()
	for id, k := range c.calls {
		delete(c.calls, id)
		c.closeStream(k)
		k.cancel()
	}
	var fault connError
	if errors.As(cause, &fault) && c.out.conn != nil {
		_ = c.framer.WriteGoAway(c.lastID, fault.code, []byte(fault.reason))
		_ = c.net.SetWriteDeadline(time.Now().Add(lingerTime))
		c.out.flush()
		c.linger()
		c.out.Lock()
	}
	c.out.fail(errClosing)
	c.out.Unlock()
	c.net.Close()
}

// linger waits until the client has read the last frames. Closing a connection with unread input resets it,
// and these frames would be lost.
func (c *conn) linger() {
	if half, ok := c.net.(interface{ CloseWrite() error }); ok {
		c.out.waitWritten()
		_ = half.CloseWrite()
	}
	_ = c.net.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.Copy(io.Discard, io.LimitReader(c.net, connWindow))
}

// closeStream removes a call whose stream has ended from conn.calls. The lock is held.
func (c *conn) closeStream(k *call) {
	k.closed = true
	delete(c.calls, k.id)
	k.in.free()
	k.dequeue()
	if k.started && !k.returned {
		c.abandoned++
		return
	}
	c.releaseStream(k)
}

// releaseStream stops counting a call whose stream has ended and whose handler has returned. The lock is held.
func (c *conn) releaseStream(k *call) {
	c.activeStreams--
	c.server.unasked.Add(-k.unasked)
	c.closeIfDrained()
	c.out.written.Broadcast()
}

// recordReset records a stream that the server ended before the client did.
func (c *conn) recordReset(id uint32) {
	c.recentResets[c.nextReset%maxRecentResets] = id
	c.nextReset++
}

// wasReset reports whether the stream is one of the last maxRecentResets that the server ended before the client
// did.
func (c *conn) wasReset(id uint32) bool {
	return slices.Contains(c.recentResets[:], id)
}

// resetStream ends a stream with RST_STREAM. k is the stream's call, or nil if it has none. The lock is held.
func (c *conn) resetStream(id uint32, code http2.ErrCode, k *call) {
	if c.out.err == nil {
		_ = c.framer.WriteRSTStream(id, code)
		c.out.countControlFrame()
	}
	if k != nil {
		c.closeStream(k)
	}
	c.recordReset(id)
}
