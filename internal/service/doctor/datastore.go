package doctor

import (
	"fmt"
	"slices"
)

// aboveDatastore reports whether the servers are no members of a cluster, but above a SQL database. They have no peer URLs.
func (f *Facts) aboveDatastore() bool {
	return len(f.Members) > 0 && !slices.ContainsFunc(f.Members, func(m *Member) bool { return len(m.PeerURLs) > 0 })
}

// checkServers finds servers above a SQL database that do not answer.
func checkServers(f *Facts) (found []Finding) {
	for _, m := range f.Members {
		if m.Status != nil || m.expired(f.Now) {
			continue
		}
		found = append(found, Finding{
			ID: "server-down", Severity: Warning, Certainty: Likely, Members: names([]*Member{m}),
			Happened: fmt.Sprintf("%s does not answer: %s.", m, reason(m.Err)),
			Meaning:  "The other servers do not need it. Its clients have to use them.",
			Advice:   "Start it again, or do nothing if it was stopped for good: it disappears from the member list after five minutes.",
		})
	}
	return found
}

// checkDatabase finds servers that have lost their database.
func checkDatabase(f *Facts) []Finding {
	var lost []*Member
	for _, m := range f.answering() {
		if m.Status.Leader == 0 {
			lost = append(lost, m)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return []Finding{{
		ID: "datastore-unavailable", Severity: Critical, Certainty: Likely, Members: names(lost),
		Happened: fmt.Sprintf("%s cannot use the SQL database.", list(lost)),
		Meaning:  "They serve no writes and no linearizable reads. Acknowledged writes are in the database.",
		Advice:   "Their logs say what the database answers. Start it, or restore the connection; the servers then go on by themselves.",
	}}
}
