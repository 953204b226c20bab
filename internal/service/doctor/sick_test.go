package doctor

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// cutOffThird takes the connections of the third member away. The other two get further metrics.
func cutOffThird(t *testing.T, f *Facts, others ...string) *Member {
	t.Helper()
	for _, m := range f.Members[:2] {
		m.measure(t, append(others, `etcd_network_active_peers{Remote="3"} 0`)...)
	}
	m := f.Members[2]
	m.measure(t, `etcd_network_active_peers{Remote="1"} 0`, `etcd_network_active_peers{Remote="2"} 0`)
	m.Status.Leader = 0
	return m
}

func (m *Member) stop() {
	m.Status, m.First, m.Last, m.Err = nil, nil, nil, errors.New("connection refused")
}

func refused(id int, reason string) string {
	return fmt.Sprintf(`%s{Remote="%d",reason=%q} 1`, refusedPeers, id, reason)
}

// lagThird lets the third member lack what the leader had applied at the first sample.
func lagThird(t *testing.T, f *Facts, own ...string) {
	t.Helper()
	f.Members[0].First = sample(t, -5*time.Second, "etcd_server_proposals_applied_total 900")
	f.Members[1].measure(t, "etcd_server_proposals_applied_total 900")
	f.Members[2].measure(t, append(own, "etcd_server_proposals_applied_total 899")...)
}

// sickCases make one member of three sick, with the consequences that this has.
func sickCases(t *testing.T) []ruleCase {
	return []ruleCase{
		{"diverged", func(f *Facts) { cutOffThird(t, f, refused(3, "diverged")).stop() },
			"member-down warning certain m3", "refused by m1 and m2: the logs have diverged"},
		{"older copy", func(f *Facts) { cutOffThird(t, f, refused(3, "data-lost")).stop() },
			"member-down warning certain m3", "wiped or replaced by an older copy"},
		{"refused release", func(f *Facts) { cutOffThird(t, f, refused(3, "release")) },
			"members-disconnected warning certain m3", "its release is too old"},
		{"certificate that only peers see", func(f *Facts) { cutOffThird(t, f, refused(3, "certificate-expired")).stop() },
			"certificate-expired critical likely m3", "refused by m1 and m2"},
		{"expired and cut off", func(f *Facts) {
			cutOffThird(t, f, refused(3, "certificate-expired")).Certificates[0].NotAfter = now().Add(-time.Hour)
		}, "certificate-expired critical certain m3", "has expired on"},
		{"a clock that refuses certificates", func(f *Facts) {
			m := cutOffThird(t, f)
			m.measure(t, refused(1, "certificate-expired"), refused(2, "certificate-expired"))
			m.Clock.By = 365 * 24 * time.Hour
		}, "clock-wrong warning certain m3", "refuses the certificates"},
		{"deaf", func(f *Facts) {
			cutOffThird(t, f)
			f.Members[0].measure(t)
			f.Members[1].measure(t)
		}, "members-disconnected warning certain m3", "no connection to m1 and m2"},
		{"connected without a leader", func(f *Facts) { f.Members[2].Status.Leader = 0 },
			"member-behind warning certain m3", "does not follow the leader, m1"},
		{"thin link", func(f *Facts) { lagThird(t, f) }, "member-behind warning certain m3", "more than 5s behind"},
		{"stuck disk", func(f *Facts) { lagThird(t, f, "keelson_storage_disk_stall_seconds 7") },
			"disk-stalled critical certain m3", "7s"},
		{"full disk", func(f *Facts) {
			lagThird(t, f)
			f.Members[2].Status.Errors = []string{keelsonpb.DiskFullProblem}
		}, "disk-full critical certain m3", "is full"},
		{"starved", func(f *Facts) {
			lagThird(t, f, "keelson_process_paused_seconds_total 4", "keelson_server_recent_leader_changes 9")
		}, "member-starved warning certain m3", "80 %"},
		{"stopped by its alarm", func(f *Facts) {
			cutOffThird(t, f).stop()
			f.Members[0].Status.Errors = []string{"memberID:3 alarm:CORRUPT"}
		}, "alarm-corrupt critical certain m3", "CORRUPT"},
		{"not ready for another reason", func(f *Facts) { f.Members[2].NotReady = "it is out of sorts" },
			"member-not-ready warning certain m3", "out of sorts"},
		{"joining again", func(f *Facts) { f.Members[2].Learner = true },
			"learner-not-promoted warning likely m3", "learner"},
	}
}

// TestNoCommandRemovesAMember checks that the command to copy is a harmless first step.
func TestNoCommandRemovesAMember(t *testing.T) {
	cases := append(sickCases(t), ruleCase{change: func(f *Facts) { f.Members[2].stop(); f.Members[2].Name = "" }})
	for _, c := range append(append(cases, memberCases(t)...), replicaCases(t)...) {
		f := healthy(t, 3)
		c.change(f)
		for _, one := range Diagnose(f).Findings {
			if strings.Contains(one.Command, "member remove") {
				t.Errorf("%s: %s recommends %q", c.name, one.ID, one.Command)
			}
		}
	}
}
