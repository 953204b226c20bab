package doctor

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// rewindReportTime is how long a new timeline is a finding.
const rewindReportTime = 24 * time.Hour

// The metrics about the timeline of a SQL datastore.
const (
	timelineMetric       = "keelson_datastore_timeline_timestamp_seconds"
	rewindRevisionMetric = "keelson_datastore_rewind_revision"
	rewindTimeMetric     = "keelson_datastore_rewind_timestamp_seconds"
	lostWritesMetric     = "keelson_datastore_lost_writes_timestamp_seconds"
)

// checkTimeline finds a SQL database that has recently gone back.
func checkTimeline(f *Facts) []Finding {
	var witness *Member // of the newest timeline, with the most of the lost writes
	for _, m := range f.measured() {
		began := m.Last.value(timelineMetric, "")
		if witness == nil || began > witness.Last.value(timelineMetric, "") ||
			began == witness.Last.value(timelineMetric, "") && m.Last.value(lostWritesMetric, "") > witness.Last.value(lostWritesMetric, "") {
			witness = m
		}
	}
	if witness == nil || f.Now.Sub(witness.Last.time(timelineMetric, "")) > rewindReportTime {
		return nil
	}
	s := witness.Last
	one := Finding{
		ID: "datastore-rewound", Severity: Warning, Certainty: Certain,
		Happened: fmt.Sprintf("The SQL database went back to %s, and a new timeline began at %s.", s.state("kept"), localTime(s.time(timelineMetric, ""))),
		Advice:   "No running server and no backup has the lost writes. Start the servers that are stopped, with their data directories, and ask again.",
	}
	const afresh = "Watchers have been told to read everything again."
	lost, copied := s.time(rewindTimeMetric, "lost"), s.time(lostWritesMetric, "")
	switch {
	case !lost.IsZero() && !copied.After(lost):
		one.Meaning = fmt.Sprintf("It has lost acknowledged writes up to %s. %s", s.state("lost"), afresh)
	case !copied.IsZero():
		one.Meaning = fmt.Sprintf("It has lost acknowledged writes up to %s. %s", localTime(copied), afresh)
	default:
		one.Certainty = Possible
		one.Happened = fmt.Sprintf("A new timeline began at %s with %s, because the SQL database is a restored copy or a promoted standby.",
			localTime(s.time(timelineMetric, "")), s.state("kept"))
		one.Meaning = "Later writes are lost, if there were any. " + afresh
		one.Advice = "No running server and no backup knows of such writes. Stopped servers may: start them with their data directories, and ask again."
		if s.label(timelineMetric, "evidence") == "operator" {
			one.Severity = Note
			one.Happened = fmt.Sprintf("An operator began a new timeline at %s with %s.", localTime(s.time(timelineMetric, "")), s.state("kept"))
		}
	}
	if !copied.IsZero() {
		one.Advice, one.Command = adviseRestore(witness)
	}
	one.Advice += " This finding ends after a day."
	return []Finding{one}
}

// adviseRestore says how to restore the lost writes from the backup that a server knows.
func adviseRestore(m *Member) (advice, command string) {
	store := m.Last.label(lostWritesMetric, "store")
	advice = fmt.Sprintf("A backup has the state of %s. The command makes all keys what they were then, which also takes back what was written since: "+
		"it lists the changes and asks first. A longer prefix limits it, and with --skip-changed it only adds missing keys.",
		localTime(m.Last.time(lostWritesMetric, "")))
	if strings.HasPrefix(store, "file:") {
		advice += fmt.Sprintf(" Run it on the machine of %s.", m)
	}
	if m.Last.label(lostWritesMetric, "encrypted") == "true" {
		advice += " Add the --encryption-key of the servers."
	}
	return advice, fmt.Sprintf("keelson restore --from %s --cluster %s --prefix ''", shellQuoted(store), shellQuoted(m.Last.label(lostWritesMetric, "backup")))
}

// state describes the state that the database has kept or lost.
func (s *Metrics) state(name string) string {
	revision, at := int64(s.value(rewindRevisionMetric, name)), s.time(rewindTimeMetric, name)
	switch {
	case revision == 0:
		return localTime(at)
	case at.IsZero():
		return fmt.Sprintf("revision %d", revision)
	}
	return fmt.Sprintf("revision %d of %s", revision, localTime(at))
}

// time returns the value of a metric that is a time; the zero time if it is 0.
func (s *Metrics) time(name, label string) time.Time {
	if seconds := s.value(name, label); seconds != 0 {
		return time.UnixMilli(int64(math.Round(seconds * 1000)))
	}
	return time.Time{}
}

// label returns the value of a label in the first series of a metric that has it.
func (s *Metrics) label(name, label string) string {
	for _, series := range s.series(name, "") {
		for _, l := range series.GetLabel() {
			if l.GetName() == label {
				return l.GetValue()
			}
		}
	}
	return ""
}

func localTime(at time.Time) string { return at.Local().Format(time.DateTime) }

// shellQuoted returns a text as one word of a shell.
func shellQuoted(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
