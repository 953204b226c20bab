package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/doctor/histogram"
)

const (
	// slowSync is how long a sync of the raft log takes on a slow disk. It is a bound of the histogram's buckets.
	slowSync = 128 * time.Millisecond
	// minSlowSyncs is how many slow syncs are no accident (count), and minSlowShare which part of all syncs.
	minSlowSyncs, minSlowShare = 3, 0.05
	// fsyncs is the histogram of the syncs of the raft log.
	fsyncs = "etcd_disk_wal_fsync_duration_seconds"
)

// slow reports whether the syncs are those of a slow disk.
func slow(d histogram.Durations) bool {
	above := d.Above(slowSync)
	return above >= minSlowSyncs && float64(above) >= minSlowShare*float64(d.Count)
}

// checkDisks finds disks that are stalled, slow or full.
func checkDisks(f *Facts) (found []Finding) {
	for _, m := range f.measured() {
		stall := time.Duration(m.Last.value("keelson_storage_disk_stall_seconds", "")) * time.Second
		now, always := m.between(fsyncs, ""), m.Last.histogram(fsyncs, "")
		switch {
		case stall > 0:
			found = append(found, Finding{
				ID: "disk-stalled", Severity: Critical, Certainty: Certain, Members: names([]*Member{m}),
				Happened: fmt.Sprintf("A write to the disk of %s has not returned for %v.", m, stall),
				Meaning:  "The member fails its health checks, and a leader transfers its leadership. Acknowledged writes are not lost.",
				Advice:   "Check the disk and its driver on the member's machine. If it does not recover, replace the member; if the cluster has no other member, restore a backup.",
				Command:  "dmesg --level err,warn | tail",
			})
		case slow(now):
			found = append(found, slowDisk(f, m, now, Certain, "in the last seconds"))
		case now.Count < minSlowSyncs && slow(always) && 2*always.Above(slowSync) > always.Count:
			found = append(found, slowDisk(f, m, always, Possible, "since its start; there were hardly any in the last seconds"))
		}
		found = append(found, checkDiskSpace(m)...)
	}
	return found
}

func slowDisk(f *Facts, m *Member, syncs histogram.Durations, certainty Certainty, when string) Finding {
	meaning := "Writes wait for the disks of a majority, so this follower alone delays none. It would as leader, or after a failure."
	if f.leader() == m {
		meaning = "It is the leader: writes wait for its disk, or for those of all other members."
	} else if m.Replica {
		meaning = "It is a read replica: only its own clients wait for its disk."
	}
	return Finding{
		ID: "disk-slow", Severity: Warning, Certainty: certainty, Members: names([]*Member{m}),
		Happened: fmt.Sprintf("The disk of %s is slow: %d of %d syncs of the raft log took more than %v, and %v on average, %s.",
			m, syncs.Above(slowSync), syncs.Count, slowSync, syncs.Mean().Round(time.Millisecond), when),
		Meaning: meaning,
		Advice: "Find the process that competes for the disk on the member's machine, or stop the member, move its raft log to a faster disk and " +
			"add --wal-dir to its flags.",
		Command: "pidstat -d 5 1",
	}
}

// minDiskSpace is the free space below which a disk counts as nearly full (bytes). A raft log and the compactions of the
// storage engine need some hundred MiB at any time.
const minDiskSpace = 512 << 20

// checkDiskSpace finds a disk on which the data cannot grow up to the quota.
func checkDiskSpace(m *Member) []Finding {
	left := int64(m.Last.value("keelson_storage_disk_available_bytes", ""))
	quota, used := m.space()
	finding := Finding{
		ID: "disk-nearly-full", Severity: Critical, Certainty: Certain, Members: names([]*Member{m}),
		Happened: fmt.Sprintf("The disk of %s has only %s left.", m, units.FormatSize(left)),
		Meaning:  "When the disk is nearly used up, the member shortens its history, and then refuses writes.",
		Advice:   "Free space on the disk, but never delete files of the member's state or raft log.",
		Command:  "df -h",
	}
	switch {
	case m.diskFull():
		finding.ID, finding.Happened = "disk-full", fmt.Sprintf("The disk of %s is full.", m)
		finding.Meaning = "The member refuses writes that need space, and continues by itself when there is space again. The other members " +
			"accept writes as long as those that have space are a quorum."
	case m.Last.value("keelson_storage_disk_pressure", "") > 0:
		finding.Meaning = "The member shortens its history, and has no room to verify a backup. It refuses writes " +
			"if the disk fills further."
	case left == 0: // unknown
		return nil
	case left >= minDiskSpace && left >= quota-used:
		return nil
	case left >= minDiskSpace:
		finding.ID, finding.Severity = "disk-smaller-than-quota", Warning
		finding.Meaning = fmt.Sprintf("The data may still grow by %s before the space quota protects the member. The disk is full before, and then the "+
			"member refuses writes.", units.FormatSize(quota-used))
		finding.Advice = "Give the member a larger disk, or start all members with a smaller --quota-backend-bytes."
	}
	return []Finding{finding}
}

// diskFull reports whether the member refuses writes because of its disk.
func (m *Member) diskFull() bool {
	return m.Status != nil && slices.Contains(m.Status.Errors, keelsonpb.DiskFullProblem)
}

// space returns the quota and the size that counts for it (bytes). The quota is 0 if there is none.
func (m *Member) space() (quota, used int64) {
	return max(0, int64(m.Last.value("etcd_server_quota_backend_bytes", ""))), int64(m.Last.value("etcd_mvcc_db_total_size_in_bytes", ""))
}

const (
	// nearlyUsed is the part of the quota from which on it counts as nearly used, as in the alert KeelsonQuotaNearlyUsed.
	nearlyUsed = 0.85
	// maxForecast is how far ahead a full quota is worth a warning.
	maxForecast = 14 * 24 * time.Hour
	// forecastFactor is how much longer than the observed period a forecast may reach.
	forecastFactor = 50
	// compactionPeriod is the period over which growth must be observed if history is compacted. Kubernetes compacts
	// every five minutes; in between the data always grows.
	compactionPeriod = 15 * time.Minute
)

// checkQuota finds a space quota that is nearly used, or will be.
func checkQuota(f *Facts) []Finding {
	measured := withoutReplicas(f.measured()) // their quotas raise no alarm
	if len(measured) == 0 || len(alarmed(f, "NOSPACE")) > 0 {
		return nil
	}
	// All members have the same data. One that has run longer knows more about its growth.
	m := slices.MaxFunc(measured, func(a, b *Member) int {
		return cmp.Compare(a.Last.value("keelson_mvcc_db_growth_period_seconds", ""), b.Last.value("keelson_mvcc_db_growth_period_seconds", ""))
	})
	quota, used := m.space()
	if quota == 0 {
		return nil
	}
	finding := Finding{
		ID: "quota-nearly-used", Severity: Warning, Certainty: Certain,
		Happened: fmt.Sprintf("The data uses %d %% of the space quota: %s of %s.", 100*used/quota, units.FormatSize(used), units.FormatSize(quota)),
		Meaning:  "When the quota is used up, the cluster refuses all writes that need space.",
		Advice: "Delete keys that are not needed and compact the history. If it grows again, start the members with " +
			"--auto-compaction-retention=1h, or with a larger --quota-backend-bytes.",
		Command: "keelson etcdctl compact " + fmt.Sprint(f.revision()), needsLeader: true,
	}
	if float64(used) >= nearlyUsed*float64(quota) {
		return []Finding{finding}
	}
	growth := m.Last.value("keelson_mvcc_db_growth_bytes_per_second", "")
	period := time.Duration(m.Last.value("keelson_mvcc_db_growth_period_seconds", "") * float64(time.Second))
	compacted := m.Last.value("etcd_debugging_mvcc_compact_revision", "") > 0
	if growth <= 0 || compacted && period < compactionPeriod {
		return nil
	}
	left := float64(quota-used) / growth // seconds
	if left > min(maxForecast, forecastFactor*period).Seconds() {
		return nil
	}
	finding.ID, finding.Certainty = "quota-full-soon", Likely
	if left > 5*period.Seconds() {
		finding.Certainty = Possible
	}
	finding.Happened = fmt.Sprintf("The space quota of %s will be full %s: the data has %s and grows by %s per hour, measured over %v.",
		units.FormatSize(quota), when(f.Now, time.Duration(left*float64(time.Second))), units.FormatSize(used), units.FormatSize(int64(growth*3600)), period.Round(time.Second))
	if !compacted {
		finding.Happened += " Its history has never been compacted."
	}
	return []Finding{finding}
}

// alarmed returns the alarms of a kind.
func alarmed(f *Facts, kind string) (found []string) {
	for _, m := range f.answering() {
		for _, text := range m.Status.Errors {
			if _, raised := parseAlarm(text); raised == kind {
				found = append(found, text)
			}
		}
	}
	return found
}

// when names a time in the future as people do.
func when(now time.Time, after time.Duration) string {
	at := now.Add(after)
	switch {
	case after < time.Hour:
		return fmt.Sprintf("in %s, at %s", plural(max(1, int(after.Minutes())), "minute"), at.Format("15:04"))
	case at.YearDay() == now.YearDay():
		return "today at about " + at.Format("15:00")
	case after < 6*24*time.Hour:
		return "on " + at.Format("Monday") + " at about " + at.Format("15:00")
	}
	return "on " + at.Format("Monday, 2 January")
}

const (
	// minOpenFiles is the lowest limit of open files that is enough for a few thousand clients (count).
	minOpenFiles = 4096
	// crowdedFiles is the part of the limit from which on it counts as nearly reached.
	crowdedFiles = 0.8
)

// checkOpenFiles finds a limit of open files that is low or nearly reached.
func checkOpenFiles(f *Facts) (found []Finding) {
	for _, m := range f.measured() {
		limit, used := int(m.Last.value("os_fd_limit", "")), int(m.Last.value("os_fd_used", ""))
		crowded := float64(used) >= crowdedFiles*float64(limit)
		if limit <= 0 || limit >= minOpenFiles && !crowded {
			continue
		}
		finding := Finding{
			ID: "open-files-limit-low", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
			Happened: fmt.Sprintf("%s may open only %d files, and %d are open.", m, limit, used),
			Meaning:  "Each client connection is an open file. When the limit is reached, new clients wait until others leave.",
			Advice:   "Raise the limit: LimitNOFILE=65536 in the systemd unit, or \"ulimit -n 65536\" in the shell that starts the member. Then restart it.",
			Command:  "systemctl edit keelson",
		}
		found = append(found, finding)
	}
	return found
}
