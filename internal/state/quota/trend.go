package quota

import "time"

const (
	// trendPeriod is the least time between two samples of a prefix's use (milliseconds).
	trendPeriod = 10 * 60 * 1000
	// minTrendWindow keeps the first writes to a new quota from counting as a steep trend (milliseconds).
	minTrendWindow = 60 * 1000
)

// sample is the use at a time, in milliseconds since 1970.
type sample struct {
	at   int64
	used Amount
}

// trend holds the last two samples. They use the times of log entries, so they are the same on all members.
type trend struct{ older, newer sample }

// at returns the trend advanced to the time now. The caller must store the result before each change of the usage.
func (t trend) at(now int64, used Amount) trend {
	switch age := now - t.newer.at; {
	case age < -trendPeriod: // a clock was corrected
		return trend{sample{now, used}, sample{now, used}}
	case age >= 2*trendPeriod: // nothing has changed for a whole period, or there would be a later sample
		return trend{sample{now - trendPeriod, used}, sample{now, used}}
	case age >= trendPeriod:
		return trend{t.newer, sample{now, used}}
	}
	return t
}

// GrowthPerHour returns how fast the prefix has grown in the last 10 to 30 minutes, or since it was counted.
func (q *Quota) GrowthPerHour(now time.Time) (bytes, keys float64) {
	if q.Counting() {
		return 0, 0
	}
	from := q.trend.at(now.UnixMilli(), q.Used).older
	hours := float64(max(now.UnixMilli()-from.at, minTrendWindow)) / float64(time.Hour.Milliseconds())
	growth := q.Used.minus(from.used)
	return float64(growth.Bytes) / hours, float64(growth.Keys) / hours
}
