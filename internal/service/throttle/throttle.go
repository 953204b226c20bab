// Package throttle enforces the rates of quotas on one member, remembers which clients have met a quota there, and
// reports both, also as metrics. What a prefix may hold is enforced by package quota, when a command is applied.
//
// A rate allows a burst of one second's requests. A request that is refused takes nothing from any rate.
//
// Goroutines: none. A Throttle is safe for concurrent use.
//
// Limits: maxHeldBack and heldBackPeriod.
package throttle

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// ErrRate is returned (wrapped) for a request beyond a rate.
var ErrRate = errors.New("keelson: rate limit exceeded")

// limit is one limit of one quota.
type limit struct {
	subject  quota.Subject
	resource quota.Resource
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

	mu   sync.Mutex
	view *quota.View         // for which paid and met were last pruned
	paid map[limit]time.Time // until when the admitted requests have used up a rate
	met  map[outcome]int64   // requests since the start
	held heldBack
}

// New returns a Throttle for the quotas that a function returns.
func New(quotas func() *quota.View) *Throttle {
	return &Throttle{quotas: quotas, paid: map[limit]time.Time{}, met: map[outcome]int64{}}
}

// Active reports whether there is any quota. It is cheap.
func (t *Throttle) Active() bool { return t.quotas().Len() > 0 }

// Rates returns the rates that apply to a request of a user. A range counts for the prefixes of its first key. A transaction
// counts once for each rate that one of its operations has, in either branch. Deletes have none.
func (t *Throttle) Rates(user string, request any) []Rate {
	s := search{view: t.quotas()}
	if user != "" {
		s.own = s.view.Get(quota.Subject{User: user})
	}
	switch r := request.(type) {
	case *pb.RangeRequest:
		s.operation(r.Key, quota.Reads)
	case *pb.PutRequest:
		s.operation(r.Key, quota.Writes)
	case *pb.TxnRequest:
		s.txn(r)
	}
	return s.found
}

// search collects the rates of a request.
type search struct {
	view  *quota.View
	own   *quota.Quota // of the user, or nil
	found []Rate
}

func (s *search) txn(r *pb.TxnRequest) {
	for _, op := range slices.Concat(r.Success, r.Failure) {
		switch op := op.GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			s.operation(op.RequestRange.GetKey(), quota.Reads)
		case *pb.RequestOp_RequestPut:
			s.operation(op.RequestPut.GetKey(), quota.Writes)
		case *pb.RequestOp_RequestTxn:
			s.txn(op.RequestTxn)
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

// Admit counts a request for its rates, or refuses it with ErrRate.
func (t *Throttle) Admit(by meter.Client, rates []Rate) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.prune()
	now := time.Now()
	for _, r := range rates {
		if _, ok := t.pay(r, now); !ok && !r.reportOnly {
			t.record(by, outcome{r.limit, false}, now)
			return fmt.Errorf(`%w: %v may have %d %s per second on each member; the request was not executed: send it again later, or raise the limit with "keelson quota set"`,
				ErrRate, r.subject, r.perSecond, r.resource)
		}
	}
	for _, r := range rates {
		if until, ok := t.pay(r, now); ok {
			t.paid[r.limit] = until
		} else {
			t.record(by, outcome{r.limit, true}, now)
		}
	}
	return nil
}

// pay returns until when a rate would be used up after another request, and whether that is within its burst.
func (t *Throttle) pay(r Rate, now time.Time) (until time.Time, ok bool) {
	ahead := max(t.paid[r.limit].Sub(now), 0) + time.Second/time.Duration(r.perSecond)
	return now.Add(ahead), ahead <= time.Second
}

// Refused records a command for which a prefix had no room.
func (t *Throttle) Refused(by meter.Client, e *quota.ExceededError) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.prune()
	t.record(by, outcome{limit{e.Subject, e.Resource}, false}, time.Now())
}

// prune forgets the quotas that were removed.
func (t *Throttle) prune() {
	if view := t.quotas(); view != t.view {
		t.view = view
		maps.DeleteFunc(t.paid, func(l limit, _ time.Time) bool { return view.Get(l.subject) == nil })
		maps.DeleteFunc(t.met, func(o outcome, _ int64) bool { return view.Get(o.subject) == nil })
	}
}
