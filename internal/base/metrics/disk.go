package metrics

import "github.com/prometheus/client_golang/prometheus"

// Disk holds the metrics of the raft log and the storage engine. As in etcd's alerts, "wal" is the raft log
// and "backend" the storage engine.
//
// Metrics that only apply to a bbolt file or a v2 snapshot are registered but stay empty, so that dashboards
// show a flat line instead of an error.
type Disk struct {
	// WALFsync is the time of a sync of the raft log.
	WALFsync prometheus.Histogram
	// WALWrite is the time of a write to the raft log, without the sync.
	WALWrite prometheus.Histogram
	// WALWriteBytes is the number of bytes written to the raft log.
	WALWriteBytes *Counter
	// BackendCommit is the time of a commit to the log or to the storage engine. etcd's alerts expect it to include
	// a sync, and here only the log has one.
	BackendCommit prometheus.Histogram
	// BackendSnapshot is the time to send a backup snapshot.
	BackendSnapshot prometheus.Histogram
}

func newDisk(b *builder) *Disk {
	d := &Disk{
		WALFsync: b.histogram("etcd_disk_wal_fsync_duration_seconds",
			"Time of one sync of the raft log.", exponential(0.001, 14)),
		WALWrite: b.histogram("etcd_disk_wal_write_duration_seconds",
			"Time of one write to the raft log, without the sync.", exponential(0.001, 14)),
		WALWriteBytes: b.hotGauge("etcd_disk_wal_write_bytes_total", "Bytes written to the raft log."),
		BackendCommit: b.histogram("etcd_disk_backend_commit_duration_seconds",
			"Time of one commit to the log, with its sync, or to the storage engine.", exponential(0.001, 14)),
		BackendSnapshot: b.histogram("etcd_disk_backend_snapshot_duration_seconds",
			"Time to send one backup snapshot.", exponential(.01, 17)),
	}
	b.histogram("etcd_disk_backend_defrag_duration_seconds", "Time of one defragmentation.", exponential(.1, 13))
	b.gauge("etcd_disk_defrag_inflight", "1 while a defragmentation runs.")
	b.histogram("etcd_snap_db_fsync_duration_seconds", "Time to sync a received database snapshot.",
		exponential(0.001, 14))
	b.histogram("etcd_snap_db_save_total_duration_seconds", "Time to save a received database snapshot.",
		exponential(0.1, 10))
	b.histogram("etcd_snap_fsync_duration_seconds", "Time to sync a raft snapshot record.", exponential(0.001, 14))
	for _, name := range []string{
		"etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
		"etcd_debugging_disk_backend_commit_spill_duration_seconds",
		"etcd_debugging_disk_backend_commit_write_duration_seconds",
		"etcd_debugging_snap_save_marshalling_duration_seconds",
		"etcd_debugging_snap_save_total_duration_seconds",
	} {
		b.histogram(name, "Always empty: the storage engine does not have this phase.", exponential(0.001, 14))
	}
	return d
}
