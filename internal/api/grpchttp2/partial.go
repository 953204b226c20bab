package grpchttp2

import (
	"context"
	"encoding/binary"
	"errors"
	"runtime"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// partStallTime is how long a client may take for one part of a PartialMessage, which holds resources meanwhile.
const partStallTime = time.Minute

var errPartStalled = errors.New("keelson: the client has stalled: it accepted no more of a large response for a minute; try again")

// PartialMessage is a response of which the codec encodes only the beginning. Each further part is made when the client has accepted
// the one before it. A method may return one if TakesParts says so.
type PartialMessage interface {
	// Missing returns the length in bytes of the parts that NextPart has not returned yet.
	Missing() int
	// NextPart returns the next part, for the codec.
	NextPart(context.Context) (any, error)
	// Close is called once, when the message is sent or cannot be.
	Close()
}

// TakesParts reports whether the response of a unary call may be a PartialMessage. That is not so for a call of another
// server or with compression.
func TakesParts(ctx context.Context) bool {
	k, ok := ctx.Value(callKey{}).(*call)
	return ok && k.compressor == nil && k.method.start != nil
}

// partialReply is a response that is sent in parts.
type partialReply struct {
	call    *call
	message PartialMessage
}

// run implements task.
func (r *partialReply) run() {
	k := r.call
	if err := k.sendParts(r.message); err != nil {
		k.finish(asStatus(err), true)
	}
	r.message.Close()
	k.cancel()
	k.conn.server.workers.running.Done()
}

// sendParts sends a message and ends the call.
func (k *call) sendParts(m PartialMessage) error {
	s, err := k.encode(m, false)
	if err != nil {
		return err
	}
	missing := m.Missing()
	size := int64(s.remaining-prefixBytes) + int64(missing)
	if err := k.checkLength(size); err != nil {
		s.bufs.Free()
		return err
	}
	binary.BigEndian.PutUint32(s.prefix[1:], uint32(size))
	stall := time.AfterFunc(partStallTime, func() { k.Drop(errPartStalled) })
	defer stall.Stop()
	for {
		s.last = missing == 0
		if err := k.sendAndFree(s); err != nil || s.last {
			return err
		}
		stall.Reset(partStallTime)
		runtime.Gosched() // a fast client would keep this goroutine running for all of its time slice
		if s, err = k.nextPart(m, missing); err != nil {
			return err
		}
		missing -= s.remaining
	}
}

// nextPart encodes the next part, which must fit the length that the client was told.
func (k *call) nextPart(m PartialMessage, missing int) (sendBuffer, error) {
	part, err := m.NextPart(k)
	if err != nil {
		return sendBuffer{}, err
	}
	data, err := k.conn.server.options.Codec.Marshal(part)
	if n := data.Len(); err != nil || n == 0 || n > missing {
		data.Free()
		return sendBuffer{}, status.Errorf(codes.Internal, "keelson: a response lacks %d bytes, and its next part has %d: %v", missing, n, err)
	}
	return sendBuffer{bufs: data, remaining: data.Len()}, nil
}
