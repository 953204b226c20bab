package apicodec

import (
	"context"
	"errors"
	"fmt"
	"math"

	"google.golang.org/grpc/mem"

	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// PartialRange is a range response whose records are read while it is sent. It implements grpchttp2.PartialMessage.
type PartialRange struct {
	head    mem.BufferSlice // the header and the first records
	rest    *mvcc.Rest
	tail    []byte
	size    int
	missing int
	sent    func() // may be nil
}

// EncodePartial is Encode for a result with a Rest of restBytes, which it takes over.
func (m RangeResponse) EncodePartial(restBytes int64) *PartialRange {
	p := &PartialRange{rest: m.Result.Rest, tail: m.appendTail(nil)}
	p.head, _ = appendFrames(mem.BufferSlice{mem.SliceBuffer(m.appendHead(nil))}, m.Result)
	p.missing = int(min(restBytes+int64(len(p.tail)), math.MaxInt)) // an int may have 32 bits
	p.size = p.head.Len() + p.missing
	return p
}

// bufs hands the head over, so that it is garbage once it is sent.
func (p *PartialRange) bufs() (head mem.BufferSlice) {
	head, p.head = p.head, nil
	return head
}

// Missing returns the length of the parts that NextPart has not returned yet, in bytes.
func (p *PartialRange) Missing() int { return p.missing }

// NextPart reads the next records. The last part ends with the fields that follow them.
func (p *PartialRange) NextPart(ctx context.Context) (any, error) {
	if p.rest.Len() == 0 {
		return nil, errors.New("keelson: the records of a range are shorter than the index says")
	}
	part, err := p.rest.Next(ctx)
	if err != nil {
		return nil, fmt.Errorf("keelson: read a range: %w", err)
	}
	bufs, _ := appendFrames(make(mem.BufferSlice, 0, len(part.Frames)+1), part)
	if p.rest.Len() == 0 {
		bufs = append(bufs, mem.SliceBuffer(p.tail))
	}
	p.missing -= bufs.Len()
	return &Encoded{Bufs: bufs}, nil
}

// WhenSent makes Close call f, and returns true.
func (p *PartialRange) WhenSent(f func()) bool {
	p.sent = f
	return true
}

// Close releases the records that are not read.
func (p *PartialRange) Close() {
	_ = p.rest.Close() // it was only read
	if p.sent != nil {
		p.sent()
	}
}
