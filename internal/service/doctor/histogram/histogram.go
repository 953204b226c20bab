// Package histogram computes with the histograms of durations that Prometheus metrics hold.
package histogram

import (
	"slices"
	"time"

	dto "github.com/prometheus/client_model/go"
)

// Durations is a histogram of durations.
type Durations struct {
	Count  int
	sum    time.Duration
	bounds []time.Duration // ascending
	upTo   []int           // how many durations are not longer than each bound
}

// Sum adds up series that have the same buckets, in seconds.
func Sum(all []*dto.Metric) (d Durations) {
	for _, series := range all {
		h := series.GetHistogram()
		d.Count += int(h.GetSampleCount())
		d.sum += time.Duration(h.GetSampleSum() * float64(time.Second))
		for i, b := range h.GetBucket() {
			if i == len(d.bounds) {
				d.bounds, d.upTo = append(d.bounds, time.Duration(b.GetUpperBound()*float64(time.Second))), append(d.upTo, 0)
			}
			d.upTo[i] += int(b.GetCumulativeCount())
		}
	}
	return d
}

// Since returns the durations that were recorded after an earlier sample.
func (d Durations) Since(before Durations) Durations {
	d.Count, d.sum, d.upTo = d.Count-before.Count, d.sum-before.sum, slices.Clone(d.upTo)
	for i := range min(len(before.upTo), len(d.upTo)) { // a restart removes series
		d.upTo[i] -= before.upTo[i]
	}
	return d
}

// Above returns how many durations are longer than a limit, which must be one of the bounds.
func (d Durations) Above(limit time.Duration) int {
	if i := slices.Index(d.bounds, limit); i >= 0 {
		return d.Count - d.upTo[i]
	}
	return 0
}

// Mean returns the mean duration; 0 without any.
func (d Durations) Mean() time.Duration {
	if d.Count == 0 {
		return 0
	}
	return d.sum / time.Duration(d.Count)
}

// Shortest returns the limits between which the shortest duration lies; both are 0 without any.
func (d Durations) Shortest() (least, most time.Duration) {
	for i, n := range d.upTo {
		if n > 0 {
			return least, d.bounds[i]
		}
		least = d.bounds[i]
	}
	if d.Count == 0 {
		return 0, 0
	}
	return least, least
}
