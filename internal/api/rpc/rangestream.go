package rpc

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/apicodec"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// firstChunkKeys limits the first chunk of a streamed range, in keys: the client gets data early, and the
// server learns the size of the records.
const firstChunkKeys = 10

// rangeStream answers a range in several messages. For every combination of options, they contain together
// what Range returns for the same request.
func (s *kvServer) rangeStream(stream grpc.ServerStream) error {
	r := new(pb.RangeRequest)
	if err := stream.RecvMsg(r); err != nil {
		return err
	}
	if err := checkRange(r); err != nil {
		return err
	}
	ctx := stream.Context()
	if err := s.usage.checkRates(ctx, r); err != nil {
		return err
	}
	if err := s.waitReadIndex(ctx, r.Serializable); err != nil {
		return err
	}
	q := state.Query(r)
	memory := s.gate.Reading(ctx, 1)
	defer memory.Release()
	if q.Pageable() {
		return s.sendChunks(ctx, stream, r, q, memory)
	}
	return s.sendSorted(ctx, stream, r, q, memory)
}

// sendSorted answers a query that sorts or filters. Its first record may be the last key of the range, so it
// reads the whole range before it sends the first message. A message holds about maxBytes of records.
func (s *kvServer) sendSorted(ctx context.Context, stream grpc.ServerStream, r *pb.RangeRequest, q mvcc.RangeQuery, memory *admission.Reading) error {
	res, err := s.readRange(ctx, r, q, memory)
	if err != nil {
		return err
	}
	memory.Sending()
	for frames := res.Frames; ; {
		n, size := 0, 0
		for n < len(frames) && size < s.maxBytes {
			size += len(frames[n])
			n++
		}
		// The messages share the memory of the result, so the garbage collector frees it.
		m := apicodec.RangeResponse{Result: &mvcc.RangeResult{Frames: frames[:n:n], Bytes: int64(size)}, Streamed: true}
		frames = frames[n:]
		last := len(frames) == 0
		if last {
			m.Header, m.More, m.Count = s.headerAt(res.Rev), res.More, res.Count
		}
		if err := s.sendChunk(ctx, stream, r, m); err != nil || last {
			return err
		}
	}
}

// sendChunk sends one message. For package meter it is a call.
func (s *kvServer) sendChunk(ctx context.Context, stream grpc.ServerStream, r *pb.RangeRequest, m apicodec.RangeResponse) error {
	out := m.Encode()
	s.usage.record(ctx, r, out)
	return stream.SendMsg(out)
}

// sendChunks reads and sends one chunk after the other until the range or the limit ends. All chunks show the
// revision of the first one. Each is read from a new read view, because a client that reads slowly must not
// delay compaction: if the revision is compacted, the stream ends with ErrCompacted, as in etcd. While chunks
// are small, the number of keys in one grows; its bytes are always limited. Each chunk authorizes the caller
// for the whole range again, so revoking the permission ends the stream.
func (s *kvServer) sendChunks(ctx context.Context, stream grpc.ServerStream, r *pb.RangeRequest, q mvcc.RangeQuery, memory *admission.Reading) error {
	memory.InChunks()
	limit := r.Limit
	q.MaxBytes = int64(s.maxBytes)
	var first *mvcc.RangeResult // its revision and count are those of the whole stream
	keys, left := int64(firstChunkKeys), limit
	for {
		q.Limit = keys
		if limit > 0 {
			q.Limit = min(keys, left)
		}
		res, err := s.readRange(ctx, r, q, memory)
		if err != nil {
			return err
		}
		memory.Sending()
		if first == nil {
			first = &mvcc.RangeResult{Rev: res.Rev, Count: res.Count}
			if q.Rev <= 0 {
				q.Rev = res.Rev
			}
		}
		left -= int64(res.N)
		// More is set for a bounded chunk as well as for a range that exceeds its limit. The chunk is the
		// last one if nothing follows, or if the limit of the request is reached.
		last := !res.More || limit > 0 && left <= 0
		m := apicodec.RangeResponse{Result: res, Streamed: true}
		if last {
			m.Header, m.More, m.Count = s.headerAt(first.Rev), res.More, first.Count
		}
		if res.Bytes < int64(s.maxBytes)/2 {
			keys *= 2
		}
		next, size := append(append([]byte(nil), res.LastKey...), 0), res.Bytes
		if err := s.sendChunk(ctx, stream, r, m); err != nil || last {
			return err
		}
		memory.NextChunk(size)
		q.Key = next
	}
}
