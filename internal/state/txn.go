package state

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/condition"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// txnPath is the branch that a transaction executes, including the branches of nested transactions. It is chosen
// on the state before the first write.
type txnPath struct {
	succeeded bool
	ops       []*pb.RequestOp
	nested    []txnPath // one for each op that is a transaction, in order
}

func compareToPath(look condition.Reader, r *pb.TxnRequest) (txnPath, error) {
	ok, err := condition.All(look, r.Compare)
	if err != nil {
		return txnPath{}, err
	}
	p := txnPath{succeeded: ok, ops: r.Failure}
	if ok {
		p.ops = r.Success
	}
	for _, op := range p.ops {
		inner := op.GetRequestTxn()
		if inner == nil {
			continue
		}
		in, err := compareToPath(look, inner)
		if err != nil {
			return txnPath{}, err
		}
		p.nested = append(p.nested, in)
	}
	return p, nil
}

// txn executes a transaction: it chooses the path, checks all of it, and only then writes.
func (m *Machine) txn(tx *mvcc.Tx, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	p, err := compareToPath(tx, r)
	if err != nil {
		return nil, err
	}
	if err := m.checkPath(tx, p); err != nil {
		return nil, err
	}
	if err := m.chargeTxn(tx, p); err != nil {
		return nil, err
	}
	m.counts.Txns++
	return m.applyPath(tx, p)
}

// checkPath returns the first error of a chosen path, on the state before the transaction.
func (m *Machine) checkPath(tx *mvcc.Tx, p txnPath) error {
	nested := p.nested
	for _, op := range p.ops {
		var err error
		switch r := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			err = m.checkPut(tx, r.RequestPut)
		case *pb.RequestOp_RequestRange:
			err = checkRev(mvcc.Rev(r.RequestRange.Revision), tx.StartRev(), m.writer.CompactRev())
		case *pb.RequestOp_RequestTxn:
			err = m.checkPath(tx, nested[0])
			nested = nested[1:]
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRev returns an error for revisions that do not exist yet or are compacted; 0 and less mean the current
// one.
func checkRev(rev, current, compacted mvcc.Rev) error {
	switch {
	case rev > current:
		return mvcc.ErrFutureRev
	case rev > 0 && rev < compacted:
		return mvcc.ErrCompacted
	}
	return nil
}

// applyPath executes a checked path.
func (m *Machine) applyPath(tx *mvcc.Tx, p txnPath) (*pb.TxnResponse, error) {
	response := &pb.TxnResponse{Succeeded: p.succeeded, Responses: make([]*pb.ResponseOp, len(p.ops))}
	nested := p.nested
	for i, op := range p.ops {
		answer := new(pb.ResponseOp)
		switch r := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			one, err := m.put(tx, r.RequestPut)
			if err != nil {
				return nil, memberFailure(err)
			}
			one.Header = txHeader(tx)
			answer.Response = &pb.ResponseOp_ResponsePut{ResponsePut: one}
		case *pb.RequestOp_RequestDeleteRange:
			one, err := m.deleteRange(tx, r.RequestDeleteRange)
			if err != nil {
				return nil, memberFailure(err)
			}
			one.Header = txHeader(tx)
			answer.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: one}
		case *pb.RequestOp_RequestRange:
			m.counts.Ranges++
			one, err := m.txRange(tx, r.RequestRange)
			if err != nil {
				return nil, memberFailure(err)
			}
			answer.Response = &pb.ResponseOp_ResponseRange{ResponseRange: one}
		case *pb.RequestOp_RequestTxn:
			one, err := m.applyPath(tx, nested[0])
			if err != nil {
				return nil, err
			}
			nested = nested[1:]
			one.Header = new(pb.ResponseHeader)
			answer.Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: one}
		}
		response.Responses[i] = answer
	}
	return response, nil
}

// memberFailure converts an error on a checked path into a failure of this member. It is not an error of the command,
// because the transaction may have written some of its changes. The error is not wrapped, so that isCommandError
// cannot find a command's error in the chain.
func memberFailure(err error) error {
	return errors.New("execute a transaction that was validated: " + err.Error())
}

func (m *Machine) txRange(tx *mvcc.Tx, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if m.unanswered {
		return new(pb.RangeResponse), nil
	}
	result, err := tx.Range(Query(r))
	if err != nil {
		return nil, err
	}
	return rangeResponse(result)
}

// txHeader returns the header of a put or delete within a transaction, with the revision of the transaction's
// writes.
func txHeader(tx *mvcc.Tx) *pb.ResponseHeader {
	rev := tx.StartRev()
	if tx.Changed() {
		rev++
	}
	return &pb.ResponseHeader{Revision: int64(rev)}
}

// ReadTxn executes a read-only transaction on a view, without the log. Both branches may contain only ranges.
// If one of them has a mvcc.Rest, ReadTxn also returns that of each range, and the caller must close them.
func ReadTxn(ctx context.Context, view *mvcc.View, r *pb.TxnRequest) (*pb.TxnResponse, []*mvcc.Rest, error) {
	p, err := compareToPath(view, r)
	if err != nil {
		return nil, nil, err
	}
	for _, op := range p.ops {
		if err := checkRev(mvcc.Rev(op.GetRequestRange().GetRevision()), view.Rev(), view.CompactRev()); err != nil {
			return nil, nil, err
		}
	}
	response := &pb.TxnResponse{Succeeded: p.succeeded, Responses: make([]*pb.ResponseOp, len(p.ops))}
	var rests []*mvcc.Rest
	for i, op := range p.ops {
		result, err := view.Range(ctx, Query(op.GetRequestRange()))
		var one *pb.RangeResponse
		if err == nil {
			if result.Rest != nil {
				rests = append(rests, make([]*mvcc.Rest, len(p.ops)-len(rests))...)
				rests[i] = result.Rest
			}
			one, err = rangeResponse(result)
		}
		if err != nil {
			mvcc.CloseRests(rests...)
			return nil, nil, err
		}
		response.Responses[i] = &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: one}}
	}
	return response, rests, nil
}
