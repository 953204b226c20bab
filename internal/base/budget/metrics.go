package budget

import "github.com/prometheus/client_golang/prometheus"

// Collectors returns the metrics of the budget.
func (b *Budget) Collectors() []prometheus.Collector {
	all := []prometheus.Collector{prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{Name: "keelson_memory_limit_bytes", Help: "The memory limit, set or derived."},
		func() float64 { return float64(b.Limit) })}
	for _, p := range b.pools() {
		labels := prometheus.Labels{"pool": p.name}
		gauge := func(name, help string, value func(PoolStatus) int64) {
			all = append(all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels},
				func() float64 { return float64(value(p.status())) }))
		}
		counter := func(name, help string, value func(PoolStatus) float64) {
			all = append(all, prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help, ConstLabels: labels},
				func() float64 { return value(p.status()) }))
		}
		gauge("keelson_memory_pool_capacity_bytes", "Memory for one kind of work.", func(s PoolStatus) int64 { return s.Capacity })
		gauge("keelson_memory_pool_used_bytes", "Memory that clients hold.", func(s PoolStatus) int64 { return s.Used })
		gauge("keelson_memory_waiting_requests", "Requests that wait for memory.", func(s PoolStatus) int64 { return int64(s.Waiting) })
		counter("keelson_memory_wait_seconds_total", "Time that requests have waited for memory.", func(s PoolStatus) float64 { return s.Waited.Seconds() })
		counter("keelson_memory_refused_total", "Requests refused for lack of memory.", func(s PoolStatus) float64 { return float64(s.Refused) })
		counter("keelson_memory_dropped_total", "Calls ended because their client stalled.", func(s PoolStatus) float64 { return float64(s.Dropped) })
	}
	return all
}
