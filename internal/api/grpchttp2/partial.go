package grpchttp2

import (
	"context"
	"encoding/binary"
	"runtime"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// PartialMessage is a response that is made in parts, each when the client has accepted the one before it. A method
// may return one if TakesParts says so.
type PartialMessage interface {
	// Size returns the length of all parts together, in bytes.
	Size() int64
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
	if err := k.checkLength(m.Size()); err != nil {
		return err
	}
	for missing := m.Size(); missing > 0; {
		part, err := m.NextPart(k)
		if err != nil {
			return err
		}
		data, err := k.conn.server.options.Codec.Marshal(part)
		if err != nil || int64(data.Len()) > missing {
			data.Free()
			return status.Errorf(codes.Internal, "keelson: a response is longer than announced, or invalid: %v", err)
		}
		s := sendBuffer{bufs: data, remaining: data.Len()}
		if missing == m.Size() {
			binary.BigEndian.PutUint32(s.prefix[1:], uint32(missing))
			s.prefixPending, s.remaining = true, s.remaining+prefixBytes
		}
		missing -= int64(data.Len())
		s.last, s.continued = missing == 0, missing > 0
		if err := k.sendAndFree(s); err != nil {
			return err
		}
		runtime.Gosched() // a fast client would keep this goroutine running for all of its time slice
	}
	return nil
}
