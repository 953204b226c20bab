package rpc

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// prevCopies is how often the previous records of a put or delete are in memory: decoded and encoded.
const prevCopies = 2

// responseSizer estimates the records in the response of a write from the present state: those of prev_kv, and of the ranges in a
// transaction. A member builds them while it applies the write, when it is too late to wait or to refuse.
type responseSizer struct {
	store *mvcc.Store
	view  *mvcc.View // opened by the first query
	// walks allows queries for more than one key. Without it, such a query ends the estimate and sets needsWalk.
	walks, needsWalk bool
	sent             int64 // bytes of the values in the request
}

// large returns the bytes of the records and the request, or 0 if the share of the request or the call covers them.
func (z *responseSizer) large(op command.Op) (bytes int64) {
	switch r := op.(type) {
	case *pb.PutRequest:
		bytes = z.put(r)
	case *pb.DeleteRangeRequest:
		bytes = z.deleteRange(r)
	case *pb.TxnRequest:
		bytes = z.txn(r)
	}
	if z.view != nil {
		z.view.Close()
	}
	if bytes <= z.sent+budget.SmallBytes {
		return 0
	}
	return bytes + z.sent
}

func (z *responseSizer) put(r *pb.PutRequest) int64 {
	if z.sent += int64(len(r.Value)); !r.PrevKv {
		return 0
	}
	return z.query(mvcc.RangeQuery{Key: r.Key})
}

func (z *responseSizer) deleteRange(r *pb.DeleteRangeRequest) int64 {
	if !r.PrevKv {
		return 0
	}
	return z.query(mvcc.RangeQuery{Key: r.Key, End: r.RangeEnd})
}

func (z *responseSizer) txn(r *pb.TxnRequest) int64 {
	return max(z.branch(r.Success), z.branch(r.Failure))
}

func (z *responseSizer) branch(ops []*pb.RequestOp) (bytes int64) {
	for _, op := range ops {
		switch r := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			bytes += z.put(r.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			bytes += z.deleteRange(r.RequestDeleteRange)
		case *pb.RequestOp_RequestRange:
			bytes += z.query(state.Query(r.RequestRange))
		case *pb.RequestOp_RequestTxn:
			bytes += z.txn(r.RequestTxn)
		}
	}
	return bytes
}

func (z *responseSizer) query(q mvcc.RangeQuery) int64 {
	if z.needsWalk = z.needsWalk || len(q.End) > 0 && !z.walks; z.needsWalk {
		return 0
	}
	if z.view == nil {
		z.view = z.store.View()
	}
	bytes, _ := z.view.RangeBytes(q) // applying the write reports a record that cannot be read
	return bytes
}

// smallResponse reports whether the response of a write is known to need no share.
func (s *kvServer) smallResponse(op command.Op) bool {
	z := responseSizer{store: s.store}
	return z.large(op) == 0 && !z.needsWalk
}

// reserveResponse waits for the memory of a write's response, which is held copies times until the call ends.
func (s *kvServer) reserveResponse(ctx context.Context, op command.Op, copies int64) error {
	// A request that may not wait is a quick one, whose response is small. One without permission is refused when it is applied,
	// and must not learn a size.
	if !mayWait(ctx) || s.smallResponse(op) || s.authorize(ctx, op) != nil {
		return nil
	}
	z := responseSizer{store: s.store, walks: true}
	memory := s.gate.Reading(ctx, copies)
	err := memory.Need(z.large(op))
	traceStep(ctx, stepMemory, memory.Waited)
	return delayRefusal(ctx, err)
}
