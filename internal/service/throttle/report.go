package throttle

import (
	"time"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/quota"
)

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
