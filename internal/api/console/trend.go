package console

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

const (
	// trendLength is how far back the charts reach.
	trendLength = time.Hour
	// trendInterval is the time between two points, and watchedInterval the least one while a page asks for them.
	trendInterval, watchedInterval = 10 * time.Second, 2 * time.Second
	// latencyQuantile is the share of operations that the charted latency covers.
	latencyQuantile = 0.99
)

// point is one moment of the charts. Rates and latencies are those since the point before.
type point struct {
	UnixMilli int64   `json:"time"`
	Puts      float64 `json:"puts"` // per second
	Deletes   float64 `json:"deletes"`
	Sync      float64 `json:"sync,omitempty"` // in seconds; 0 if there was none
	Apply     float64 `json:"apply,omitempty"`
	Data      float64 `json:"data"` // in bytes
	Files     float64 `json:"files"`
}

// trend keeps the points of the last trendLength in memory. It is safe for concurrent use.
type trend struct {
	metrics prometheus.Gatherer

	mu     sync.Mutex
	last   reading
	points []point
}

// reading has the metrics of one moment.
type reading struct {
	at                         time.Time
	puts, deletes, data, files float64
	syncs, applies             histogram
}

// histogram counts observations.
type histogram struct {
	count float64
	upTo  map[float64]float64 // by upper bound
}

func read(metrics prometheus.Gatherer) reading {
	families, _ := metrics.Gather() // a collector that fails leaves the others
	series := map[string][]*dto.Metric{}
	for _, f := range families {
		series[f.GetName()] = f.Metric
	}
	return reading{
		at: time.Now(), puts: sum(series["etcd_mvcc_put_total"]), deletes: sum(series["etcd_mvcc_delete_total"]),
		data: sum(series["etcd_mvcc_db_total_size_in_bytes"]), files: sum(series["keelson_storage_disk_bytes"]),
		syncs: merge(series["etcd_disk_wal_fsync_duration_seconds"]), applies: merge(series["etcd_server_apply_duration_seconds"]),
	}
}

func sum(series []*dto.Metric) (total float64) {
	for _, m := range series {
		total += m.GetCounter().GetValue() + m.GetGauge().GetValue()
	}
	return total
}

func merge(series []*dto.Metric) histogram {
	h := histogram{upTo: map[float64]float64{}}
	for _, m := range series {
		h.count += float64(m.GetHistogram().GetSampleCount())
		for _, b := range m.GetHistogram().GetBucket() {
			h.upTo[b.GetUpperBound()] += float64(b.GetCumulativeCount())
		}
	}
	return h
}

// quantileSince estimates latencyQuantile of the observations since an earlier state, as Prometheus does; 0 without any.
func (h histogram) quantileSince(before histogram) float64 {
	rank := latencyQuantile * (h.count - before.count)
	if rank <= 0 {
		return 0
	}
	var low, below float64
	for _, high := range slices.Sorted(maps.Keys(h.upTo)) {
		upTo := h.upTo[high] - before.upTo[high]
		if upTo >= rank {
			return low + (high-low)*(rank-below)/(upTo-below)
		}
		low, below = high, upTo
	}
	return low
}

// record adds a point, unless the last one is younger than watchedInterval.
func (t *trend) record() {
	t.mu.Lock()
	before := t.last
	t.mu.Unlock()
	if time.Since(before.at) < watchedInterval {
		return
	}
	now := read(t.metrics)
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.last.at.Equal(before.at) {
		return // another caller was faster
	}
	if t.last = now; before.at.IsZero() {
		return
	}
	passed := now.at.Sub(before.at).Seconds()
	t.points = slices.DeleteFunc(t.points, func(p point) bool { return now.at.Sub(time.UnixMilli(p.UnixMilli)).Abs() > trendLength })
	t.points = append(t.points, point{
		UnixMilli: now.at.UnixMilli(), Puts: (now.puts - before.puts) / passed, Deletes: (now.deletes - before.deletes) / passed,
		Sync: now.syncs.quantileSince(before.syncs), Apply: now.applies.quantileSince(before.applies), Data: now.data, Files: now.files,
	})
}

// after returns the points after a time, up to the present.
func (t *trend) after(unixMilli int64) []point {
	t.record()
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(append([]point{}, t.points...), func(p point) bool { return p.UnixMilli <= unixMilli })
}
