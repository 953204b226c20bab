// Package throttle enforces the rates of quotas on one member, and reports who meets a quota there, also as metrics.
// What a prefix may hold is enforced by package quota, when a command is applied.
//
// A rate allows a burst of one second's requests. Further ones get a later turn, in the order of their arrival. A
// request that does not use its turn takes nothing from any rate.
//
// Goroutines: none. A Throttle is safe for concurrent use.
//
// Limits: maxDelay.
package throttle

import (
	"bytes"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// limit is one limit of one quota.
type limit struct {
	subject  quota.Subject
	resource quota.Resource
}

// outcome is a limit that a request has met.
type outcome struct {
	limit
	reportOnly bool
}

// Rate is a limit on requests per second.
type Rate struct {
	limit
	perSecond  int64
	reportOnly bool
}

// Throttle is the state of the rates on one member.
type Throttle struct {
	quotas func() *quota.View
	held   *meter.HeldBack

	mu   sync.Mutex
	view *quota.View        // for which paid and met were last pruned
	paid map[Rate]time.Time // until when the admitted requests have used up a rate
	met  map[outcome]int64  // requests since the start
}

// New returns a Throttle for the quotas that a function returns. It records in held whom they hold back.
func New(quotas func() *quota.View, held *meter.HeldBack) *Throttle {
	return &Throttle{quotas: quotas, held: held, paid: map[Rate]time.Time{}, met: map[outcome]int64{}}
}

// Active reports whether there is any quota. It is cheap.
func (t *Throttle) Active() bool { return t.quotas().Len() > 0 }

// Rates returns the rates that apply to a request of a user. A range counts for the prefixes of its first key. A transaction
// counts once for each rate that one of its operations has, in either branch. Deletes and health checks have none.
func (t *Throttle) Rates(user string, request any) []Rate {
	s := search{view: t.quotas()}
	if user != "" {
		s.own = s.view.Get(quota.Subject{User: user})
	}
	switch r := request.(type) {
	case *pb.RangeRequest:
		if !isHealthCheck(r) {
			s.operation(r.Key, quota.Reads)
		}
	case *pb.PutRequest:
		s.operation(r.Key, quota.Writes)
	case *pb.TxnRequest:
		s.txn(r, writes(r))
	}
	return s.found
}

// isHealthCheck reports whether a range is the probe of etcdctl or of Kubernetes, whose key has its prefix in front.
func isHealthCheck(r *pb.RangeRequest) bool {
	return len(r.RangeEnd) == 0 && (string(r.Key) == "health" || bytes.HasSuffix(r.Key, []byte("/health")))
}

// writes reports whether a transaction has a put or a delete.
func writes(r *pb.TxnRequest) bool {
	write := func(op *pb.RequestOp) bool {
		return op.GetRequestPut() != nil || op.GetRequestDeleteRange() != nil || writes(op.GetRequestTxn())
	}
	return slices.ContainsFunc(r.GetSuccess(), write) || slices.ContainsFunc(r.GetFailure(), write)
}

// search collects the rates of a request.
type search struct {
	view  *quota.View
	own   *quota.Quota // of the user, or nil
	found []Rate
}

// txn leaves out the single keys that a write reads, because that is how clients learn the outcome of the write.
func (s *search) txn(r *pb.TxnRequest, isWrite bool) {
	for _, op := range slices.Concat(r.Success, r.Failure) {
		switch op := op.GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			if !isWrite || len(op.RequestRange.GetRangeEnd()) > 0 {
				s.operation(op.RequestRange.GetKey(), quota.Reads)
			}
		case *pb.RequestOp_RequestPut:
			s.operation(op.RequestPut.GetKey(), quota.Writes)
		case *pb.RequestOp_RequestTxn:
			s.txn(op.RequestTxn, isWrite)
		}
	}
}

func (s *search) operation(key []byte, resource quota.Resource) {
	if s.own != nil {
		s.add(s.own, resource)
	}
	for q := range s.view.Covering(key) {
		s.add(q, resource)
	}
}

func (s *search) add(q *quota.Quota, resource quota.Resource) {
	r := Rate{limit{q.Subject, resource}, q.MaxWrites, q.ReportOnly}
	if resource == quota.Reads {
		r.perSecond = q.MaxReads
	}
	if r.perSecond > 0 && !slices.Contains(s.found, r) {
		s.found = append(s.found, r)
	}
}
