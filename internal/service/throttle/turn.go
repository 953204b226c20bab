package throttle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// maxDelay is how far ahead turns are given. With more, fewer calls would be refused, and more would hold memory.
const maxDelay = time.Minute

// ErrRate is returned (wrapped) for a request whose turn would come after its deadline.
var ErrRate = errors.New("keelson: rate limit exceeded")

// Turn is the time at which a request that a rate holds back may go on. A nil Turn is now.
type Turn struct {
	throttle *Throttle
	rates    []Rate // that have counted the request
	at       time.Time
	refusal  error // set if the turn would come too late; no rate has counted the request then
}

// Take counts a request for its rates and returns its turn. It takes over the slice.
// A zero deadline means that the request has none.
func (t *Throttle) Take(by meter.Client, rates []Rate, deadline time.Time) *Turn {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.prune()
	now := time.Now()
	latest, counted := now, rates[:0]
	for _, r := range rates {
		at := t.paidAfter(r, now).Add(-time.Second) // the burst
		if !at.After(now) {
			counted = append(counted, r)
			continue
		}
		t.record(by, outcome{r.limit, r.reportOnly})
		if r.reportOnly {
			continue
		}
		if at.Sub(now) > maxDelay || !deadline.IsZero() && at.After(deadline) {
			return &Turn{refusal: r.exceeded()}
		}
		counted = append(counted, r)
		if at.After(latest) {
			latest = at
		}
	}
	for _, r := range counted {
		t.paid[r] = t.paidAfter(r, now)
	}
	if latest.Equal(now) {
		return nil
	}
	return &Turn{throttle: t, rates: counted, at: latest}
}

// paidAfter returns until when a rate would be used up after one more request.
func (t *Throttle) paidAfter(r Rate, now time.Time) time.Time {
	return now.Add(max(t.paid[r].Sub(now), 0) + r.interval())
}

func (r Rate) interval() time.Duration { return time.Second / time.Duration(r.perSecond) }

func (r Rate) exceeded() error {
	return fmt.Errorf(`%w: %v may have %d %s per second on each member, and too many are waiting; the request was `+
		`not executed: send it again later, or raise the limit with "keelson quota set"`,
		ErrRate, r.subject, r.perSecond, r.resource)
}

// Wait returns when the turn has come. Its error wraps ErrRate, or is that of the context.
func (t *Turn) Wait(ctx context.Context) error {
	if t == nil {
		return nil
	}
	if t.refusal != nil || ctxtime.Sleep(ctx, time.Until(t.at)) {
		return t.refusal
	}
	t.throttle.mu.Lock()
	defer t.throttle.mu.Unlock()
	for _, r := range t.rates {
		t.throttle.paid[r] = t.throttle.paid[r].Add(-r.interval())
	}
	return ctx.Err()
}

// Refused records a command for which a prefix had no room.
func (t *Throttle) Refused(by meter.Client, e *quota.ExceededError) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.prune()
	t.record(by, outcome{limit{e.Subject, e.Resource}, false})
}

// record counts a request that has met a limit. The mutex is held.
func (t *Throttle) record(by meter.Client, o outcome) {
	t.met[o]++
	why := meter.Cause{Limit: string(o.resource), ReportOnly: o.reportOnly}
	why.QuotaPrefix, why.QuotaUser = o.subject.Prefix, o.subject.User
	t.held.Record(by, why, meter.Counts{Requests: 1})
}

// prune forgets the quotas that were removed.
func (t *Throttle) prune() {
	if view := t.quotas(); view != t.view {
		t.view = view
		maps.DeleteFunc(t.paid, func(r Rate, _ time.Time) bool { return view.Get(r.subject) == nil })
		maps.DeleteFunc(t.met, func(o outcome, _ int64) bool { return view.Get(o.subject) == nil })
	}
}
