package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// Timeline describes how the current timeline of a SQL datastore began. Times are Unix milliseconds, and unknown values
// are 0.
type Timeline struct {
	Evidence               string
	Began                  int64
	KeptRevision, KeptTime int64 // of the state that the database had
	LostRevision, LostTime int64 // of the newest state that it has lost
	Copy                   LostWrites
}

// LostWrites is a backup with writes that the database has lost.
type LostWrites struct {
	Store, Cluster string // as for the restore command; empty if there is none
	Encrypted      bool
	Time           int64 // of its last write
}

// AddTimeline adds the metrics of a timeline that is not the first one of its datastore.
func (s *Set) AddTimeline(t Timeline) {
	add := func(name, help string, labels prometheus.Labels, value float64) {
		opts := prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}
		s.Registry.MustRegister(prometheus.NewGaugeFunc(opts, func() float64 { return value }))
	}
	add("keelson_datastore_timeline_timestamp_seconds",
		"Time at which the SQL datastore began a new timeline, because the database had gone back.",
		prometheus.Labels{"evidence": t.Evidence}, float64(t.Began)/1000)
	state := func(name string, revision, at int64) {
		labels := prometheus.Labels{"state": name}
		add("keelson_datastore_rewind_revision", "Revision of the state that the database kept then, "+
			"and of the newest one that it lost; 0 if it is not known.",
			labels, float64(revision))
		add("keelson_datastore_rewind_timestamp_seconds",
			"Time of the last write in these states; 0 if it is not known.", labels, float64(at)/1000)
	}
	state("kept", t.KeptRevision, t.KeptTime)
	state("lost", t.LostRevision, t.LostTime)
	if c := t.Copy; c.Store != "" {
		add("keelson_datastore_lost_writes_timestamp_seconds",
			"Time of the last write in the backup that has the most of the lost writes.",
			prometheus.Labels{"store": c.Store, "backup": c.Cluster, "encrypted": strconv.FormatBool(c.Encrypted)},
			float64(c.Time)/1000)
	}
}
