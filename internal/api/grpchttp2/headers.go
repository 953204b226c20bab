package grpchttp2

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// maxAbandoned is how many handlers of a connection may still run after the client has reset their streams.
// Beyond it, the connection is not read until some have returned, so that a client cannot start work faster
// than it is done.
const maxAbandoned = 1024

// readHeaders reads a HEADERS frame, which opens a stream or is the trailer of one.
func (c *conn) readHeaders(head http2.FrameHeader) error {
	if head.StreamID == 0 {
		return protocolError("HEADERS on stream 0")
	}
	ended := head.Flags.Has(http2.FlagHeadersEndStream)
	if head.StreamID <= c.lastID { // only this goroutine writes lastID
		return c.readTrailer(head, ended)
	}
	if head.StreamID%2 == 0 {
		return protocolError("client opened a stream with an even ID")
	}
	k := newCall(c, head.StreamID)
	q, fault := c.requestReader.read(c.framer, c.in, head)
	c.out.Lock()
	defer c.out.Unlock()
	c.lastID = head.StreamID
	if fault != nil {
		return fault
	}
	if c.goAwayLastID > 0 {
		return nil // the second GOAWAY has excluded this stream
	}
	k.request, k.announced, k.in.ended = q, q.length, ended
	return c.acceptCall(k)
}

// readTrailer reads the trailer of an open stream. gRPC's clients send none, but HTTP/2 allows it.
func (c *conn) readTrailer(head http2.FrameHeader, ended bool) error {
	if _, err := c.requestReader.read(c.framer, c.in, head); err != nil {
		return err
	}
	c.out.Lock()
	k := c.calls[head.StreamID]
	gone := c.wasReset(head.StreamID)
	c.out.Unlock()
	switch {
	case k == nil && gone:
		return nil
	case k == nil:
		return connError{http2.ErrCodeStreamClosed, "HEADERS on a closed stream"}
	case k.in.ended:
		return streamError{head.StreamID, http2.ErrCodeStreamClosed}
	case !ended || c.requestReader.seen != 0:
		return streamError{head.StreamID, http2.ErrCodeProtocol}
	}
	return c.deliver(k, mem.SliceBuffer(nil), 0, true)
}

// acceptCall starts a call, or sends the error response that rejects it. The lock is held.
func (c *conn) acceptCall(k *call) error {
	q := k.request
	if !q.tooLarge && (c.requestReader.seen&(sawMethod|sawPath) != sawMethod|sawPath || q.path == "") {
		return streamError{k.id, http2.ErrCodeProtocol}
	}
	if k.in.ended && q.length > 0 {
		return streamError{k.id, http2.ErrCodeProtocol}
	}
	if st, code := c.validateHeader(k); st != nil {
		c.rejectCall(k, st, code)
		return nil
	}
	if uint64(c.activeStreams) >= uint64(c.server.options.MaxConcurrentStreams) {
		return streamError{k.id, http2.ErrCodeRefusedStream}
	}
	if q.method != http.MethodPost {
		c.rejectCall(k, status.Newf(codes.Internal, "Received a HEADERS frame with :method %q which should be POST", q.method), http.StatusMethodNotAllowed)
		return nil
	}
	if q.hasTimeout && q.timeout <= 0 {
		c.rejectCall(k, status.New(codes.DeadlineExceeded, context.DeadlineExceeded.Error()), http.StatusOK)
		return nil
	}
	if k.method = c.server.methods.byPath[q.path]; k.method == nil {
		c.rejectCall(k, c.server.methods.unimplemented(q.path), http.StatusOK)
		return nil
	}
	if q.encoding != "" && q.encoding != encoding.Identity {
		if k.compressor = encoding.GetCompressor(q.encoding); k.compressor == nil {
			k.setAcceptEncoding()
			c.rejectCall(k, status.Newf(codes.Unimplemented, "grpc: Decompressor is not installed for grpc-encoding %q", q.encoding), http.StatusOK)
			return nil
		}
		k.sendEncoding = q.encoding
	}
	c.startCall(k)
	return nil
}

// validateHeader validates the gRPC fields of a header. It returns the error and its HTTP status, or nil.
func (c *conn) validateHeader(k *call) (*status.Status, int) {
	q := k.request
	switch {
	case q.tooLarge:
		return status.Newf(codes.ResourceExhausted, "header list larger than max (%d bytes)", maxHeaderListBytes), http.StatusRequestHeaderFieldsTooLarge
	case q.authorities > 1 || q.hosts > 1:
		return status.New(codes.Internal, fmt.Sprintf("num values of :authority: %v, num values of host: %v, both must only have 1 value as per HTTP/2 spec",
			q.authorities, q.hosts)), http.StatusBadRequest
	case !q.isGRPC:
		return status.Newf(codes.InvalidArgument, "invalid gRPC request content-type %q", q.contentType), http.StatusUnsupportedMediaType
	case q.fieldError != "":
		return status.New(codes.Internal, q.fieldError), http.StatusBadRequest
	}
	return nil, 0
}

// startCall registers a call. The handler starts at once if the client may send several messages, otherwise when
// the request is complete. The lock is held.
func (c *conn) startCall(k *call) {
	if q := k.request; q.hasTimeout {
		k.deadline = time.Now().Add(q.timeout)
	}
	k.sendWindow = c.initialWindow
	c.calls[k.id] = k
	c.lastCall = k
	c.activeStreams++
	if !k.method.singleRequest || k.in.ended {
		k.started = true
		c.server.workers.run(k)
	}
}

// rejectCall sends the error response to a header that does not start a call. The lock is held.
func (c *conn) rejectCall(k *call, st *status.Status, code int) {
	c.out.countControlFrame()
	if !k.appendTrailer(st, code) {
		c.resetStream(k.id, http2.ErrCodeInternal, nil)
		return
	}
	if !k.in.ended {
		_ = c.framer.WriteRSTStream(k.id, http2.ErrCodeNo)
		c.recordReset(k.id)
	}
}
