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

// firstChunkKeys limits the first page of a streamed range, as in etcd: the client gets data early, and the server
// learns the size of the records.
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
	if err := s.awaitStreamTurn(ctx, r); err != nil {
		return err
	}
	if err := s.waitReadIndex(ctx, r.Serializable); err != nil {
		return err
	}
	memory := s.gate.Reading(ctx, 1)
	memory.Stream = true
	filtered := r.MinModRevision|r.MaxModRevision|r.MinCreateRevision|r.MaxCreateRevision != 0
	if r.SortTarget == pb.RangeRequest_KEY && r.SortOrder != pb.RangeRequest_DESCEND && !filtered {
		return s.sendPages(stream, r, &memory)
	}
	head, err := s.readRange(ctx, r, state.Query(r), &memory, true)
	if err != nil {
		return err
	}
	defer mvcc.CloseRests(head.Rest)
	return s.sendParts(stream, r, head)
}

// awaitStreamTurn waits for as long as a rate holds a list back. It asks again after a refusal, as clients do for a
// unary call but not for this one.
func (s *kvServer) awaitStreamTurn(ctx context.Context, r *pb.RangeRequest) error {
	for {
		err := delayRefusal(ctx, s.usage.takeTurn(ctx, r).Wait(ctx))
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// sendParts sends one message for each part of a sorted or filtered result. The caller is authorized
// again for each part, so revoking the permission ends the stream.
func (s *kvServer) sendParts(stream grpc.ServerStream, r *pb.RangeRequest, head *mvcc.RangeResult) error {
	ctx := stream.Context()
	for part := head; ; {
		m := apicodec.RangeResponse{Result: part, Streamed: true}
		last := head.Rest.Len() == 0
		if last {
			m.Header, m.More, m.Count = s.headerAt(head.Rev), head.More, head.Count
		}
		err := s.sendMessage(stream, r, m)
		if err != nil || last {
			return err
		}
		if err := s.authorizeRead(ctx, r); err != nil {
			return err
		}
		if part, err = head.Rest.Next(ctx); err != nil {
			return err
		}
	}
}

// sendPages answers a range in key order with the messages that etcd sends. All pages show the revision of the first
// one, and each is read and authorized anew, so a compaction or a revoked permission ends the stream.
func (s *kvServer) sendPages(stream grpc.ServerStream, r *pb.RangeRequest, memory *admission.Reading) error {
	q := state.Query(r)
	q.MaxBytes = int64(s.maxBytes)
	var first *mvcc.RangeResult // its revision and count are those of the whole stream
	for keys, left := int64(firstChunkKeys), r.Limit; ; {
		q.Limit = keys
		if r.Limit > 0 {
			q.Limit = min(keys, left)
		}
		page, err := s.readRange(stream.Context(), r, q, memory, false)
		if err != nil {
			return err
		}
		if first == nil {
			first = &mvcc.RangeResult{Rev: page.Rev, Count: page.Count}
		}
		if q.Rev <= 0 {
			q.Rev = page.Rev
		}
		if page.Bytes < q.MaxBytes/2 {
			keys *= 2
		}
		q.Key, left = []byte(string(page.LastKey)+"\x00"), left-int64(page.N)
		m := apicodec.RangeResponse{Result: page, Streamed: true}
		last := !page.More || r.Limit > 0 && left <= 0
		if last {
			m.Header, m.More, m.Count = s.headerAt(first.Rev), page.More, first.Count
		}
		if err := s.sendMessage(stream, r, m); err != nil || last {
			return err
		}
	}
}

// sendMessage sends one message of a streamed range. For package meter it is a call.
func (s *kvServer) sendMessage(stream grpc.ServerStream, r *pb.RangeRequest, m apicodec.RangeResponse) error {
	out := m.Encode()
	s.usage.record(stream.Context(), r, out)
	return stream.SendMsg(out)
}
