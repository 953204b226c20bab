package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// cacheLine is the size of a processor's cache line in bytes.
const cacheLine = 64

// Counter is a monotonic counter for the most frequent events: adding is one atomic instruction without an
// interface call. It fills a cache line, so that cores that update neighbouring counters do not slow each
// other down.
type Counter struct {
	n atomic.Uint64
	_ [cacheLine - 8]byte
}

// Inc adds one.
func (c *Counter) Inc() { c.n.Add(1) }

// Add adds n.
func (c *Counter) Add(n uint64) { c.n.Add(n) }

// Value returns the current value.
func (c *Counter) Value() uint64 { return c.n.Load() }

// hotCounter returns a Counter that is exported under name.
func (b *builder) hotCounter(name, help string) *Counter {
	c := new(Counter)
	register(b, prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 {
		return float64(c.Value())
	}))
	return c
}

// hotGauge returns a Counter that is exported as a gauge. Some of etcd's sums are gauges, and recording rules
// may depend on the type.
func (b *builder) hotGauge(name, help string) *Counter {
	c := new(Counter)
	b.gaugeFunc(name, help, func() float64 { return float64(c.Value()) })
	return c
}
