package doctor

import (
	"fmt"
	"slices"
	"strings"
)

// readLog is the command that shows why a member has stopped.
const readLog = "journalctl -u keelson -n 20"

// connected reports whether a member is connected to another one, according to its metrics.
func (m *Member) connected(other *Member) bool {
	return m.Last.value("etcd_network_active_peers", hex(other.ID)) > 0
}

// checkMembers finds members that do not answer, and pairs of members that are not connected.
func checkMembers(f *Facts) (found []Finding) {
	if f.aboveDatastore() {
		return checkServers(f)
	}
	for _, m := range f.Members {
		switch {
		case m.Status != nil || m.expired(f.Now):
		case m.Replica && !f.connectedTo(m): // see checkReplicas
		case m.Replica && m.Name == "": // it fetches the state
		case m.Name == "":
			found = append(found, neverStarted(m))
		default:
			found = append(found, silent(f, m)...)
		}
	}
	return append(found, checkConnections(f)...)
}

func neverStarted(m *Member) Finding {
	id := hex(m.ID)
	return Finding{
		ID: "member-never-started", Severity: Warning, Certainty: Certain, Members: []string{id},
		Happened: fmt.Sprintf("Member %s (%s) was added to the cluster, but it has never started or is still fetching the state.",
			id, strings.Join(m.PeerURLs, ", ")),
		Meaning: "Unless it is a learner, it counts as a failed voter: the cluster survives fewer failures.",
		Advice: "If it runs, its log shows the progress. Otherwise start it with the flags that \"keelson member add\" has " +
			"printed. If it was added by mistake, run \"keelson member remove " + id + "\".",
		Command: readLog,
	}
}

// silent describes a member that does not answer this command. Whether the others are connected to it tells whether it
// is down.
func silent(f *Facts, m *Member) []Finding {
	var with, without []*Member
	for _, other := range f.measured() {
		switch {
		case other == m: // it answers over HTTP, but not over gRPC
		case other.connected(m):
			with = append(with, other)
		default:
			without = append(without, other)
		}
	}
	if len(with) > 0 {
		return []Finding{{
			ID: "member-unreachable-from-here", Severity: Warning, Certainty: Likely, Members: names([]*Member{m}),
			Happened: fmt.Sprintf("%s does not answer at %s, but it is connected to %s: %s.", m, strings.Join(m.ClientURLs, ", "), list(with), reason(m.Err)),
			Meaning:  "The member runs. Clients on this machine cannot use it, and it was not examined.",
			Advice: "Run this command again: the member may just have been paused, or be overloaded. " +
				"Otherwise open its client port in the firewall or correct its --advertise-client-urls, " +
				"or run this command on a machine that reaches all members.",
			Command: "keelson member list",
		}}
	}
	if m.Last != nil {
		return nil // its process runs: checkConnections says what is wrong
	}
	certainty := Certain
	if len(without) == 0 {
		certainty = Likely
	}
	severity := Warning
	if f.leader() != nil && f.quorumIsDown() { // a leader takes up to two election timeouts to notice; then no-leader says it
		severity = Critical
	}
	advice := "Read the end of its log on its machine. If it has stopped, start it again with the same flags; " +
		"if it runs, it is paused or cut off."
	if f.leader() != nil && !f.quorumIsDown() {
		advice += fmt.Sprintf(" Only if the machine is lost for good, run \"keelson member remove %s\" "+
			"and let a new member join.", m)
	}
	return []Finding{f.explainRefusal(Finding{
		ID: "member-down", Severity: severity, Certainty: certainty, Members: names([]*Member{m}),
		Happened: fmt.Sprintf("%s is down: %s.", m, reason(m.Err)),
		Meaning:  f.remainingFailures(),
		Advice:   advice,
		Command:  readLog,
	}, m)}
}

// quorumIsDown reports whether half of the voters or more neither answer nor are connected to a member that does.
func (f *Facts) quorumIsDown() bool {
	down := slices.DeleteFunc(f.voters(), func(m *Member) bool {
		return m.Status != nil || m.Last != nil || slices.ContainsFunc(f.measured(), func(other *Member) bool { return other.connected(m) })
	})
	return 2*len(down) >= len(f.voters())
}

// reason returns the first line of an error. The others are advice for the commands that want to use the member.
func reason(err error) string {
	first, _, _ := strings.Cut(err.Error(), "\n")
	return first
}

// remainingFailures says what the cluster survives with the voters that answer.
func (f *Facts) remainingFailures() string {
	up := 0
	for _, m := range f.voters() {
		if m.Status != nil {
			up++
		}
	}
	quorum := len(f.voters())/2 + 1
	switch left := up - quorum; {
	case left < 0:
		return fmt.Sprintf("Only %d of %d voters answer. The cluster needs %d: it serves no writes and no linearizable reads.", up, len(f.voters()), quorum)
	case left == 0:
		return fmt.Sprintf("The cluster serves with %d of %d voters. It survives no further failure.", up, len(f.voters()))
	default:
		return fmt.Sprintf("The cluster serves with %d of %d voters. It survives %s.", up, len(f.voters()), plural(left, "further failure"))
	}
}

// checkConnections finds running members that are not connected. If one member is part of several such pairs, the
// finding is about that member.
func checkConnections(f *Facts) (found []Finding) {
	lost := map[*Member][]*Member{}
	all := slices.DeleteFunc(f.measured(), (*Member).cutOff)      // see checkReplicas
	all = slices.DeleteFunc(all, (*Member).misjudgesCertificates) // see checkClocks
	for i, a := range all {
		for _, b := range all[i+1:] {
			// A member whose answers are lost takes the other one for connected.
			if (!a.connected(b) || !b.connected(a)) && (!a.Replica || !b.Replica) {
				lost[a], lost[b] = append(lost[a], b), append(lost[b], a)
			}
		}
	}
	for {
		var worst *Member
		for _, m := range all {
			if len(lost[m]) > 0 && (worst == nil || len(lost[m]) > len(lost[worst])) {
				worst = m
			}
		}
		if worst == nil {
			return found
		}
		others, about := lost[worst], []*Member{worst}
		if len(others) == 1 {
			about = append(about, others...) // it could be either of them
		}
		meaning := "Writes and reads go on as long as both reach the leader. After the next failure they may not."
		switch {
		case worst.Replica || len(withoutReplicas(others)) == 0:
			meaning = "A read replica follows only the leader, so it is cut off when a voter that it cannot reach leads. The quorum is not affected."
		case worst.Status != nil && worst.Status.Leader == 0:
			meaning = fmt.Sprintf("%s has no leader: its clients cannot write, and the cluster survives one failure less.", worst)
		}
		found = append(found, f.explainRefusal(Finding{
			ID: "members-disconnected", Severity: Warning, Certainty: Certain, Members: names(about),
			Happened: fmt.Sprintf("%s runs, but has no connection to %s.", worst, list(others)),
			Meaning:  meaning,
			Advice: fmt.Sprintf("The log of %s repeats \"no connection to a member\" with the reason: a firewall, a name that does not resolve, or a "+
				"certificate. From its machine, check that the peer port of the other member answers.", worst),
			Command: "curl " + strings.Join(others[0].PeerURLs[:1], "") + "/version",
		}, worst))
		for _, other := range others {
			lost[other] = slices.DeleteFunc(lost[other], func(m *Member) bool { return m == worst })
		}
		delete(lost, worst)
	}
}

// maxLeaderChanges is how many elections in 15 minutes are usual, for example during a restart of all members (count).
const maxLeaderChanges = 4

// checkLeader finds a cluster without a leader, and frequent elections.
func checkLeader(f *Facts) []Finding {
	if f.aboveDatastore() {
		return append(checkDatabase(f), checkTimeline(f)...)
	}
	if f.leader() == nil {
		return []Finding{{
			ID: "no-leader", Severity: Critical, Certainty: Certain,
			Happened: "No member knows a leader.",
			Meaning:  "The cluster serves no writes and no linearizable reads. Acknowledged writes are not lost.",
			Advice: fmt.Sprintf("Start or reconnect members until a majority of the voters runs, %d of %d.", len(f.voters())/2+1, len(f.voters())) +
				" Only if they are lost for good, see \"keelson recover --help\".",
			Command: "keelson member list --stale",
		}}
	}
	changes := 0
	for _, m := range f.measured() {
		changes = max(changes, int(m.Last.value("keelson_server_recent_leader_changes", "")))
	}
	if changes <= maxLeaderChanges {
		return nil
	}
	return []Finding{{
		ID: "elections-frequent", Severity: Warning, Certainty: Certain,
		Happened: fmt.Sprintf("The leader has changed %d times in the last 15 minutes.", changes),
		Meaning:  "Writes pause during each election.",
		Advice: "The usual reasons are members without enough processor time, a slow disk of the leader, and a bad network. The members' logs " +
			"say why each leader was lost. If the members are far from each other, start them with a longer --election-timeout.",
	}}
}

// checkVoters finds numbers and places of voters that make failures worse, and learners that should vote.
func checkVoters(f *Facts) (found []Finding) {
	if f.aboveDatastore() {
		return nil // there is no quorum
	}
	voters := f.voters()
	joining := len(withoutReplicas(f.Members)) > len(voters)
	if n := len(voters); n%2 == 0 && n > 0 && !joining {
		found = append(found, Finding{
			ID: "voters-even", Severity: Warning, Certainty: Certain,
			Happened: fmt.Sprintf("The cluster has %d voters.", n),
			Meaning:  fmt.Sprintf("%d voters survive no more failures than %d: %d.", n, n-1, (n-1)/2),
			Advice:   "Let another member join, or remove one.",
			Command:  "keelson join " + peerAddress(voters[0]) + " --name NAME --data-dir DIR", needsLeader: true,
		})
	}
	found = append(found, checkHosts(voters)...)
	for _, m := range f.answering() {
		if m.Learner && !m.Replica && f.leader() != nil && m.caughtUp(f.leader()) {
			found = append(found, Finding{
				ID: "learner-not-promoted", Severity: Warning, Certainty: Likely, Members: names([]*Member{m}),
				Happened: fmt.Sprintf("%s has caught up with the leader and is still a learner.", m),
				Meaning:  "A learner has no vote, so it does not help the cluster to survive a failure, and it answers no linearizable reads.",
				Advice:   "Make it a voter, unless it was added only to hold a copy.",
				Command:  "keelson member promote " + m.String(),
			})
		}
	}
	return found
}

// peerAddress returns the host and port of a member's first peer URL.
func peerAddress(m *Member) string {
	_, address, _ := strings.Cut(strings.Join(m.PeerURLs[:1], ""), "://")
	return address
}

// maxLearnerLag is how many log entries a learner that has caught up may be behind (count).
const maxLearnerLag = 1000

// caughtUp reports whether a learner has everything that the leader had in the first sample of its metrics.
func (m *Member) caughtUp(leader *Member) bool {
	return leader.Status != nil && m.Status.RaftAppliedIndex+maxLearnerLag >= leader.Status.RaftAppliedIndex
}

// checkHosts finds a host whose loss would stop the cluster although it has several voters.
func checkHosts(voters []*Member) []Finding {
	on := map[string][]*Member{}
	var shared, name string
	for _, m := range voters {
		for _, u := range m.PeerURLs[:min(1, len(m.PeerURLs))] {
			name, _ = host(u)
			on[name] = append(on[name], m)
			if len(on[name]) > len(on[shared]) {
				shared = name
			}
		}
	}
	if len(voters) < 3 || len(on[shared]) < len(voters)/2+1 {
		return nil
	}
	finding := Finding{
		ID: "voters-on-one-host", Severity: Warning, Certainty: Certain, Members: names(on[shared]),
		Happened: fmt.Sprintf("%s run on the same host, %s.", list(on[shared]), shared),
		Meaning:  "The cluster does not survive the loss of this host.",
		Advice:   "Let members on other hosts join, and then remove those that share one.",
		Command:  "keelson join " + peerAddress(voters[0]) + " --name NAME --data-dir DIR", needsLeader: true,
	}
	if _, local := host(on[shared][0].PeerURLs[0]); local {
		finding.Severity = Note // only a cluster for trials has addresses that no other machine reaches
		finding.Advice, finding.Command = "Nothing, if this cluster is for trials.", ""
	}
	return []Finding{finding}
}

// checkAlarms reports the alarms that members have raised.
func checkAlarms(f *Facts) (found []Finding) {
	said := map[string]bool{}
	for _, m := range f.answering() {
		for _, text := range m.Status.Errors {
			who, kind := parseAlarm(text)
			if kind == "" || said[who+kind] {
				continue
			}
			said[who+kind] = true
			found = append(found, f.describeAlarm(who, kind))
		}
	}
	return found
}

// parseAlarm reads an alarm from the errors of a status, such as "memberID:161 alarm:NOSPACE". For other errors, kind is
// empty.
func parseAlarm(text string) (member, kind string) {
	for _, word := range strings.Fields(text) {
		if id, ok := strings.CutPrefix(word, "memberID:"); ok {
			member = id
		}
		if name, ok := strings.CutPrefix(word, "alarm:"); ok {
			kind = name
		}
	}
	return member, kind
}

func (f *Facts) describeAlarm(id, kind string) Finding {
	name, diskFull := id, false
	for _, m := range f.Members {
		if fmt.Sprint(m.ID) == id {
			name, diskFull = m.String(), m.diskFull()
		}
	}
	if kind == "NOSPACE" && diskFull {
		return Finding{
			ID: "alarm-nospace", Severity: Critical, Certainty: Certain, Members: []string{name},
			Happened: fmt.Sprintf("The disk of %s is full, and the alarm NOSPACE is raised.", name),
			Meaning:  "The cluster refuses writes that need space. Reads go on.",
			Advice:   "Free space on the member's disk, or enlarge the volume. The alarm clears itself when there is space.",
			Command:  "df -h",
		}
	}
	if kind == "NOSPACE" {
		return Finding{
			ID: "alarm-nospace", Severity: Critical, Certainty: Certain, Members: []string{name},
			Happened: fmt.Sprintf("The data of %s has reached the space quota, and the alarm NOSPACE is raised.", name),
			Meaning:  "The cluster refuses writes that need space. Reads, deletions and renewals of leases go on.",
			Advice: "Delete keys that are not needed, then compact the history. The alarm clears itself when there is space. If nothing can be " +
				"deleted, start the members with a larger --quota-backend-bytes.",
			Command: "keelson etcdctl compact " + fmt.Sprint(f.revision()), needsLeader: true,
		}
	}
	finding := Finding{
		ID: "alarm-corrupt", Severity: Critical, Certainty: Certain, Members: []string{name},
		Happened: fmt.Sprintf("The alarm %s is raised for %s: its data differs from that of the others, or its disk has damaged it.", kind, name),
		Meaning:  "The cluster refuses all writes.",
		Advice: "Do not clear the alarm. Read the member's log and check its disk. " +
			"If it has stopped, start it with --auto-rejoin. " +
			"Otherwise keep a copy of its data directory, remove the member and let it join with an empty directory.",
		Command: readLog,
	}
	if len(f.voters()) == 1 {
		finding.Advice = "Do not clear the alarm. Stop the member, keep a copy of its data directory and check its disk, then restore the latest backup."
		finding.Command = "keelson restore --help"
	}
	return finding
}

// revision returns the newest revision that a member knows.
func (f *Facts) revision() (newest int64) {
	for _, m := range f.answering() {
		newest = max(newest, m.Status.Header.GetRevision())
	}
	return newest
}
