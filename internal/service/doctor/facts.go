package doctor

import (
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// Facts are what Gather has learned about a cluster.
type Facts struct {
	// Now is the time of this machine.
	Now     time.Time
	Members []*Member
	// AuthKnown is false if no member could say whether authentication is enabled.
	AuthKnown, AuthEnabled bool
}

// Member holds the facts about one member of the member list.
type Member struct {
	ID                   uint64
	Name                 string // empty if the member was added and never started
	Learner              bool
	Replica              bool // a read replica, which is a learner too
	PeerURLs, ClientURLs []string

	// Status is the response to a status request, or nil; then Err says why.
	Status *clientv3.StatusResponse
	Err    error
	// NotReady says why the member fails /readyz; it is empty if it passes or was not asked.
	NotReady string
	// Version is Keelson's version; it is empty for an etcd.
	Version string
	// First and Last are two samples of the metrics, or nil; then MetricsErr says why.
	First, Last *Metrics
	MetricsErr  error
	// Top is the load of the member, or nil if it may not be seen.
	Top *keelsonpb.TopResponse
	// Clock compares the member's clock with that of this machine.
	Clock        Offset
	Certificates []Certificate
	// Backups is what the member knows about the stores of the continuous backup.
	Backups []*keelsonpb.BackupStatus
}

// Offset is the difference between the clock of a member and that of this machine.
type Offset struct {
	Known bool
	// By is positive if the member's clock is ahead. It is wrong by at most Error.
	By, Error time.Duration
}

// Certificate is the certificate that a member presents at one of its addresses.
type Certificate struct {
	URL      string
	NotAfter time.Time
	// AsksClients reports whether the member asks for a client certificate.
	AsksClients bool
}

// String returns the name of the member, or its ID if it has none.
func (m *Member) String() string {
	if m.Name == "" {
		return hex(m.ID)
	}
	return m.Name
}

func hex(id uint64) string { return fmt.Sprintf("%x", id) }

// answering returns the members that have answered.
func (f *Facts) answering() (all []*Member) {
	for _, m := range f.Members {
		if m.Status != nil {
			all = append(all, m)
		}
	}
	return all
}

// measured returns the members whose metrics are known.
func (f *Facts) measured() (all []*Member) {
	for _, m := range f.Members {
		if m.Last != nil {
			all = append(all, m)
		}
	}
	return all
}

// voters returns the members with a vote.
func (f *Facts) voters() (all []*Member) {
	for _, m := range f.Members {
		if !m.Learner {
			all = append(all, m)
		}
	}
	return all
}

// leader returns the leader, or nil if no member knows one.
func (f *Facts) leader() *Member {
	var newest *clientv3.StatusResponse
	for _, m := range f.answering() {
		if m.Status.Leader != 0 && (newest == nil || m.Status.RaftTerm > newest.RaftTerm) {
			newest = m.Status
		}
	}
	for _, m := range f.Members {
		if newest != nil && m.ID == newest.Leader {
			return m
		}
	}
	return nil
}

// unchecked says which facts are missing.
func (f *Facts) unchecked() (missing []string) {
	for _, m := range f.answering() {
		if m.Last == nil {
			missing = append(missing, fmt.Sprintf("disk, clock, space, leases, watchers and connections of %s, because its metrics "+
				"cannot be read: %v", m, m.MetricsErr))
		}
	}
	if f.quotasHidden() {
		missing = append(missing, "quotas of prefixes and users, because only root may see them")
	}
	if !f.AuthKnown {
		missing = append(missing, "authentication, because no member answers the question whether it is enabled")
	}
	return missing
}

// names returns the names of members.
func names(members []*Member) (all []string) {
	for _, m := range members {
		all = append(all, m.String())
	}
	return all
}

// list returns the names of members for a sentence.
func list(members []*Member) string {
	all := names(members)
	if n := len(all); n > 1 {
		return strings.Join(all[:n-1], ", ") + " and " + all[n-1]
	}
	return strings.Join(all, "")
}

// host returns the host of a URL, and whether only processes on the same machine can reach it.
func host(address string) (name string, local bool) {
	u, err := url.Parse(address)
	if err != nil || strings.HasPrefix(u.Scheme, "unix") {
		return address, true
	}
	name = u.Hostname()
	ip := net.ParseIP(name)
	return name, name == "localhost" || ip != nil && ip.IsLoopback()
}

// plural returns a number with its noun.
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
