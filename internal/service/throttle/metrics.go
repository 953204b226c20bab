package throttle

import (
	"maps"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/keelson-db/keelson/internal/state/quota"
)

// collector has a series for each limit that is set.
type collector struct {
	throttle       *Throttle
	max, used, met *prometheus.Desc
}

// Collector returns the metrics of the quotas.
func (t *Throttle) Collector() prometheus.Collector {
	labels := []string{"prefix", "user", "resource", "mode"}
	return &collector{
		throttle: t,
		max:      prometheus.NewDesc("keelson_quota_limit", "The limit of a quota: bytes, keys, or reads or writes per second.", labels, nil),
		used:     prometheus.NewDesc("keelson_quota_used", "The bytes or keys that a prefix with such a limit holds.", labels, nil),
		met: prometheus.NewDesc("keelson_quota_exceeded_total",
			"Requests to this member that a limit has refused or delayed, or that a rate in mode report would have.", labels, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	out <- c.max
	out <- c.used
	out <- c.met
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	c.throttle.mu.Lock()
	met := maps.Clone(c.throttle.met)
	c.throttle.mu.Unlock()
	for _, q := range c.throttle.quotas().List() {
		mode := "enforce"
		if q.ReportOnly {
			mode = "report"
		}
		used := map[quota.Resource]int64{quota.Bytes: q.Used.Bytes, quota.Keys: q.Used.Keys}
		for resource, most := range map[quota.Resource]int64{quota.Bytes: q.Max.Bytes, quota.Keys: q.Max.Keys, quota.Reads: q.MaxReads, quota.Writes: q.MaxWrites} {
			if most == 0 {
				continue
			}
			labels := []string{label(q.Prefix), label(q.User), string(resource), mode}
			out <- prometheus.MustNewConstMetric(c.max, prometheus.GaugeValue, float64(most), labels...)
			out <- prometheus.MustNewConstMetric(c.met, prometheus.CounterValue, float64(met[outcome{limit{q.Subject, resource}, q.ReportOnly}]), labels...)
			if n, ok := used[resource]; ok {
				out <- prometheus.MustNewConstMetric(c.used, prometheus.GaugeValue, float64(n), labels...)
			}
		}
	}
}

// label escapes a name as Go does, so that different names have different labels, which are valid UTF-8.
func label(name string) string {
	quoted := strconv.Quote(name)
	return quoted[1 : len(quoted)-1]
}
