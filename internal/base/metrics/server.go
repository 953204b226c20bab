package metrics

import (
	"runtime"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Server holds the metrics of raft, of applying requests, and of the process as a whole.
type Server struct {
	// LeaderChanges counts changes of the leader that this member has seen.
	LeaderChanges prometheus.Counter
	// HeartbeatFailures counts heartbeats that this member, as leader, sent more than two intervals late.
	HeartbeatFailures prometheus.Counter
	// LearnerPromoteFailures counts refused promotions, by reason.
	LearnerPromoteFailures *prometheus.CounterVec
	// LearnerPromoteSuccesses counts learners that were promoted to voters.
	LearnerPromoteSuccesses prometheus.Counter
	// SlowApply counts requests that took longer to apply than the configured threshold.
	SlowApply prometheus.Counter
	// ApplyDuration is the time to apply a request, by version, op and success. Frequent callers use
	// ApplyOutcomes.
	ApplyDuration *prometheus.HistogramVec
	// RangeDuration is the time of a range on the state, by success.
	RangeDuration *prometheus.HistogramVec
	// RequestDuration is the time of a request including raft, by type and success.
	RequestDuration *prometheus.HistogramVec
	// ProposalsFailed counts proposals that timed out or were dropped.
	ProposalsFailed prometheus.Counter
	// SlowReadIndex counts slow ReadIndex requests of linearizable reads.
	SlowReadIndex prometheus.Counter
	// ReadIndexFailed counts failed ReadIndex requests of linearizable reads.
	ReadIndexFailed prometheus.Counter
	// Quota is the effective space quota in bytes.
	Quota prometheus.Gauge
	// ClientRequests counts requests by the client's API version.
	ClientRequests *ClientRequests
	// HealthSuccess counts /health responses of "true".
	HealthSuccess prometheus.Counter
	// HealthFailures counts /health responses of "false".
	HealthFailures prometheus.Counter
	// Healthcheck is 1 if the last run of a livez or readyz check passed, by type and name.
	Healthcheck *prometheus.GaugeVec
	// Healthchecks counts runs of livez and readyz checks by type, name and status.
	Healthchecks *prometheus.CounterVec

	version, productVersion, goVersion, id, features *prometheus.GaugeVec
}

func newServer(b *builder) *Server {
	s := &Server{
		LeaderChanges:           b.leaderChanges(),
		HeartbeatFailures:       b.counter("etcd_server_heartbeat_send_failures_total", "Heartbeats that this member sent late as leader."),
		LearnerPromoteFailures:  b.counterVec("etcd_server_learner_promote_failures", "Learner promotions refused, by reason.", "Reason"),
		LearnerPromoteSuccesses: b.counter("etcd_server_learner_promote_successes", "Learners promoted to voters."),
		SlowApply:               b.counter("etcd_server_slow_apply_total", "Requests that took longer to apply than the configured threshold."),
		ProposalsFailed:         b.counter("etcd_server_proposals_failed_total", "Proposals that timed out or were dropped."),
		SlowReadIndex:           b.counter("etcd_server_slow_read_indexes_total", "Slow ReadIndex requests of linearizable reads."),
		ReadIndexFailed:         b.counter("etcd_server_read_indexes_failed_total", "Failed ReadIndex requests of linearizable reads."),
		Quota:                   b.gauge("etcd_server_quota_backend_bytes", "Effective space quota in bytes."),
		ClientRequests:          newClientRequests(b),
		HealthSuccess:           b.counter("etcd_server_health_success", "Healthy responses of /health."),
		HealthFailures:          b.counter("etcd_server_health_failures", "Unhealthy responses of /health."),
		Healthcheck:             b.gaugeVec("etcd_server_healthcheck", "1 if the last run of this check passed.", "type", "name"),
		Healthchecks:            b.counterVec("etcd_server_healthchecks_total", "Runs of the health checks, by result.", "type", "name", "status"),

		version:        b.gaugeVec("etcd_server_version", "The version this server reports.", "server_version"),
		productVersion: b.gaugeVec("keelson_build_info", "Always 1, with Keelson's own version as label.", "version"),
		goVersion:      b.gaugeVec("etcd_server_go_version", "The Go version this server was built with.", "server_go_version"),
		id:             b.gaugeVec("etcd_server_id", "The member ID in hexadecimal.", "server_id"),
		features:       b.gaugeVec("etcd_server_feature_enabled", "1 for an enabled feature gate.", "name", "stage"),
	}
	b.gauge("etcd_server_snapshot_apply_in_progress_total", "1 while a received snapshot is being applied.")
	s.ApplyDuration = b.histogramVec("etcd_server_apply_duration_seconds",
		"Time to apply one request to the state.", exponential(0.0001, 20), "version", "op", "success")
	s.RangeDuration = b.histogramVec("etcd_server_range_duration_seconds",
		"Time of one range on the state.", exponential(0.0001, 20), "success")
	s.RequestDuration = b.histogramVec("etcd_server_request_duration_seconds",
		"Time of one request, including raft.", exponential(0.001, 14), "type", "success")
	b.gaugeFunc("keelson_time_seconds", "Unix time of the member's clock.", func() float64 { return float64(time.Now().UnixNano()) / 1e9 })
	s.goVersion.WithLabelValues(runtime.Version()).Set(1)
	return s
}

// SetIdentity sets the member ID, the etcd version and Keelson's own version that are exported.
func (s *Server) SetIdentity(id uint64, version, productVersion string) {
	s.id.Reset()
	s.id.WithLabelValues(strconv.FormatUint(id, 16)).Set(1)
	s.version.Reset()
	s.version.WithLabelValues(version).Set(1)
	s.productVersion.Reset()
	s.productVersion.WithLabelValues(productVersion).Set(1)
}

// SetFeature exports whether a feature gate is enabled. The stage is "ALPHA" or "BETA".
func (s *Server) SetFeature(name, stage string, on bool) {
	value := 0.0
	if on {
		value = 1
	}
	s.features.WithLabelValues(name, stage).Set(value)
}

// Outcomes is a duration histogram split by success. Its labels are already looked up, so that observing
// costs no lookup.
type Outcomes struct {
	ok, failed prometheus.Observer
}

// Observe records the duration of an operation and whether it failed.
func (o Outcomes) Observe(took time.Duration, err error) {
	if err != nil {
		o.failed.Observe(took.Seconds())
		return
	}
	o.ok.Observe(took.Seconds())
}

// outcomes returns the Outcomes of v, whose last label is success.
func outcomes(v *prometheus.HistogramVec, labels ...string) Outcomes {
	with := func(success string) prometheus.Observer {
		return v.WithLabelValues(append(labels[:len(labels):len(labels)], success)...)
	}
	return Outcomes{ok: with("true"), failed: with("false")}
}

// ApplyOutcomes returns the histogram of the time to apply an operation, such as "Put", "Txn" or
// "LeaseGrant".
func (s *Server) ApplyOutcomes(op string) Outcomes { return outcomes(s.ApplyDuration, "v3", op) }

// RangeOutcomes returns the histogram of the time of ranges on the state.
func (s *Server) RangeOutcomes() Outcomes { return outcomes(s.RangeDuration) }

// RequestOutcomes returns the histogram of the time of a type of request, such as "Range" or "Put", including
// raft.
func (s *Server) RequestOutcomes(kind string) Outcomes { return outcomes(s.RequestDuration, kind) }
