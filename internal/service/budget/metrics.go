package budget

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/keelson-db/keelson/internal/service/meter"
)

// kindMetrics are the metrics of one Kind.
type kindMetrics struct {
	used, waiting            prometheus.Gauge
	waited, refused, dropped prometheus.Counter
}

func options(kind Kind, name, help string) prometheus.Opts {
	return prometheus.Opts{Name: name, Help: help, ConstLabels: prometheus.Labels{"pool": string(kind)}}
}

func newMetrics() map[Kind]kindMetrics {
	all := map[Kind]kindMetrics{}
	for _, kind := range []Kind{Requests, Reads, Watches, Snapshots, Calls} {
		gauge := func(name, help string) prometheus.Gauge {
			return prometheus.NewGauge(prometheus.GaugeOpts(options(kind, name, help)))
		}
		counter := func(name, help string) prometheus.Counter {
			return prometheus.NewCounter(prometheus.CounterOpts(options(kind, name, help)))
		}
		all[kind] = kindMetrics{
			used:    gauge("keelson_memory_pool_used_bytes", "Memory that clients hold."),
			waiting: gauge("keelson_memory_waiting_requests", "Requests that wait for memory."),
			waited:  counter("keelson_memory_wait_seconds_total", "Time that requests have waited for memory."),
			refused: counter("keelson_memory_refused_total", "Requests refused for lack of memory."),
			dropped: counter("keelson_memory_dropped_total", "Calls ended because their client stalled."),
		}
	}
	return all
}

// Collectors returns the metrics of the budget.
func (b *Budget) Collectors() []prometheus.Collector {
	limit := prometheus.GaugeOpts{Name: "keelson_memory_limit_bytes", Help: "The memory limit, set or derived."}
	all := []prometheus.Collector{prometheus.NewGaugeFunc(limit, func() float64 { return float64(b.Limit()) })}
	for kind, m := range b.metrics {
		size := Limit.work
		if kind == Calls {
			size = Limit.Quarter
		}
		o := options(kind, "keelson_memory_pool_capacity_bytes", "The budget, which all pools but calls share.")
		capacity := prometheus.NewGaugeFunc(prometheus.GaugeOpts(o), func() float64 { return float64(size(b.Limit())) })
		all = append(all, capacity, m.used, m.waiting, m.waited, m.refused, m.dropped)
	}
	return all
}

// record counts that a client was held back.
func (b *Budget) record(h Holder, kind Kind, counts meter.Counts) {
	m := b.metrics[kind]
	m.waited.Add(counts.Waited.Seconds())
	m.refused.Add(float64(counts.Refused))
	m.dropped.Add(float64(counts.Dropped))
	b.HeldBack.Record(h.Client, meter.Cause{Limit: "memory", Pool: string(kind)}, counts)
}
