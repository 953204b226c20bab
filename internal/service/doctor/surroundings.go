package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-semver/semver"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// maxClockDifference is how much clocks may differ, as in the warning of the members themselves.
const maxClockDifference = time.Second

// agrees reports whether a clock may show the same time as one with the given difference to this machine's clock.
func (o Offset) agrees(by time.Duration) bool {
	return (o.By - by).Abs() <= maxClockDifference+o.Error
}

// checkClocks finds clocks that are wrong. The clocks of the members and of this machine vote: if more than half of them
// agree, the others are wrong.
func checkClocks(f *Facts) (found []Finding) {
	var known []*Member
	offsets := []Offset{{}} // this machine's clock
	for _, m := range f.Members {
		if m.Clock.Known {
			known, offsets = append(known, m), append(offsets, m.Clock)
		}
	}
	right, most := time.Duration(0), 0
	for _, candidate := range offsets {
		agree := 0
		for _, o := range offsets {
			if o.agrees(candidate.By) {
				agree++
			}
		}
		if agree > most {
			right, most = candidate.By, agree
		}
	}
	disputed := 2*most <= len(offsets)
	if disputed {
		right = 0
	}
	for _, m := range known {
		if m.Clock.agrees(right) {
			continue
		}
		off := m.Clock.By - right
		direction := "ahead"
		if off < 0 {
			direction = "behind"
		}
		finding := Finding{
			ID: "clock-wrong", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
			Happened: fmt.Sprintf("The clock of %s is %v %s.", m, off.Abs().Round(time.Millisecond), direction),
			Meaning: "Data and leases are not affected. Certificates and login tokens may count as expired or not yet valid, and the times in the " +
				"logs do not match.",
			Advice:  "Synchronize the clock of the machine with NTP.",
			Command: "timedatectl set-ntp true",
		}
		if disputed {
			finding.Certainty = Possible
			finding.Happened = fmt.Sprintf("The clock of %s is %v %s of the clock of this machine. Either of them may be wrong.",
				m, off.Abs().Round(time.Millisecond), direction)
		}
		if m.Last != nil && m.misjudgesCertificates() {
			finding.Happened += " It therefore refuses the certificates of other members."
			finding.Meaning = "It cannot open connections to them, and is cut off when the present ones break."
		}
		found = append(found, finding)
	}
	return found
}

// checkVersions finds members that run an older release than others.
func checkVersions(f *Facts) (found []Finding) {
	versions := map[*Member]*semver.Version{}
	var newest *semver.Version
	for _, m := range f.answering() {
		v, err := semver.NewVersion(m.Version)
		if err != nil {
			continue // an etcd, or a build without a version
		}
		versions[m] = v
		if newest == nil || newest.LessThan(*v) {
			newest = v
		}
	}
	var behind []*Member
	for _, m := range f.answering() {
		if v := versions[m]; v != nil && v.LessThan(*newest) {
			behind = append(behind, m)
		}
	}
	if len(behind) == 0 {
		return nil
	}
	return []Finding{{
		ID: "version-behind", Severity: Warning, Certainty: Certain, Members: names(behind),
		Happened: fmt.Sprintf("%s runs Keelson %s, and other members run %s.", list(behind), versions[behind[0]], newest),
		Meaning:  "The cluster works, but it uses no feature of the new release until all members run it.",
		Advice:   "Complete the upgrade: restart the members that are behind with the new release, one at a time, and wait until /readyz succeeds.",
		Command:  "keelson member list",
	}}
}

const (
	// certificateWarning is how long before its end a certificate should be renewed.
	certificateWarning = 30 * 24 * time.Hour
	// certificateCritical is how long before its end it must be.
	certificateCritical = 3 * 24 * time.Hour
)

// The advice and the command for a certificate that has expired or will soon.
const (
	renewCertificate = "Replace the files of the certificate and the key, by a rename. No restart is needed. " +
		"Certificates of --auto-tls and --peer-auto-tls are renewed by a restart."
	showCertificate = "openssl x509 -in server.crt -noout -enddate"
)

// expired reports whether a certificate of a member has expired.
func (m *Member) expired(now time.Time) bool {
	return slices.ContainsFunc(m.Certificates, func(c Certificate) bool { return now.After(c.NotAfter) })
}

// checkCertificates finds certificates of members that have expired or will soon.
func checkCertificates(f *Facts) (found []Finding) {
	for _, m := range f.Members {
		var first *Certificate
		var urls []string
		for i, c := range m.Certificates {
			if f.Now.Add(certificateWarning).After(c.NotAfter) {
				urls = append(urls, c.URL)
				if first == nil || c.NotAfter.Before(first.NotAfter) {
					first = &m.Certificates[i]
				}
			}
		}
		if refused := f.refusedCertificate(m); refused != nil && !m.expired(f.Now) {
			found = append(found, refused...)
			continue
		}
		if first == nil {
			continue
		}
		left := first.NotAfter.Sub(f.Now)
		finding := Finding{
			ID: "certificate-expires", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
			Happened: fmt.Sprintf("The certificate of %s at %s expires %s.", m, strings.Join(urls, " and "), when(f.Now, left)),
			Meaning:  "Then clients and other members cannot open new connections to it.",
			Advice:   renewCertificate, Command: showCertificate,
		}
		if left < certificateCritical {
			finding.Severity = Critical
		}
		if left < 0 {
			finding.ID = "certificate-expired"
			finding.Happened = fmt.Sprintf("The certificate of %s at %s has expired on %s.", m, strings.Join(urls, " and "), first.NotAfter.Local().Format("Monday, 2 January"))
			finding.Meaning = "Clients and other members cannot open new connections to it."
		}
		found = append(found, finding)
	}
	return found
}

// checkAccess finds addresses that other machines reach without encryption or without authentication.
func checkAccess(f *Facts) (found []Finding) {
	var plainClients, plainPeers, open []*Member
	for _, m := range f.Members {
		if exposed(m.ClientURLs) {
			plainClients = append(plainClients, m)
		}
		if exposed(m.PeerURLs) {
			plainPeers = append(plainPeers, m)
		}
		if m.open() {
			open = append(open, m)
		}
	}
	if len(plainClients) > 0 {
		found = append(found, Finding{
			ID: "clients-not-encrypted", Severity: Warning, Certainty: Certain, Members: names(plainClients),
			Happened: fmt.Sprintf("%s without TLS at an address that other machines reach: %s.", serve(plainClients, "clients"), plainClients[0].ClientURLs[0]),
			Meaning:  "Everybody on the network between clients and members can read and change the data, and read passwords.",
			Advice: "Start the members with --cert-file, --key-file and --trusted-ca-file, and with https:// in --listen-client-urls and " +
				"--advertise-client-urls.",
		})
	}
	if len(plainPeers) > 0 {
		found = append(found, Finding{
			ID: "peers-not-encrypted", Severity: Warning, Certainty: Certain, Members: names(plainPeers),
			Happened: fmt.Sprintf("%s without TLS at an address that other machines reach: %s.", serve(plainPeers, "other members"), plainPeers[0].PeerURLs[0]),
			Meaning:  "Everybody who reaches this port has full access to the data, whatever users and roles say.",
			Advice: "Let only the members reach the port, or start them with --peer-cert-file, --peer-key-file, --peer-trusted-ca-file and " +
				"--peer-client-cert-auth, and with https:// in their peer URLs.",
		})
	}
	if len(open) > 0 && f.AuthKnown && !f.AuthEnabled {
		found = append(found, Finding{
			ID: "authentication-off", Severity: Warning, Certainty: Certain, Members: names(open),
			Happened: fmt.Sprintf("Authentication is off, and %s to other machines without asking for a client certificate.", answers(open)),
			Meaning:  "Everybody who reaches the client port can read, change and delete everything.",
			Advice:   "Create the user root and enable authentication, or require client certificates with --trusted-ca-file.",
			Command: "keelson etcdctl user add root && keelson etcdctl role add root && keelson etcdctl user grant-role root root && " +
				"keelson etcdctl auth enable",
		})
	}
	return append(found, checkKeys(f)...)
}

// checkKeys finds members whose encryption key cannot be used.
func checkKeys(f *Facts) []Finding {
	var failing []*Member
	for _, m := range f.answering() {
		if slices.Contains(m.Status.Errors, keelsonpb.KeyProblem) {
			failing = append(failing, m)
		}
	}
	if len(failing) == 0 {
		return nil
	}
	return []Finding{{
		ID: "encryption-key-unusable", Severity: Warning, Certainty: Certain, Members: names(failing),
		Happened: fmt.Sprintf("The encryption key of %s cannot be used.", list(failing)),
		Meaning:  "New data is encrypted with the previous key, which the member still has in memory. It may not start again.",
		Advice:   "Read the reason in the member's log, and repair the file or the command that --encryption-key names. No restart is needed.",
		Command:  "journalctl -u keelson -g 'encryption key' -n 5",
	}}
}

// exposed reports whether one of the URLs can be reached from other machines and does not use TLS.
func exposed(urls []string) bool {
	return slices.ContainsFunc(urls, func(u string) bool {
		_, local := host(u)
		return !local && strings.HasPrefix(u, "http://")
	})
}

// open reports whether other machines reach the member's clients' port without a client certificate.
func (m *Member) open() bool {
	return slices.ContainsFunc(m.ClientURLs, func(u string) bool {
		_, local := host(u)
		asks := slices.ContainsFunc(m.Certificates, func(c Certificate) bool { return c.URL == u && c.AsksClients })
		known := strings.HasPrefix(u, "http://") || slices.ContainsFunc(m.Certificates, func(c Certificate) bool { return c.URL == u })
		return !local && known && !asks
	})
}

func serve(members []*Member, whom string) string {
	if len(members) == 1 {
		return members[0].String() + " serves " + whom
	}
	return list(members) + " serve " + whom
}

func answers(members []*Member) string {
	if len(members) == 1 {
		return members[0].String() + " answers"
	}
	return list(members) + " answer"
}

const (
	// farAway is the round-trip time from which on a member may be in another zone.
	farAway = 5 * time.Millisecond
	// farFactor is how many times farther than the others it must be.
	farFactor = 10
	// roundTrips is the histogram of the round-trip times to other members.
	roundTrips = "etcd_network_peer_round_trip_time_seconds"
)

// checkDistances finds a member that is much farther from all others than these are from each other. It compares the
// shortest round-trip times, because busy processors make others longer.
func checkDistances(f *Facts) (found []Finding) {
	measured := withoutReplicas(f.measured()) // they are meant for distant sites
	for _, m := range measured {
		own, others := time.Duration(0), time.Duration(0)
		for i, a := range measured {
			for _, b := range measured[i+1:] {
				if a != m && b != m {
					_, most := a.Last.histogram(roundTrips, hex(b.ID)).Shortest()
					others = max(others, most)
					continue
				}
				if least, _ := a.between(roundTrips, hex(b.ID)).Shortest(); own == 0 || least < own {
					own = least
				}
			}
		}
		if others == 0 || own < farAway || own < farFactor*others {
			continue
		}
		finding := Finding{
			ID: "member-far-away", Severity: Warning, Certainty: Likely, Members: names([]*Member{m}),
			Happened: fmt.Sprintf("A message from %s to another member and back takes at least %v. Between the others it takes less than %v. "+
				"The member is probably in another zone or region.", m, own, others),
			Meaning: "Writes do not wait for it, but reads that it answers do.",
			Advice: "If this is not intended, let a member near the others join and remove this one. If it is, keep the leadership elsewhere " +
				"with a lower --leader-priority, and run this command with --ignore member-far-away.",
		}
		if f.leader() == m {
			finding.Meaning = "It is the leader: every write and every linearizable read waits for the long way."
			near := slices.IndexFunc(measured, func(other *Member) bool { return other != m })
			finding.Command = "keelson move-leader " + measured[near].String()
		}
		found = append(found, finding)
	}
	return found
}
