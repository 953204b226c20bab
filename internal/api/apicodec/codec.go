package apicodec

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/base/metrics"
)

// inlineResponseBytes is the maximum size in bytes of a response that shares one allocation with its
// bookkeeping. The header field has at most 46 bytes, and most responses to a put have nothing else.
const inlineResponseBytes = 64

// pooledResponseBytes is the maximum size in bytes of a response whose buffer comes from the pool. gRPC does not
// pool larger ones either, and the memory of one huge response must not be kept for ever.
const pooledResponseBytes = 1 << 20

// minPooledBytes is the size in bytes of the smallest buffer that gRPC puts back into its pool.
const minPooledBytes = 1<<10 + 1

// Message is a response in a form that only Codec accepts.
type Message interface{ bufs() mem.BufferSlice }

// Encoded is a response that is already encoded. The codec passes its buffers to the transport unchanged, so
// that a range or a watch event is never encoded twice. The codec takes over the references of Bufs.
type Encoded struct {
	Bufs     mem.BufferSlice
	borrowed *borrowedFrames // the part of Bufs that belongs to the store, or nil
}

func (e *Encoded) bufs() mem.BufferSlice { return e.Bufs }

// WhenSent makes the transport call f once it has sent all memory that the response borrows from the store.
// It returns false, and never calls f, if the response borrows nothing. It must be called before the response
// is passed to the transport. f runs on a goroutine of the transport and must not block.
func (e *Encoded) WhenSent(f func()) bool { return e.borrowed != nil && e.borrowed.whenSent(f) }

// Codec encodes and decodes every message of every service: frequent messages with hand-written code, the
// others with the protobuf library. The encoding is the same. It has no state of its own, so all goroutines
// share one.
type Codec struct {
	Received *metrics.Counter // bytes of all requests, valid or not
	Sent     *metrics.Counter // bytes of the responses
}

var _ encoding.CodecV2 = Codec{}

// Name returns the content-subtype of the codec.
func (Codec) Name() string { return "proto" }

// Unmarshal copies the message once, because gRPC reuses its buffers afterwards. Keys and values are slices
// of that copy.
func (c Codec) Unmarshal(data mem.BufferSlice, v any) error {
	c.Received.Add(uint64(data.Len()))
	switch m := v.(type) {
	case *pb.PutRequest:
		m.Reset()
		return readOrUnmarshal(data.Materialize(), m, readPut)
	case *pb.RangeRequest:
		m.Reset()
		return readOrUnmarshal(data.Materialize(), m, readRange)
	case *pb.TxnRequest:
		m.Reset()
		return readOrUnmarshal(data.Materialize(), m, readTxn)
	case *pb.DeleteRangeRequest:
		m.Reset()
		return readOrUnmarshal(data.Materialize(), m, readDelete)
	case proto.Message:
		buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
		defer buf.Free()
		return proto.Unmarshal(buf.ReadOnlyData(), m)
	}
	return fmt.Errorf("decode request: %T is not a protobuf message", v)
}

// readOrUnmarshal uses the hand-written reader, or the library if the reader does not support the message.
func readOrUnmarshal[M proto.Message](b []byte, m M, read func([]byte, M) bool) error {
	if read(b, m) {
		return nil
	}
	return proto.Unmarshal(b, m)
}

// Marshal returns the encoded message, whose memory the transport takes over.
func (c Codec) Marshal(v any) (mem.BufferSlice, error) {
	out, err := marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode response: %w", err)
	}
	c.Sent.Add(uint64(out.Len()))
	return out, nil
}

func marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case Message:
		return m.bufs(), nil
	case *pb.PutResponse:
		r := newResponseBuffer(sizePut(m))
		r.b = appendPut(r.b, m)
		return r.bufs(), nil
	case *pb.TxnResponse:
		r := newResponseBuffer(sizeTxn(m))
		r.b = appendTxn(r.b, m)
		return r.bufs(), nil
	case *pb.DeleteRangeResponse:
		r := newResponseBuffer(sizeDelete(m))
		r.b = appendDelete(r.b, m)
		return r.bufs(), nil
	case *pb.LeaseKeepAliveResponse:
		r := newResponseBuffer(sizeHeaderField(m.Header) + sizeInt(uint64(m.ID)) + sizeInt(uint64(m.TTL)))
		r.b = appendHeaderField(r.b, m.Header)
		r.b = appendInt(appendInt(r.b, tag2Varint, uint64(m.ID)), tag3Varint, uint64(m.TTL))
		return r.bufs(), nil
	case proto.Message:
		r := newResponseBuffer(proto.Size(m))
		b, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(r.b, m)
		if err != nil {
			return nil, err
		}
		r.b = b
		return r.bufs(), nil
	}
	return nil, fmt.Errorf("%T is not a protobuf message", v)
}

// Size returns the size of a response in bytes.
func Size(response any) int {
	switch m := response.(type) {
	case *Encoded:
		return m.Bufs.Len()
	case *Partial:
		return int(m.size)
	case *responseBuffer:
		return len(m.b)
	case proto.Message:
		return proto.Size(m)
	}
	return 0
}

// responseBuffer is a message while it is encoded: its bytes and the buffers that the transport needs, in one
// allocation for a small message and from gRPC's pool for a larger one.
type responseBuffer struct {
	b      []byte
	pooled *[]byte
	plain  mem.SliceBuffer
	slice  [1]mem.Buffer
	inline [inlineResponseBytes]byte
}

// newResponseBuffer begins a message of exactly size bytes, which the caller appends to b.
func newResponseBuffer(size int) *responseBuffer {
	r := new(responseBuffer)
	switch {
	case size <= inlineResponseBytes:
		r.b = r.inline[:0]
	case size > pooledResponseBytes:
		r.b = make([]byte, 0, size)
	default:
		r.pooled = mem.DefaultBufferPool().Get(max(size, minPooledBytes))
		r.b = (*r.pooled)[:0]
	}
	return r
}

// bufs returns the finished message. The caller of newResponseBuffer has written no more than size bytes, so b
// was not reallocated.
func (r *responseBuffer) bufs() mem.BufferSlice {
	if r.pooled != nil {
		*r.pooled = r.b
		r.slice[0] = mem.NewBuffer(r.pooled, mem.DefaultBufferPool())
	} else {
		r.plain = r.b
		r.slice[0] = &r.plain
	}
	return r.slice[:]
}
