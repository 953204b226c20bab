package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Backup is the state of a store for the continuous backup.
type Backup struct {
	UpToDate   bool          // a restore with this member's keys would be at most a few seconds behind the member
	Lag        time.Duration // age of the oldest applied entry that a restore would not include
	Failing    bool          // the backup cannot be restored, written or checked
	KeyMissing bool          // a part of the backup needs a key that this member lacks
	GapEnd     time.Time     // end of the last period that cannot be restored; zero if there is none
	Proven     time.Time     // when it was last restored and found equal to the cluster; zero if it never was
	Unproven   bool          // the last attempt to restore it has failed
}

// AddBackup adds the metrics of a store for the continuous backup. read is called at each scrape.
func (s *Set) AddBackup(store string, read func() Backup) {
	add := func(name, help string, value func(Backup) float64) {
		s.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: name, ConstLabels: prometheus.Labels{"store": store}, Help: help,
		}, func() float64 { return value(read()) }))
	}
	flag := func(name, help string, set func(Backup) bool) {
		add(name, help, func(b Backup) float64 {
			if set(b) {
				return 1
			}
			return 0
		})
	}
	timestamp := func(name, help string, at func(Backup) time.Time) {
		add(name, help, func(b Backup) float64 { return float64(max(at(b).UnixMilli(), 0)) / 1000 })
	}
	flag("keelson_backup_up_to_date",
		"1 if a restore of the continuous backup with this member's keys is at most three seconds behind this member.",
		func(b Backup) bool { return b.UpToDate })
	add("keelson_backup_lag_seconds", "Age of the oldest change that this member has applied and a restore of the "+
		"continuous backup does not reach; 0 if there is none.",
		func(b Backup) float64 { return b.Lag.Seconds() })
	flag("keelson_backup_failing", "1 if the continuous backup cannot be restored, written or checked by this member.",
		func(b Backup) bool { return b.Failing })
	flag("keelson_backup_key_missing",
		"1 if a part of the continuous backup needs an encryption key that this member lacks.",
		func(b Backup) bool { return b.KeyMissing })
	timestamp("keelson_backup_gap_end_timestamp_seconds",
		"End of the last period that cannot be restored from the continuous backup; 0 if there is none.",
		func(b Backup) time.Time { return b.GapEnd })
	timestamp("keelson_backup_proven_timestamp_seconds",
		"Time at which the continuous backup was last restored and found equal to the cluster; 0 if it never was.",
		func(b Backup) time.Time { return b.Proven })
	flag("keelson_backup_unproven",
		"1 if the last attempt of this member to restore the continuous backup for a check has failed.",
		func(b Backup) bool { return b.Unproven })
}
