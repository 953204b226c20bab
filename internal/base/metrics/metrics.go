// Package metrics defines the Prometheus metrics of a server, with the names, types, labels and buckets that
// dashboards and alerts for etcd use. Metrics that etcd does not have start with keelson_.
//
// Each server has its own Set with its own registry, so that one process can run many servers. A Set has one
// struct per part of the server, with three kinds of metrics:
//
//   - Prometheus collectors, for events that are rare (leader changes, health checks) or happen once per batch
//     (durations of disk syncs);
//   - Counter, a padded atomic without labels, for events of every request;
//   - values that other packages maintain anyway (revision, database size, watchers). They are read at each scrape
//     through the functions in Sources and cost nothing in between.
//
// Goroutines: none. All methods are safe for concurrent use.
//
// Invariants: New creates every metric that alerts use, with the value 0. The labels of a series never
// change. The number of label values that come from clients is limited (see ClientRequests).
package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Set holds all metrics of one server. Its fields are set by New and never change.
type Set struct {
	// Registry is the source for scrapes. No metric is registered globally.
	Registry *prometheus.Registry
	// Own collects the server's own metrics: those of Registry except the ones about the Go runtime and the
	// process.
	Own *Group

	Server  *Server
	Disk    *Disk
	MVCC    *MVCC
	Lease   *Lease
	Network *Network
	Watch   *Watch
	GRPC    *GRPC
	Web     *Web

	sources atomic.Pointer[Sources]
}

// New returns the metrics of one server in a new registry, including those of the Go runtime and the process.
func New() *Set {
	s := &Set{Registry: prometheus.NewRegistry(), Own: new(Group)}
	s.sources.Store(&Sources{})
	b := &builder{registry: s.Registry, own: s.Own}

	s.Server = newServer(b)
	s.Disk = newDisk(b)
	s.MVCC = newMVCC(b)
	s.Lease = newLease(b)
	s.Network = newNetwork(b)
	s.Watch = newWatch(b)
	s.GRPC = newGRPC(b)
	s.Web = newWeb(b)
	b.sourceGauges(&s.sources)
	b.alarms(&s.sources)
	b.clusterVersion(&s.sources)
	b.descriptors()

	b.registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	return s
}

// Add registers metrics that another package keeps. It must be called before the first scrape.
func (s *Set) Add(all ...prometheus.Collector) {
	b := &builder{registry: s.Registry, own: s.Own}
	for _, c := range all {
		register(b, c)
	}
}

// builder creates and registers collectors. Registration panics if a name is registered twice, which only a
// bug in this package can cause; every test that calls New would detect it.
type builder struct {
	registry *prometheus.Registry
	own      *Group
}

// register registers and returns a collector.
func register[C prometheus.Collector](b *builder, c C) C {
	b.registry.MustRegister(c)
	b.own.all = append(b.own.all, c)
	return c
}

func (b *builder) counter(name, help string) prometheus.Counter {
	return register(b, prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help}))
}

func (b *builder) counterVec(name, help string, labels ...string) *prometheus.CounterVec {
	return register(b, prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels))
}

func (b *builder) gauge(name, help string) prometheus.Gauge {
	return register(b, prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help}))
}

func (b *builder) gaugeVec(name, help string, labels ...string) *prometheus.GaugeVec {
	return register(b, prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels))
}

func (b *builder) histogram(name, help string, buckets []float64) prometheus.Histogram {
	return register(b, prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}))
}

func (b *builder) histogramVec(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return register(b, prometheus.NewHistogramVec(
		prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels))
}

// exponential returns n bucket bounds. The first is start, and each further one is twice the previous.
func exponential(start float64, n int) []float64 {
	return prometheus.ExponentialBuckets(start, 2, n)
}
