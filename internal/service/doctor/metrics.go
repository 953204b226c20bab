package doctor

import (
	"fmt"
	"io"
	"slices"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Metrics is one sample of the metrics of a member. Metrics that a member does not have count as 0.
type Metrics struct {
	At       time.Time
	families map[string]*dto.MetricFamily
}

// parseMetrics reads the text format of Prometheus.
func parseMetrics(at time.Time, text io.Reader) (*Metrics, error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(text)
	if err != nil {
		return nil, fmt.Errorf("read metrics: %w", err)
	}
	return &Metrics{at, families}, nil
}

// value returns the sum of the series of a metric that have the given label value; with "" all have it.
func (s *Metrics) value(name, label string) (sum float64) {
	for _, series := range s.series(name, label) {
		sum += series.GetCounter().GetValue() + series.GetGauge().GetValue() + series.GetUntyped().GetValue()
	}
	return sum
}

// series returns the series of a metric that have the given label value; with "" all have it.
func (s *Metrics) series(name, label string) (found []*dto.Metric) {
	for _, series := range s.families[name].GetMetric() {
		matches := label == ""
		for _, l := range series.GetLabel() {
			matches = matches || l.GetValue() == label
		}
		if matches {
			found = append(found, series)
		}
	}
	return found
}

// durations is a histogram of durations.
type durations struct {
	count  int
	sum    time.Duration
	bounds []time.Duration // ascending
	upTo   []int           // how many durations are not longer than each bound
}

// histogram returns the durations that a metric has recorded since the start of the member.
func (s *Metrics) histogram(name, label string) (d durations) {
	for _, series := range s.series(name, label) {
		h := series.GetHistogram()
		d.count += int(h.GetSampleCount())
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

// between returns the durations that were recorded between the two samples of a member.
func (m *Member) between(name, label string) durations {
	d, before := m.Last.histogram(name, label), m.First.histogram(name, label)
	d.count, d.sum = d.count-before.count, d.sum-before.sum
	for i := range min(len(before.upTo), len(d.upTo)) { // a restart removes series
		d.upTo[i] -= before.upTo[i]
	}
	return d
}

// above returns how many durations are longer than a limit, which must be one of the bounds.
func (d durations) above(limit time.Duration) int {
	if i := slices.Index(d.bounds, limit); i >= 0 {
		return d.count - d.upTo[i]
	}
	return 0
}

// mean returns the mean duration; 0 without any.
func (d durations) mean() time.Duration {
	if d.count == 0 {
		return 0
	}
	return d.sum / time.Duration(d.count)
}

// shortest returns the limits between which the shortest duration lies; both are 0 without any.
func (d durations) shortest() (least, most time.Duration) {
	for i, n := range d.upTo {
		if n > 0 {
			return least, d.bounds[i]
		}
		least = d.bounds[i]
	}
	if d.count == 0 {
		return 0, 0
	}
	return least, least
}

// perSecond returns by how much a counter grew between the two samples.
func (m *Member) perSecond(name string) float64 {
	passed := m.Last.At.Sub(m.First.At).Seconds()
	if passed <= 0 {
		return 0
	}
	return (m.Last.value(name, "") - m.First.value(name, "")) / passed
}
