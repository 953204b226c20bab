package doctor

import "fmt"

// maxLeaseGrants is how many leases per second are usual. Clients that keep a lease grant few.
const maxLeaseGrants = 100

// checkLeases finds clients that grant leases all the time.
func checkLeases(f *Facts) []Finding {
	fastest, leases, from := 0.0, 0.0, ""
	for _, m := range f.measured() {
		fastest = max(fastest, m.perSecond("etcd_debugging_lease_granted_total"))
		leases = max(leases, m.Last.value("keelson_leases", ""))
	}
	if fastest < maxLeaseGrants {
		return nil
	}
	for _, m := range f.measured() {
		for _, c := range m.Top.GetClients() {
			// What is neither a read nor a write is a call of another service, and here most of these grant leases.
			if l := c.GetLoad(); l.GetCalls()-l.GetReads()-l.GetWrites() > fastest/2 {
				from = fmt.Sprintf(" Most of them come from %s.", clientName(c.Address, c.User))
			}
		}
	}
	return []Finding{{
		ID: "lease-storm", Severity: Warning, Certainty: Certain,
		Happened: fmt.Sprintf("Clients grant %.0f leases per second, and %.0f exist.%s", fastest, leases, from),
		Meaning:  "Each grant is a write on all members, and so is each expiry. They delay other writes.",
		Advice: "A client should grant one lease when it starts, renew it, and attach all its keys to it. Find the client that grants one " +
			"for each key or request.",
		Command: "keelson top --once --sort writes",
	}}
}

// minWatchLag is how far a watcher must be behind to count as slow (revisions). New watchers that start in the past are
// behind for a moment too, but they catch up.
const minWatchLag = 1000

// checkWatchers finds watchers that do not keep up with the writes.
func checkWatchers(f *Facts) (found []Finding) {
	for _, m := range f.measured() {
		before, now := m.First.value("keelson_watch_lag_revisions", ""), m.Last.value("keelson_watch_lag_revisions", "")
		if now < minWatchLag || now < before || before == 0 {
			continue
		}
		found = append(found, Finding{
			ID: "watcher-slow", Severity: Warning, Certainty: Likely, Members: names([]*Member{m}),
			Happened: describeLag(m, now),
			Meaning: "Its client acts on old data. When the revisions that it needs are compacted, the watch ends, and the client has to read " +
				"everything again. Other clients are not affected.",
			Advice:  "The client does not read its events fast enough: it is blocked or overloaded, or its network is slow. Restart or repair it.",
			Command: "keelson top --once",
		})
	}
	return found
}

// describeLag says which watcher of a member is behind, as far as that is known.
func describeLag(m *Member, lag float64) string {
	for _, w := range m.Top.GetWatchers() { // the one that is farthest behind comes first
		if w.Lag >= minWatchLag {
			return fmt.Sprintf("%s, a client of %s, is %.0f revisions behind in its watch of %q and does not catch up.",
				clientName(w.Address, w.User), m, lag, w.Key)
		}
	}
	return fmt.Sprintf("A watcher of %s is %.0f revisions behind and does not catch up.", m, lag)
}

// clientName names a client by its address and, if it has one, its user.
func clientName(address, user string) string {
	if user == "" {
		return address
	}
	return user + " at " + address
}
