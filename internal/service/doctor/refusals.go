package doctor

import (
	"fmt"

	"github.com/keelson-db/keelson/internal/base/metrics"
)

// refusedPeers is the metric in which members say whom they have refused, and why.
const refusedPeers = "keelson_network_refused_peers"

// refuses reports whether a member has refused another one for a reason.
func (m *Member) refuses(other *Member, reason string) bool {
	for _, series := range m.Last.series(refusedPeers, hex(other.ID)) {
		for _, label := range series.GetLabel() {
			if label.GetValue() == reason {
				return true
			}
		}
	}
	return false
}

// refusers returns the members that have refused one for a reason.
func (f *Facts) refusers(m *Member, reason string) (all []*Member) {
	for _, other := range f.measured() {
		if other.refuses(m, reason) {
			all = append(all, other)
		}
	}
	return all
}

// explainRefusal adds the cause to a finding about a member that is down or cut off, if the others know it. They may be
// the only ones that can tell, because a refused member usually stops.
func (f *Facts) explainRefusal(one Finding, m *Member) Finding {
	rejoin := "Start it with --auto-rejoin, which moves its data aside and joins again. A plain restart does not help."
	if f.leader() == nil {
		rejoin = "Keep all data directories as they are: without a leader it is open whose data counts. Start the other " +
			"members. If no majority agrees, \"keelson recover\" compares the directories."
	}
	for _, r := range []struct{ reason, why, advice string }{
		{metrics.RefusedDiverged,
			"the logs have diverged, as after machines were restored from copies of different moments", rejoin},
		{metrics.RefusedDataLost, "its data directory was wiped or replaced by an older copy", rejoin},
		{metrics.RefusedRelease, "its release is too old for this cluster",
			"Start it with the release of the other members."},
	} {
		if by := f.refusers(m, r.reason); len(by) > 0 {
			one.Happened += fmt.Sprintf(" It was refused by %s: %s.", list(by), r.why)
			one.Advice, one.Command = r.advice, readLog
			break
		}
	}
	return one
}

// refusedCertificate reports a certificate that only the members have seen, because its owner cannot be reached from
// here.
func (f *Facts) refusedCertificate(m *Member) []Finding {
	var by []*Member
	for _, other := range f.refusers(m, metrics.RefusedCertificate) {
		if other.Clock.agrees(0) {
			by = append(by, other)
		}
	}
	if len(by) == 0 {
		return nil
	}
	return []Finding{{
		ID: "certificate-expired", Severity: Critical, Certainty: Likely, Members: names([]*Member{m}),
		Happened: fmt.Sprintf("The peer certificate of %s was refused by %s: it has expired or is not yet valid.",
			m, list(by)),
		Meaning: "Other members cannot open new connections to it.",
		Advice:  renewCertificate, Command: showCertificate,
	}}
}

// misjudgesCertificates reports whether a member refuses the certificates of others because its own clock is wrong.
func (m *Member) misjudgesCertificates() bool {
	return !m.Clock.agrees(0) && m.Last.value(refusedPeers, metrics.RefusedCertificate) > 0
}
