package rpc

import (
	"context"
	"errors"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/apicodec"
	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// kvServer implements the KV service. Reads use a read view, after a read index unless they are serializable;
// writes are proposed.
type kvServer struct {
	headers
	access
	spaceChecker
	usage    *usageRecorder
	gate     *admission.Gate
	readings sync.Pool // of *admission.Reading
	replica  Replica
	store    *mvcc.Store
	counts   *metrics.MVCC
	maxOps   int
	maxBytes int // of one command; also the approximate size of one page of a streamed range

	puts        *typedProposer[*pb.PutResponse]
	deletes     *typedProposer[*pb.DeleteRangeResponse]
	txns        *typedProposer[*pb.TxnResponse]
	compactions *typedProposer[*pb.CompactionResponse]

	rangeTook    metrics.Outcomes // of a range, including the read index
	readTxnTook  metrics.Outcomes // of a read-only transaction, including the read index
	viewReadTook metrics.Outcomes // of reading from the view alone
	pace         readPace
}

// quick reports whether a request takes little time on the goroutine that reads its connection. Identifying a caller may
// take long.
func (s *kvServer) quick(request any) bool {
	if s.view().Enabled() {
		return false
	}
	switch r := request.(type) {
	case *pb.RangeRequest:
		return quickRange(r) && !s.pace.slow()
	case *pb.TxnRequest:
		if !readOnly(r) {
			return s.smallResponse(r)
		}
		return !s.pace.slow() && len(r.Success)+len(r.Failure) <= maxQuickRanges &&
			everyOp(r, func(op *pb.RequestOp) bool { return quickRange(op.GetRequestRange()) })
	}
	return s.smallResponse(request)
}

// maxQuickRanges is how many ranges a quick transaction may have.
const maxQuickRanges = 8

// quickRange reports whether a range reads at most one key, at the latest revision.
func quickRange(r *pb.RangeRequest) bool { return len(r.RangeEnd) == 0 && r.Revision == 0 }

// rangeKeys returns the response as bytes: the store holds the records encoded.
func (s *kvServer) rangeKeys(ctx context.Context, r *pb.RangeRequest) (p plan[apicodec.Message], err error) {
	if err := checkRange(r); err != nil {
		return p, err
	}
	start := time.Now()
	p = plan[apicodec.Message]{replica: s.replica, readIndex: s.needsReadIndex(r.Serializable)}
	p.respond = func(_ state.Result, err error) (apicodec.Message, error) {
		var res *mvcc.RangeResult
		if err == nil {
			memory := s.newReading(ctx)
			defer s.readings.Put(memory)
			res, err = s.readRange(ctx, r, state.Query(r), memory, len(r.RangeEnd) > 0 && grpchttp2.TakesParts(ctx))
		}
		if errors.Is(err, admission.ErrWouldWait) {
			return nil, err
		}
		took := time.Since(start)
		s.rangeTook.Observe(took, err)
		traceRead(ctx, took)
		if err != nil {
			return nil, delayRefusal(ctx, err)
		}
		out := apicodec.RangeResponse{Header: s.headerAt(res.Rev), Result: res, More: res.More, Count: res.Count}
		if res.Rest == nil {
			return out.Encode(), nil
		}
		partial, err := out.EncodePartial(ctx)
		if err != nil {
			return nil, err // a nil *Partial would not be a nil Message
		}
		return partial, nil
	}
	return p, nil
}

// needsReadIndex reports whether a read has to wait until the next read view is linearizable.
func (s *kvServer) needsReadIndex(serializable bool) bool {
	return !serializable && !s.replica.CanReadNow()
}

// waitReadIndex waits until the next read view is linearizable; a serializable read does not wait.
func (s *kvServer) waitReadIndex(ctx context.Context, serializable bool) error {
	if serializable {
		return nil
	}
	return s.replica.LinearizableReadNotify(ctx)
}

// newReading begins a response without an allocation.
func (s *kvServer) newReading(ctx context.Context) *admission.Reading {
	memory, ok := s.readings.Get().(*admission.Reading)
	if !ok {
		memory = new(admission.Reading)
	}
	*memory = s.gate.Reading(ctx, 1)
	return memory
}

// readRange reads a range as soon as there is memory for it. With inParts, the result may have a Rest.
func (s *kvServer) readRange(
	ctx context.Context, r *pb.RangeRequest, q mvcc.RangeQuery, memory *admission.Reading, inParts bool,
) (res *mvcc.RangeResult, err error) {
	err = memory.Read(mayWait(ctx), func() (err error) {
		res, err = s.readFromView(ctx, r, q, memory, inParts)
		return err
	})
	traceStep(ctx, stepMemory, memory.Waited)
	if !errors.Is(err, admission.ErrWouldWait) {
		s.counts.Ranges.Inc()
	}
	return res, err
}

// openView opens a read view for a response.
func (s *kvServer) openView(memory *admission.Reading, inParts bool) *mvcc.View {
	view := s.store.View()
	view.LimitMemory(memory)
	if inParts {
		view.AllowRest()
	}
	return view
}

// readFromView reads a range from a new read view. The caller is authorized after the view is pinned.
func (s *kvServer) readFromView(
	ctx context.Context, r *pb.RangeRequest, q mvcc.RangeQuery, memory *admission.Reading, inParts bool,
) (*mvcc.RangeResult, error) {
	start := time.Now()
	view := s.openView(memory, inParts)
	defer view.Close()
	if err := s.authorizeRead(ctx, r); err != nil {
		return nil, err
	}
	res, err := view.Range(ctx, q)
	took := time.Since(start)
	if quickRange(r) {
		s.pace.record(took, s.store.SlowReads())
	}
	if !errors.Is(err, mvcc.ErrOutgrown) {
		s.viewReadTook.Observe(took, err)
	}
	traceStep(ctx, stepRead, took)
	return res, err
}

func (s *kvServer) put(ctx context.Context, r *pb.PutRequest) (p plan[*pb.PutResponse], err error) {
	if err := s.checkSpace(r); err != nil {
		return p, err
	}
	if err := checkPut(r); err != nil {
		return p, err
	}
	if err := s.reserveResponse(ctx, r, prevCopies); err != nil {
		return p, err
	}
	return s.puts.prepare(ctx, r)
}

func (s *kvServer) deleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (p plan[*pb.DeleteRangeResponse], err error) {
	if err := checkDelete(r); err != nil {
		return p, err
	}
	if err := s.reserveResponse(ctx, r, prevCopies); err != nil {
		return p, err
	}
	return s.deletes.prepare(ctx, r)
}

func (s *kvServer) txn(ctx context.Context, r *pb.TxnRequest) (p plan[*pb.TxnResponse], err error) {
	if err := s.checkSpace(r); err != nil {
		return p, err
	}
	if err := checkTxn(r, s.maxOps); err != nil {
		return p, err
	}
	if !readOnly(r) {
		if err := s.reserveResponse(ctx, r, txnCopies); err != nil {
			return p, err
		}
		return s.txns.prepare(ctx, r)
	}
	start := time.Now()
	p = plan[*pb.TxnResponse]{replica: s.replica, readIndex: s.needsReadIndex(serializable(r))}
	p.respond = func(_ state.Result, err error) (out *pb.TxnResponse, _ error) {
		if err = nothingProposedError(err); err == nil {
			memory := s.gate.Reading(ctx, txnCopies)
			err = memory.Read(mayWait(ctx), func() (err error) {
				out, err = s.readTxn(ctx, r, &memory)
				return err
			})
			if errors.Is(err, admission.ErrWouldWait) {
				return nil, err
			}
			traceStep(ctx, stepMemory, memory.Waited)
			s.counts.Txns.Inc()
		}
		took := time.Since(start)
		s.readTxnTook.Observe(took, err)
		traceRead(ctx, took)
		return out, delayRefusal(ctx, err)
	}
	return p, nil
}

// readTxn executes a read-only transaction without writing to the log.
func (s *kvServer) readTxn(ctx context.Context, r *pb.TxnRequest, memory *admission.Reading) (*pb.TxnResponse, error) {
	start := time.Now()
	defer func() { traceStep(ctx, stepRead, time.Since(start)) }()
	trace, traced := ctx.(*requestTrace)
	view := s.openView(memory, traced && grpchttp2.TakesParts(ctx))
	defer view.Close()
	if err := s.authorizeRead(ctx, r); err != nil {
		return nil, err
	}
	out, rests, err := state.ReadTxn(ctx, view, r)
	if err != nil {
		return nil, err
	}
	s.counts.Ranges.Add(uint64(len(out.Responses)))
	out.Header = s.headerAt(view.Rev())
	if rests != nil {
		trace.partial, err = apicodec.EncodePartialTxn(ctx, out, rests)
	}
	return out, err
}

func (s *kvServer) compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	if err := s.authorize(ctx, r); err != nil { // before checking alarms, as in etcd
		return nil, err
	}
	out, err := s.compactions.propose(ctx, r)
	if err == nil && r.Physical {
		err = errorAfterWrite(s.store.WaitGC(ctx, mvcc.Rev(r.Revision)))
	}
	return out, err
}
