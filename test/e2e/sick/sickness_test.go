package sick

import (
	"testing"
	"time"

	"github.com/keelson-db/keelson/test/harness"
)

// sickness is one row of the matrix.
type sickness struct {
	name  string // in the names of tests
	title string // on the page
	// prepare runs before the load begins, and returns what makes the member sick.
	prepare func(t *testing.T, m *machine) course

	// causes are the doctor's findings that name the cause; it must report one. Without any, the member must have
	// healed. If the process has exited, the cause that the doctor can see is that the member is down.
	causes []string
	// effects are true findings that may come with the cause.
	effects []string
	// mild means that the doctor may find nothing while the member still serves.
	mild bool

	frozen      bool // the process cannot answer, and a restart would help
	needs       tool
	keelsonOnly bool
}

// tool is a part of the harness that a cluster must have from its start.
type tool int

const (
	proxy tool = iota + 1
	disk
)

// course is the beginning and the end of a sickness. A cure removes the outer cause only; it is nil if the harm is
// done.
type course struct{ inject, cure func() }

const (
	year = 365 * 24 * time.Hour
	// thinLink is about half of what the load writes, in bytes per second.
	thinLink = 64_000
	slowSync = 500 * time.Millisecond
	// shortDisk is the free space of a disk that is short, in bytes.
	shortDisk = 600 << 20
)

var (
	down   = []string{"member-down", "replica-down"}
	cutOff = []string{"members-disconnected", "replica-cut-off"}
	behind = []string{"member-behind", "replica-behind", "catch-up-too-slow"}
)

func sicknesses() []sickness {
	var none harness.Fault
	lost, thin := harness.Fault{Blackhole: true}, harness.Fault{Rate: thinLink}
	return []sickness{
		{name: "killed", title: "Killed", prepare: killed},
		{name: "paused", title: "Paused", prepare: paused, causes: down, frozen: true},
		{name: "partitioned", title: "Cut off from its peers", prepare: link(lost, lost), needs: proxy,
			causes: cutOff},
		{name: "deaf", title: "Receives nothing from its peers", prepare: link(lost, none), needs: proxy,
			causes: cutOff},
		{name: "mute", title: "Sends nothing to its peers", prepare: link(none, lost), needs: proxy, causes: cutOff},
		{name: "thin-link", title: "Link of 64 KB/s", prepare: link(thin, thin), needs: proxy,
			causes: append([]string{"member-far-away"}, behind...), effects: cutOff},
		{name: "slow-disk", title: "Syncs take 0.5 s", prepare: slowDisk, needs: disk, causes: []string{"disk-slow"}},
		{name: "stuck-disk", title: "Syncs hang", prepare: stuckDisk, needs: disk,
			causes: []string{"disk-stalled"}, effects: behind},
		{name: "short-disk", title: "600 MiB free", prepare: shortOfSpace, needs: disk,
			causes: []string{"disk-nearly-full"}},
		{name: "full-disk", title: "Disk full", prepare: fullDisk, needs: disk,
			causes: []string{"disk-full"}, effects: behind},
		{name: "read-only-disk", title: "Disk read-only", prepare: readOnlyDisk, needs: disk},
		{name: "damaged-log", title: "Raft log damaged", prepare: damaged("member/wal")},
		{name: "damaged-state", title: "Database damaged", prepare: damaged("member/snap/db")},
		{name: "older-copy", title: "Older copy of its directory", prepare: olderCopy},
		{name: "newer-copy", title: "Newer copy of its directory", prepare: newerCopy},
		{name: "wiped", title: "Directory wiped", prepare: wiped},
		{name: "clock-ahead", title: "Clock a year ahead", prepare: clock(year), causes: []string{"clock-wrong"}},
		{name: "clock-behind", title: "Clock a year behind", prepare: clock(-year), causes: []string{"clock-wrong"}},
		{name: "expired", title: "Certificate expired", prepare: expiredCertificate,
			causes: []string{"certificate-expired"}},
		{name: "wrong-key", title: "Wrong encryption key", prepare: otherKey, keelsonOnly: true},
		{name: "old-release", title: "Previous release", prepare: oldRelease, causes: []string{"version-behind"}},
		{name: "starved", title: "1% of a processor", prepare: starved,
			causes: append([]string{"member-starved"}, behind...), mild: true},
		{name: "memory", title: "Runaway lists in a cgroup of 256 MiB", prepare: shortOfMemory,
			causes: []string{"memory-limited"}, mild: true},
	}
}

func killed(t *testing.T, m *machine) course {
	return course{inject: func() { m.Kill9(t) }}
}

func paused(t *testing.T, m *machine) course {
	return course{func() { m.Pause(t) }, func() { m.Resume(t) }}
}

// link breaks what the member receives from its peers, and what it sends to them. Clients still reach it.
func link(in, out harness.Fault) func(*testing.T, *machine) course {
	return func(_ *testing.T, m *machine) course {
		set := func(in, out harness.Fault) {
			for _, other := range m.others() {
				m.cluster.Proxy.Break(other.Index, m.Index, in)
				m.cluster.Proxy.Break(m.Index, other.Index, out)
			}
		}
		return course{func() { set(in, out) }, func() {
			if in.Rate > 0 { // what waits in the proxy would keep its slow schedule
				set(harness.Fault{Cut: true}, harness.Fault{Cut: true})
			}
			m.cluster.Proxy.Heal()
		}}
	}
}

func slowDisk(_ *testing.T, m *machine) course {
	return course{func() { m.disk.DelaySync(slowSync) }, func() { m.disk.DelaySync(0) }}
}

func stuckDisk(t *testing.T, m *machine) course {
	t.Cleanup(m.disk.Resume) // a process that waits for the disk cannot be killed
	return course{m.disk.Hang, m.disk.Resume}
}

func shortOfSpace(_ *testing.T, m *machine) course {
	return course{func() { m.disk.ReportFree(shortDisk) }, m.disk.ReportTruth}
}

func fullDisk(_ *testing.T, m *machine) course {
	return course{func() {
		m.disk.ReportFree(0)
		m.disk.Fill(true)
	}, func() {
		m.disk.Fill(false)
		m.disk.ReportTruth()
	}}
}

func readOnlyDisk(_ *testing.T, m *machine) course {
	return course{func() { m.disk.SetReadOnly(true) }, func() { m.disk.SetReadOnly(false) }}
}

func clock(by time.Duration) func(*testing.T, *machine) course {
	return func(t *testing.T, m *machine) course {
		return course{func() { m.ShiftClock(t, by) }, func() {
			if !m.Proc().Exited() {
				m.ShiftClock(t, 0)
			}
		}}
	}
}
