package throttle

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/state/quota"
)

const (
	// heldBackPeriod is how long a client is remembered at least; it is forgotten after twice as long.
	heldBackPeriod = 30 * time.Second
	// maxHeldBack bounds the pairs of a client and a limit in one period (count). Further clients count as one without a name.
	maxHeldBack = 256
)

// outcome is a limit that a request has met.
type outcome struct {
	limit
	reportOnly bool
}

type clientOutcome struct {
	meter.Client
	outcome
}

// heldBack counts the requests that have met a limit, in the present period and the one before.
type heldBack struct {
	period          time.Time
	present, before map[clientOutcome]int64
}

func (h *heldBack) advance(now time.Time) {
	period := now.Truncate(heldBackPeriod)
	if period.Equal(h.period) {
		return
	}
	if period.Sub(h.period) != heldBackPeriod {
		h.present = nil
	}
	h.period, h.present, h.before = period, map[clientOutcome]int64{}, h.present
}

func (t *Throttle) record(by meter.Client, o outcome, now time.Time) {
	t.met[o]++
	t.held.advance(now)
	key := clientOutcome{by, o}
	if t.held.present[key] == 0 && len(t.held.present) >= maxHeldBack {
		key.Client = meter.Client{}
	}
	t.held.present[key]++
}

// HeldBack returns the clients that have met a quota in the last 30 to 60 seconds, the most affected one first.
func (t *Throttle) HeldBack() (list []*keelsonpb.HeldBack) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held.advance(time.Now())
	sums := maps.Clone(t.held.present)
	for key, n := range t.held.before {
		sums[key] += n
	}
	for key, n := range sums {
		list = append(list, &keelsonpb.HeldBack{
			Address: key.Address, User: key.User, Limit: string(key.resource), Requests: n,
			QuotaPrefix: []byte(key.subject.Prefix), QuotaUser: key.subject.User, ReportOnly: key.reportOnly,
		})
	}
	slices.SortFunc(list, func(a, b *keelsonpb.HeldBack) int { return cmp.Compare(b.Requests, a.Requests) })
	return list
}

// Quotas returns all quotas with their use and trend.
func (t *Throttle) Quotas() (list []*keelsonpb.Quota) {
	for _, q := range t.quotas().List() {
		list = append(list, Describe(&q))
	}
	return list
}

// Describe converts a quota to the type of the API.
func Describe(q *quota.Quota) *keelsonpb.Quota {
	out := &keelsonpb.Quota{
		Prefix: []byte(q.Prefix), User: q.User, MaxBytes: q.Max.Bytes, MaxKeys: q.Max.Keys, MaxReads: q.MaxReads, MaxWrites: q.MaxWrites,
		ReportOnly: q.ReportOnly, Bytes: q.Used.Bytes, Keys: q.Used.Keys, Counting: q.Counting(),
	}
	out.BytesPerHour, out.KeysPerHour = q.GrowthPerHour(time.Now())
	return out
}
