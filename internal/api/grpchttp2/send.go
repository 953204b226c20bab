package grpchttp2

import (
	"context"
	"encoding/binary"
	"errors"
	"math"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/base/notify"
)

// sendMessage encodes and sends a message. If last is set, the same write ends the call with status OK.
func (k *call) sendMessage(v any, last bool) error {
	s, err := k.encode(v, last)
	if err != nil {
		return err
	}
	return k.sendAndFree(s)
}

func (k *call) sendAndFree(s sendBuffer) error {
	defer s.bufs.Free()
	return k.send(s)
}

// encode encodes a message. The caller frees its buffers.
func (k *call) encode(v any, last bool) (s sendBuffer, err error) {
	var data mem.BufferSlice
	if v != nil {
		if data, err = k.conn.server.options.Codec.Marshal(v); err != nil {
			return s, status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
		}
	}
	flag := byte(flagPlain)
	if k.compressor != nil {
		plain := data
		flag, data, err = k.compress(plain, k.compressor)
		plain.Free()
		if err != nil {
			return s, err
		}
	}
	n := data.Len()
	if err := k.checkLength(int64(n)); err != nil {
		data.Free()
		return s, err
	}
	s = sendBuffer{bufs: data, remaining: prefixBytes + n, prefixPending: true, last: last}
	s.prefix[0] = flag
	binary.BigEndian.PutUint32(s.prefix[1:], uint32(n))
	return s, nil
}

// checkLength returns an error for a message that is too long to be sent.
func (k *call) checkLength(n int64) error {
	switch limit := k.conn.server.options.MaxSendBytes; {
	case n > math.MaxUint32:
		return status.Errorf(codes.ResourceExhausted, "grpc: message too large (%d bytes)", n)
	case n > int64(limit):
		return status.Errorf(codes.ResourceExhausted, "trying to send message larger than max (%d vs. %d)", n, limit)
	}
	return nil
}

// send sends s in as many frames as needed and returns when all of them are appended to the output.
func (k *call) send(s sendBuffer) error {
	out := &k.conn.out
	out.Lock()
	sent, err := k.appendMessage(s)
	if err == nil && !sent {
		k.sending = s
		return k.waitToSend()
	}
	out.flush()
	return err
}

// appendMessage appends s to the output, after the header if that was not sent yet. It returns false if s has to wait
// for its turn or for the client. The lock is held.
func (k *call) appendMessage(s sendBuffer) (sent bool, err error) {
	if k.closed || k.conn.out.err != nil || k.Err() != nil {
		return false, k.sendError()
	}
	if !k.headerSent {
		if err := k.appendHeader(); err != nil {
			return false, err
		}
	}
	if !k.canSendNow(s.remaining) {
		return false, nil
	}
	k.sending = s
	if s.remaining > 0 {
		k.appendData()
	}
	k.finishMessage()
	return true, nil
}

// canSendNow reports whether a message of n bytes fits into one frame and can be appended at once. The lock is held.
func (k *call) canSendNow(n int) bool {
	out := &k.conn.out
	return n <= maxFrameBytes && int64(n) <= min(k.sendWindow, out.window) &&
		len(out.pending) < maxPendingBytes && out.scheduler.small.first == nil
}

// waitToSend waits until all frames of the message have been appended in turn with other calls. The lock is
// held; waitToSend releases it.
func (k *call) waitToSend() error {
	out := &k.conn.out
	if k.canSend == nil {
		k.canSend = notify.NewWakeup()
	}
	k.enqueue()
	out.flushFor(k, maxOwnWrites)
	out.Lock()
	defer out.Unlock()
	for k.sendPending() {
		out.Unlock()
		select {
		case <-k.canSend:
		case <-k.Done():
		}
		out.Lock()
	}
	if k.sending.remaining == 0 {
		return nil
	}
	k.dequeue()
	k.sending = sendBuffer{} // the caller may reuse the remaining buffers
	return k.sendError()
}

// sendPending reports whether part of the message is unsent and can still be sent. It is false for a nil call.
// The lock is held.
func (k *call) sendPending() bool {
	return k != nil && k.sending.remaining > 0 && !k.closed && k.conn.out.err == nil && k.Err() == nil
}

// sendError returns the reason why the call cannot send. The lock is held.
func (k *call) sendError() error {
	if k.conn.out.err != nil {
		return errClosing
	}
	return k.contextError()
}

// appendData appends one DATA frame with as much of the message as the frame and the windows allow, and
// returns the number of bytes. The lock is held.
func (k *call) appendData() int {
	c := k.conn
	n := int(max(0, min(int64(k.sending.remaining), k.sendWindow, c.out.window, maxFrameBytes)))
	if n == 0 {
		return 0
	}
	c.out.reserve(frameHeaderBytes + n)
	b := appendFrameHeader(c.out.pending, n, http2.FrameData, 0, k.id)
	c.out.pending = k.sending.appendTo(b, n)
	k.sendWindow -= int64(n)
	k.sentBytes += int64(n)
	k.midMessage = k.sending.remaining > 0 || k.sending.continued
	c.out.window -= int64(n)
	return n
}

// finishMessage wakes the sender when the whole message is appended. After the last message it ends the stream.
// The lock is held.
func (k *call) finishMessage() {
	k.sending.bufs = nil
	if k.sending.last {
		k.returned = true
		k.endStream(nil)
	}
	k.canSend.Wake()
}

// finish ends the call with a status; nil means OK. It does nothing if the stream has ended. returned is true
// if the handler has returned.
func (k *call) finish(st *status.Status, returned bool) {
	k.conn.out.Lock()
	k.end(st, returned)
	k.conn.out.flush()
	k.cancel()
}

// end is finish without writing the trailer. The lock is held.
func (k *call) end(st *status.Status, returned bool) {
	c := k.conn
	if returned && !k.returned {
		k.returned = true
		if k.closed {
			c.abandoned--
			c.releaseStream(k)
		}
	}
	if !k.closed {
		k.endStream(st)
	}
}

// endStream appends the trailer and removes the call from the connection. The lock is held.
func (k *call) endStream(st *status.Status) {
	c := k.conn
	if k.midMessage { // clients would report a trailer as a broken message, whatever it says
		c.resetStream(k.id, k.resetCode(), k)
		return
	}
	if c.out.err == nil {
		if !k.headerSent && len(k.header) > 0 && k.appendHeader() != nil {
			return // the client does not accept a header of that length, and the stream was reset
		}
		if !k.appendTrailer(st, 0) {
			c.resetStream(k.id, http2.ErrCodeInternal, k)
			return
		}
		if !k.in.ended {
			_ = c.framer.WriteRSTStream(k.id, http2.ErrCodeNo)
			c.recordReset(k.id)
		}
	}
	c.closeStream(k)
}

// resetCode returns the code for a response that is cut short. etcd's client takes CANCEL for its own deadline if
// that has passed, and otherwise repeats the call, which must not happen to a write that was executed. After
// INTERNAL_ERROR it repeats nothing, and resumes its watches.
func (k *call) resetCode() http2.ErrCode {
	if k.request.path == k.conn.server.options.Repeatable || errors.Is(k.Err(), context.DeadlineExceeded) {
		return http2.ErrCodeCancel
	}
	return http2.ErrCodeInternal
}

// sendBuffer is data to be sent: an optional message prefix, then buffers.
type sendBuffer struct {
	prefix        [prefixBytes]byte
	prefixPending bool // the prefix is not sent completely yet
	bufs          mem.BufferSlice
	offset        int  // how much of the prefix or of the first buffer was sent
	remaining     int  // unsent bytes
	continued     bool // the message goes on in another sendBuffer
	last          bool // the call ends after this message with status OK
}

// appendTo appends the next n bytes to b. The prefix may be split between frames.
func (s *sendBuffer) appendTo(b []byte, n int) []byte {
	s.remaining -= n
	if s.prefixPending {
		m := min(n, prefixBytes-s.offset)
		b = append(b, s.prefix[s.offset:s.offset+m]...)
		s.offset += m
		n -= m
		if s.offset < prefixBytes {
			return b
		}
		s.prefixPending, s.offset = false, 0
	}
	for n > 0 {
		data := s.bufs[0].ReadOnlyData()[s.offset:]
		m := min(n, len(data))
		b = append(b, data[:m]...)
		n -= m
		s.offset += m
		if m == len(data) {
			s.bufs, s.offset = s.bufs[1:], 0
		}
	}
	return b
}

func appendFrameHeader(b []byte, length int, kind http2.FrameType, flags http2.Flags, stream uint32) []byte {
	b = append(b, byte(length>>16), byte(length>>8), byte(length), byte(kind), byte(flags))
	return binary.BigEndian.AppendUint32(b, stream)
}
