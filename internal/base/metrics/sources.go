package metrics

import (
	"strconv"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Sources holds functions that return values maintained by other packages. Each is called once per scrape,
// from the scraper's goroutine, and must not block. A nil function counts as 0.
type Sources struct {
	HasLeader        func() float64 // 1 if a leader is known
	IsLeader         func() float64 // 1 if this member is the leader
	IsLearner        func() float64 // 1 if this member is a learner
	IsReplica        func() float64 // 1 if this member is a read replica
	Replicas         func() float64 // read replicas in the member list
	ReplicaLag       func() float64 // age in seconds of the oldest write that this read replica may lack
	ReplicaEntries   func() float64 // committed entries that this read replica is known to lack
	CommittedIndex   func() float64 // last raft index known to be committed
	AppliedIndex     func() float64 // last raft index applied to the state
	PendingProposals func() float64 // proposals waiting for their result
	Revision         func() float64 // current revision of the key space
	CompactRevision  func() float64 // last compacted revision
	Keys             func() float64 // live keys
	DBSize           func() float64 // bytes that count towards the quota
	DBSizeInUse      func() float64 // the part of DBSize that holds data
	DBGrowth         func() float64 // bytes per second by which DBSize grows, without what compactions remove again
	DBGrowthPeriod   func() float64 // seconds over which DBGrowth was measured
	Leases           func() float64 // leases that exist
	DiskBytes        func() float64 // bytes of the storage engine's files
	DiskAvailable    func() float64 // bytes that the disks of the data and of the raft log have left, the smaller number
	DiskLevel        func() float64 // 0 if disk space is ample, 1 if it is short, 2 if the disk is full
	HistoryLimit     func() float64 // bytes to which the archive may grow
	HistoryBytes     func() float64 // bytes of the archive of compacted changes
	DiskStall        func() float64 // seconds that a write or sync of these files has been blocked; 0 below 5
	OpenReads        func() float64 // open read views
	WatchStreams     func() float64 // open watch streams
	Watchers         func() float64 // watchers on all streams
	SlowWatchers     func() float64 // watchers that are behind and read history
	WatchLag         func() float64 // revisions that the slowest watcher still has to read
	PendingEvents    func() float64 // events waiting to be sent
	AuthRevision     func() float64 // revision of the authentication data
	Alarms           func() []Alarm // raised alarms
	ClusterVersion   func() string  // the cluster version as major.minor
}

// Alarm is a raised alarm of one member.
type Alarm struct {
	Member uint64
	Type   string // "NOSPACE" or "CORRUPT"
}

// SetSources sets the functions that further scrapes call. SetSources(Sources{}) releases the previous ones when
// their packages are closed.
func (s *Set) SetSources(from Sources) { s.sources.Store(&from) }

// sourceGauges registers a gauge for every function in Sources that returns a number.
func (b *builder) sourceGauges(sources *atomic.Pointer[Sources]) {
	for _, g := range []struct {
		name, help string
		source     func(*Sources) func() float64
	}{
		{"etcd_server_has_leader", "1 if a leader is known.", func(s *Sources) func() float64 { return s.HasLeader }},
		{"etcd_server_is_leader", "1 if this member is the leader.", func(s *Sources) func() float64 { return s.IsLeader }},
		{"etcd_server_is_learner", "1 if this member is a learner.", func(s *Sources) func() float64 { return s.IsLearner }},
		{"keelson_read_replica", "1 if this member is a read replica.",
			func(s *Sources) func() float64 { return s.IsReplica }},
		{"keelson_read_replicas", "Read replicas in the member list.",
			func(s *Sources) func() float64 { return s.Replicas }},
		{"keelson_read_replica_lag_seconds",
			"Age of the oldest write that this read replica may lack; up to 1 when it keeps up.",
			func(s *Sources) func() float64 { return s.ReplicaLag }},
		{"keelson_read_replica_lag_entries", "Committed log entries that this read replica is known to lack.",
			func(s *Sources) func() float64 { return s.ReplicaEntries }},
		{"etcd_server_proposals_committed_total", "Last raft index known to be committed.", func(s *Sources) func() float64 { return s.CommittedIndex }},
		{"etcd_server_proposals_applied_total", "Last raft index applied.", func(s *Sources) func() float64 { return s.AppliedIndex }},
		{"etcd_server_proposals_pending", "Proposals waiting for their result.", func(s *Sources) func() float64 { return s.PendingProposals }},
		{"etcd_debugging_mvcc_current_revision", "Current revision.", func(s *Sources) func() float64 { return s.Revision }},
		{"etcd_debugging_mvcc_compact_revision", "Last compacted revision.", func(s *Sources) func() float64 { return s.CompactRevision }},
		{"etcd_debugging_mvcc_keys_total", "Live keys.", func(s *Sources) func() float64 { return s.Keys }},
		{"etcd_mvcc_db_total_size_in_bytes", "Bytes of the database that count towards the quota.", func(s *Sources) func() float64 { return s.DBSize }},
		{"etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes of the database that hold data.", func(s *Sources) func() float64 { return s.DBSizeInUse }},
		{"keelson_mvcc_db_growth_bytes_per_second", "Growth of the database, without what compactions remove again.", func(s *Sources) func() float64 { return s.DBGrowth }},
		{"keelson_mvcc_db_growth_period_seconds", "Period over which the growth was measured.", func(s *Sources) func() float64 { return s.DBGrowthPeriod }},
		{"keelson_leases", "Leases that exist.", func(s *Sources) func() float64 { return s.Leases }},
		{"keelson_storage_disk_bytes", "Bytes of the storage engine's files.", func(s *Sources) func() float64 { return s.DiskBytes }},
		{"keelson_storage_disk_available_bytes", "Bytes that are left on the disk of the data or of the raft log, the smaller number.", func(s *Sources) func() float64 { return s.DiskAvailable }},
		{"keelson_storage_disk_pressure",
			"0 if disk space is ample, 1 if optional files give way, 2 if writes are refused.",
			func(s *Sources) func() float64 { return s.DiskLevel }},
		{"keelson_history_limit_bytes",
			"Bytes of compacted changes that may be kept: --history-max-bytes, or what the disk can spare.",
			func(s *Sources) func() float64 { return s.HistoryLimit }},
		{"keelson_history_bytes", "Bytes of the compacted changes that are kept for people; see --history-retention.", func(s *Sources) func() float64 { return s.HistoryBytes }},
		{"keelson_storage_disk_stall_seconds", "Seconds that a write or sync of the state or the raft log has been blocked; 0 below 5.", func(s *Sources) func() float64 { return s.DiskStall }},
		{"etcd_mvcc_db_open_read_transactions", "Open read views.", func(s *Sources) func() float64 { return s.OpenReads }},
		{"etcd_debugging_mvcc_watch_stream_total", "Open watch streams.", func(s *Sources) func() float64 { return s.WatchStreams }},
		{"etcd_debugging_mvcc_watcher_total", "Watchers on all streams.", func(s *Sources) func() float64 { return s.Watchers }},
		{"etcd_debugging_mvcc_slow_watcher_total", "Watchers that are behind and read history.", func(s *Sources) func() float64 { return s.SlowWatchers }},
		{"keelson_watch_lag_revisions", "Revisions that the slowest watcher still has to read from history.", func(s *Sources) func() float64 { return s.WatchLag }},
		{"etcd_debugging_mvcc_pending_events_total", "Events waiting to be sent.", func(s *Sources) func() float64 { return s.PendingEvents }},
		{"etcd_debugging_auth_revision", "Revision of the authentication data.", func(s *Sources) func() float64 { return s.AuthRevision }},
	} {
		b.gaugeFunc(g.name, g.help, func() float64 {
			if read := g.source(sources.Load()); read != nil {
				return read()
			}
			return 0
		})
	}
}

// maxAlarmSeries limits the number of exported alarms: an operator may raise one for any member ID.
const maxAlarmSeries = 64

// labelCollector exports one gauge with value 1 for each set of label values that read returns at a scrape.
type labelCollector struct {
	desc *prometheus.Desc
	read func() [][]string
}

// Describe implements prometheus.Collector.
func (c *labelCollector) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }

// Collect implements prometheus.Collector.
func (c *labelCollector) Collect(ch chan<- prometheus.Metric) {
	for _, values := range c.read() {
		ch <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, 1, values...)
	}
}

// alarms registers a metric with one series for each raised alarm.
func (b *builder) alarms(sources *atomic.Pointer[Sources]) {
	desc := prometheus.NewDesc("etcd_debugging_server_alarms", "1 for a raised alarm, by member and type.", []string{"server_id", "alarm_type"}, nil)
	register(b, &labelCollector{desc, func() (series [][]string) {
		if read := sources.Load().Alarms; read != nil {
			raised := read()
			for _, a := range raised[:min(len(raised), maxAlarmSeries)] {
				series = append(series, []string{strconv.FormatUint(a.Member, 16), a.Type})
			}
		}
		return series
	}})
}

// clusterVersion registers a metric with one series for the current cluster version, which a downgrade changes.
func (b *builder) clusterVersion(sources *atomic.Pointer[Sources]) {
	desc := prometheus.NewDesc("etcd_cluster_version", "The cluster version.", []string{"cluster_version"}, nil)
	register(b, &labelCollector{desc, func() [][]string {
		if read := sources.Load().ClusterVersion; read != nil {
			return [][]string{{read()}}
		}
		return nil
	}})
}

func (b *builder) gaugeFunc(name, help string, read func() float64) {
	register(b, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read))
}

// descriptors registers etcd's two gauges about file descriptors, which duplicate those of Prometheus's
// process collector.
func (b *builder) descriptors() {
	b.gaugeFunc("os_fd_used", "Open file descriptors.", openDescriptors)
	b.gaugeFunc("os_fd_limit", "Limit of open file descriptors.",
		func() float64 { return float64(DescriptorLimit()) })
}
