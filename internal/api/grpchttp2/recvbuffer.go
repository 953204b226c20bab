package grpchttp2

import (
	"encoding/binary"
	"io"
	"math"

	"google.golang.org/grpc/mem"
)

// prefixBytes is the length of gRPC's message prefix: a flag byte and four bytes of message length.
const prefixBytes = 5

// recvBuffer holds the data that a call has received and its handler has not. The connection's lock guards it.
type recvBuffer struct {
	bufs         mem.BufferSlice
	firstBuf     [1]mem.Buffer // initial storage of bufs
	firstBufUsed bool          // one is or was in use
	size         int           // total bytes in bufs
	window       int           // how many bytes the client may still send
	ended        bool          // the client has closed its sending side
	firstLen     int           // length of the first message with its prefix; 0 if unknown
	max          int           // maximum message length in bytes
}

// put appends received data. took is how much of the window the frame used, including padding.
func (r *recvBuffer) put(b mem.Buffer, took int) {
	r.window -= took
	if b == nil || b.Len() == 0 {
		return
	}
	if !r.firstBufUsed {
		r.bufs, r.firstBufUsed = r.firstBuf[:0], true
	}
	r.bufs = append(r.bufs, b)
	r.size += b.Len()
	r.parsePrefix()
}

// parsePrefix reads the length of the first message, if its prefix has arrived.
func (r *recvBuffer) parsePrefix() {
	if r.firstLen > 0 || r.size < prefixBytes {
		return
	}
	var prefix [prefixBytes]byte
	n := 0
	for _, b := range r.bufs {
		if n += copy(prefix[n:], b.ReadOnlyData()); n == prefixBytes {
			break
		}
	}
	r.firstLen = prefixBytes + int(min(uint64(binary.BigEndian.Uint32(prefix[1:])), math.MaxInt-prefixBytes)) // an int may have 32 bits
}

// tooLong reports whether the first message exceeds the maximum length.
func (r *recvBuffer) tooLong() bool { return r.firstLen-prefixBytes > r.max }

// ready reports whether popMessage can return without waiting: with a message or the end of the stream. It is also
// true if the first message is too long.
func (r *recvBuffer) ready() bool {
	return r.ended || r.firstLen > 0 && r.size >= r.firstLen || r.tooLong()
}

// complete reports whether the request of a call with a single message is complete: the stream has ended, the
// message is too long, or more than one message has arrived.
func (r *recvBuffer) complete() bool {
	return r.ended || r.tooLong() || r.firstLen > 0 && r.size > r.firstLen
}

// popMessage removes the first message and returns it with its flag. ready must have returned true. At the end of
// the stream it returns io.EOF.
func (r *recvBuffer) popMessage() (flag byte, message mem.BufferSlice, err error) {
	switch {
	case r.size == 0:
		return 0, nil, io.EOF
	case r.firstLen == 0 || r.size < r.firstLen:
		return 0, nil, io.ErrUnexpectedEOF
	}
	var prefix [prefixBytes]byte
	r.readPrefix(prefix[:])
	length := r.firstLen - prefixBytes
	r.size -= r.firstLen
	r.firstLen = 0
	if len(r.bufs) == 1 && r.bufs[0].Len() == length {
		message, r.bufs = r.bufs, nil
		return prefix[0], message, nil
	}
	n := 0
	for length > 0 {
		b := r.bufs[n]
		if b.Len() > length {
			var rest mem.Buffer
			b, rest = mem.SplitUnsafe(b, length)
			r.bufs[n] = rest
		} else {
			n++
		}
		length -= b.Len()
		message = append(message, b)
	}
	clear(r.bufs[:n])
	r.bufs = r.bufs[n:]
	r.parsePrefix()
	return prefix[0], message, nil
}

// readPrefix copies the first bytes into to and removes them.
func (r *recvBuffer) readPrefix(to []byte) {
	n := 0
	if own, ok := r.bufs[0].(*mem.SliceBuffer); ok && len(*own) > len(to) {
		*own = (*own)[copy(to, *own):]
		return
	}
	for len(to) > 0 {
		m, rest := mem.ReadUnsafe(to, r.bufs[n])
		to = to[m:]
		if rest == nil {
			n++
		} else {
			r.bufs[n] = rest
		}
	}
	r.bufs = r.bufs[n:]
}

// free frees the data that was not received by the handler.
func (r *recvBuffer) free() {
	r.bufs.Free()
	r.bufs, r.size, r.firstLen = nil, 0, 0
}

// windowIncrement returns by how much to increase the stream's window, or 0 while a WINDOW_UPDATE frame is not
// worthwhile. It grows the window to the length of the first message, because a message is only taken when it
// is complete.
func (r *recvBuffer) windowIncrement() int {
	allowed := streamWindow
	if !r.tooLong() {
		allowed = max(allowed, r.firstLen)
	}
	more := allowed - r.window - r.size
	if r.ended || more <= 0 || more < streamWindow/4 && r.firstLen <= r.window+r.size {
		return 0
	}
	r.window += more
	return more
}
