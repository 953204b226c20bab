package apicodec

import (
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"

	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// Partial is a response whose records are read while it is sent. It implements grpchttp2.PartialMessage. Protobuf
// allows fields in any order, so each range is encoded with its first records, and its mvcc.Rest simply follows.
type Partial struct {
	heads []mem.BufferSlice // heads[i] precedes rests[i]; nil once it is sent
	rests []*mvcc.Rest      // nil for a range that is complete in its head
	size  int64
	sent  func() // may be nil
}

// EncodePartial is Encode for a result with a Rest, which it takes over.
func (m RangeResponse) EncodePartial(ctx context.Context) (*Partial, error) {
	p := &Partial{rests: []*mvcc.Rest{m.Result.Rest}}
	restBytes, err := m.Result.Rest.Bytes(ctx)
	if err != nil {
		p.Close()
		return nil, err
	}
	p.addHead(m.Encode().bufs(), restBytes)
	return p, nil
}

// EncodePartialTxn encodes the response of a read-only transaction, and takes over the Rest of each of its ranges.
func EncodePartialTxn(ctx context.Context, r *pb.TxnResponse, rests []*mvcc.Rest) (*Partial, error) {
	p := &Partial{rests: rests}
	head := appendBool(appendHeaderField(nil, r.Header), tag2Varint, r.Succeeded)
	for i, op := range r.Responses {
		restBytes, err := rests[i].Bytes(ctx)
		if err != nil {
			p.Close()
			return nil, err
		}
		size := sizeRange(op.GetResponseRange()) + int(restBytes)
		head = appendLen(head, tag3Bytes, sizeLen(size))
		head = appendRange(appendLen(head, tag1Bytes, size), op.GetResponseRange())
		p.addHead(mem.BufferSlice{mem.SliceBuffer(head)}, restBytes)
		head = nil
	}
	return p, nil
}

func (p *Partial) addHead(head mem.BufferSlice, restBytes int64) {
	p.heads = append(p.heads, head)
	p.size += int64(head.Len()) + restBytes
}

// bufs implements Message. The transport asks for parts instead.
func (p *Partial) bufs() mem.BufferSlice { return nil }

// Size returns the length of all parts together, in bytes.
func (p *Partial) Size() int64 { return p.size }

// NextPart returns the next part, for the codec.
func (p *Partial) NextPart(ctx context.Context) (any, error) {
	for i, head := range p.heads {
		if head != nil {
			p.heads[i] = nil
			return &Encoded{Bufs: head}, nil
		}
		if p.rests[i].Len() > 0 {
			part, err := p.rests[i].Next(ctx)
			if err != nil {
				return nil, fmt.Errorf("keelson: read a range: %w", err)
			}
			bufs, _ := appendFrames(nil, part)
			return &Encoded{Bufs: bufs}, nil
		}
	}
	return nil, errors.New("keelson: the records of a range are shorter than the index says")
}

// WhenSent makes Close call f, and returns true.
func (p *Partial) WhenSent(f func()) bool {
	p.sent = f
	return true
}

// Close releases the records that are not read.
func (p *Partial) Close() {
	mvcc.CloseRests(p.rests...)
	if p.sent != nil {
		p.sent()
	}
}
