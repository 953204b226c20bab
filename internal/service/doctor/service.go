package doctor

import (
	"fmt"
	"slices"
	"time"
)

const (
	// minLagInterval is the shortest time between two samples that shows that a member is behind. One that keeps up
	// applies an entry within a round trip and a sync.
	minLagInterval = 2 * time.Second
	// minPausedShare is the part of the time for which a starved process does not run.
	minPausedShare = 1.0 / 3
)

// checkService finds members that run and are connected, but cannot serve their clients in time.
func checkService(f *Facts) (found []Finding) {
	leader := f.leader()
	for _, m := range f.measured() {
		if share := m.perSecond("keelson_process_paused_seconds_total"); share >= minPausedShare && m.First.families != nil {
			found = append(found, Finding{
				ID: "member-starved", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
				Happened: fmt.Sprintf("The process of %s did not run for %.0f %% of the last seconds.", m, 100*min(share, 1)),
				Meaning:  "Its clients wait, it may fall behind, and as the leader it would cause elections.",
				Advice:   "On its machine, look for a CPU limit, for swapping, and for processes that compete with it.",
				Command:  "vmstat 1 5",
			})
		}
		if leader == nil || m == leader || m.Replica || m.Status == nil || f.aboveDatastore() || m.misjudgesCertificates() {
			continue
		}
		if lag := m.describeLag(leader); lag != "" {
			found = append(found, Finding{
				ID: "member-behind", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
				Happened: fmt.Sprintf("%s %s.", m, lag),
				Meaning:  "Its watches and serializable reads are late, and its other calls wait or time out.",
				Advice: "After a start it catches up by itself. Otherwise its link to the leader, its disk or its " +
					"processors are too slow for the writes: read its log.",
				Command: "keelson status --cluster",
			})
		}
	}
	return found
}

// describeLag says how far a member is behind the leader, or returns "" if it keeps up.
func (m *Member) describeLag(leader *Member) string {
	if m.Status.Leader == 0 {
		return fmt.Sprintf("does not follow the leader, %s", leader)
	}
	if leader.First == nil {
		return ""
	}
	const applied = "etcd_server_proposals_applied_total"
	observed := m.Last.At.Sub(leader.First.At)
	lacking := leader.First.value(applied, "") - m.Last.value(applied, "")
	if observed < minLagInterval || lacking <= 0 {
		return ""
	}
	return fmt.Sprintf("is more than %v behind the leader", observed.Truncate(time.Second))
}

// checkReadiness reports the members that fail /readyz although no rule has found a problem.
func checkReadiness(f *Facts, others []Finding) (found []Finding) {
	if slices.ContainsFunc(others, func(one Finding) bool { return one.Severity != Note }) {
		return nil
	}
	for _, m := range f.Members {
		if m.NotReady == "" {
			continue
		}
		found = append(found, Finding{
			ID: "member-not-ready", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
			Happened: fmt.Sprintf("%s fails /readyz: %s.", m, m.NotReady),
			Meaning:  "It cannot serve all calls at present, and load balancers send it no clients.",
			Advice:   "Read its log on its machine.",
			Command:  readLog,
		})
	}
	return found
}
