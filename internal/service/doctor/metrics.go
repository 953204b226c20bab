package doctor

import (
	"fmt"
	"io"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/keelson-db/keelson/internal/service/doctor/histogram"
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

// histogram returns the durations that a metric has recorded since the start of the member.
func (s *Metrics) histogram(name, label string) histogram.Durations {
	return histogram.Sum(s.series(name, label))
}

// between returns the durations that were recorded between the two samples of a member.
func (m *Member) between(name, label string) histogram.Durations {
	return m.Last.histogram(name, label).Since(m.First.histogram(name, label))
}

// perSecond returns by how much a counter grew between the two samples.
func (m *Member) perSecond(name string) float64 {
	passed := m.Last.At.Sub(m.First.At).Seconds()
	if passed <= 0 {
		return 0
	}
	return (m.Last.value(name, "") - m.First.value(name, "")) / passed
}
