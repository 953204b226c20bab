package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/quota"
)

const (
	// nearlyFullShare is the share of a limit from which on a prefix is nearly full, as in the alert KeelsonPrefixNearlyFull.
	nearlyFullShare = 0.9
	// maxNamedClients is how many clients a finding names (count).
	maxNamedClients = 3
)

// checkPrefixQuotas finds the quotas that hold clients back, or soon will.
func checkPrefixQuotas(f *Facts) (found []Finding) {
	i := slices.IndexFunc(f.Members, func(m *Member) bool { return m.Top != nil })
	if i < 0 {
		return nil
	}
	for _, q := range f.Members[i].Top.Quotas {
		found = slices.Concat(found,
			checkPrefixUse(f, q, quota.Bytes, q.Bytes, q.MaxBytes), checkPrefixUse(f, q, quota.Keys, q.Keys, q.MaxKeys),
			checkRate(f, q, quota.Reads, q.MaxReads), checkRate(f, q, quota.Writes, q.MaxWrites))
	}
	return found
}

func checkPrefixUse(f *Facts, q *keelsonpb.Quota, resource quota.Resource, used, limit int64) []Finding {
	clients := heldBackByQuota(f, q, resource)
	if limit == 0 || clients == "" && float64(used) < nearlyFullShare*float64(limit) {
		return nil
	}
	one := Finding{
		ID: "prefix-nearly-full", Severity: Warning, Certainty: Certain,
		Happened: fmt.Sprintf("The prefix %q holds %d of at most %d %s.", q.Prefix, used, limit, resource),
		Meaning:  "Writes that would take it beyond that are refused. Deletes and other prefixes are not affected.",
		Advice:   "Delete keys of this prefix that are not needed, or repair the client that fills it. If it needs the space, raise its limit.",
		Command:  raiseCommand(q, resource, max(used, limit)), needsLeader: true,
	}
	if clients != "" || used >= limit {
		one.ID = "prefix-full"
	}
	if clients != "" {
		one.Happened += " In the last minute it had no room for " + clients + "."
	}
	if q.ReportOnly {
		one.Severity, one.Meaning = Note, "Nothing is refused, because this quota only reports."
	}
	return []Finding{one}
}

func checkRate(f *Facts, q *keelsonpb.Quota, resource quota.Resource, limit int64) []Finding {
	clients := heldBackByQuota(f, q, resource)
	if limit == 0 || clients == "" {
		return nil
	}
	subject := quota.Subject{Prefix: string(q.Prefix), User: q.User}
	one := Finding{
		ID: "rate-limited", Severity: Warning, Certainty: Certain,
		Happened: fmt.Sprintf("The %v may have %d %s per second on each member. Beyond that in the last minute: %s.", subject, limit, resource, clients),
		Meaning:  "These requests had to wait, or were refused if that would have taken too long. Other users and prefixes are not affected.",
		Advice:   "Find out why the client sends so many requests. If it has to, raise the limit.",
		Command:  raiseCommand(q, resource, limit), needsLeader: true,
	}
	if q.ReportOnly {
		one.Severity, one.Meaning = Note, "Nothing was delayed, because this quota only reports."
	}
	return []Finding{one}
}

// raiseCommand returns the command that sets a limit to twice an amount.
func raiseCommand(q *keelsonpb.Quota, resource quota.Resource, amount int64) string {
	name, target := string(q.Prefix), "-- "
	if q.User != "" {
		name, target = q.User, "--for-user="
	}
	if strings.ContainsFunc(name, func(r rune) bool { return !strconv.IsPrint(r) || r == '\uFFFD' }) {
		return "keelson quota list" // the name could not be pasted
	}
	if target == "-- " && !strings.HasPrefix(name, "-") {
		target = "" // so that flags may follow
	}
	return fmt.Sprintf("keelson quota set --%s %d %s%s", resource, 2*amount, target, shellQuoted(name))
}

func heldBackByQuota(f *Facts, q *keelsonpb.Quota, resource quota.Resource) string {
	return heldBack(f.Members, func(h *keelsonpb.HeldBack) bool {
		return h.Limit == string(resource) && h.QuotaUser == q.User && slices.Equal(h.QuotaPrefix, q.Prefix) && h.ReportOnly == q.ReportOnly
	})
}

// heldBack names the clients that a limit has held back most often; "" if there is none.
func heldBack(members []*Member, byLimit func(*keelsonpb.HeldBack) bool) string {
	var clients []string
	requests := map[string]int64{}
	for _, m := range members {
		for _, h := range m.Top.GetHeldBack() {
			if !byLimit(h) {
				continue
			}
			name := clientName(cmp.Or(h.Address, "an unknown address"), h.User)
			if _, known := requests[name]; !known {
				clients = append(clients, name)
			}
			requests[name] += h.Requests
		}
	}
	slices.SortStableFunc(clients, func(a, b string) int { return cmp.Compare(requests[b], requests[a]) })
	for i, name := range clients {
		clients[i] = plural(int(requests[name]), "request") + " from " + name
	}
	if more := len(clients) - maxNamedClients; more > 0 {
		clients = append(clients[:maxNamedClients], "and those of "+plural(more, "more client"))
	}
	return strings.Join(clients, ", ")
}

// quotasHidden reports whether there are quotas that no member has shown.
func (f *Facts) quotasHidden() bool {
	return !slices.ContainsFunc(f.Members, func(m *Member) bool { return m.Top != nil }) &&
		slices.ContainsFunc(f.measured(), func(m *Member) bool { return m.Last.value("keelson_quota_limit", "") > 0 })
}
