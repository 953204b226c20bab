package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// maxReplicaLag is how far a read replica may be behind the cluster. One that keeps up reports up to a second and a round trip.
const maxReplicaLag = 10 * time.Second

// withoutReplicas returns the members that are no read replicas.
func withoutReplicas(members []*Member) []*Member {
	return slices.DeleteFunc(slices.Clone(members), func(m *Member) bool { return m.Replica })
}

// replicaStatus returns what a read replica reports about its lag; nil for other members, and if it does not answer.
func (m *Member) replicaStatus() *keelsonpb.ReplicaStatus {
	if m.Status == nil {
		return nil
	}
	return keelsonpb.ReplicaOf((*pb.StatusResponse)(m.Status))
}

func (m *Member) cutOff() bool { return m.replicaStatus().GetCutOff() }

// checkReplicas finds read replicas that are gone, cut off or behind. None of that threatens the quorum.
func checkReplicas(f *Facts) (found []Finding) {
	for _, m := range f.Members {
		if !m.Replica {
			continue
		}
		if m.Status == nil {
			if !m.expired(f.Now) && !f.connectedTo(m) {
				found = append(found, f.explainRefusal(replicaDown(m), m))
			}
			continue
		}
		state := m.replicaStatus()
		lag := (time.Duration(state.GetLagMs()) * time.Millisecond).Truncate(time.Second)
		switch {
		case m.Last != nil && m.misjudgesCertificates(): // see checkClocks
		case state.GetCutOff():
			found = append(found, f.explainRefusal(Finding{
				ID: "replica-cut-off", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
				Happened: fmt.Sprintf("The read replica %s reaches no leader, and may lack the writes of the last %v.", m, lag),
				Meaning:  "It refuses writes and linearizable reads, and its watches are silent. Serializable reads return old data.",
				Advice: "If the voters have a leader, read in the replica's log why it has \"no connection to a member\". If they are all lost for good, " +
					"\"keelson recover\" makes a cluster from the replica.",
				Command: "journalctl -u keelson -g 'no connection' -n 5",
			}, m))
		case lag >= maxReplicaLag && f.leader() != nil:
			found = append(found, Finding{
				ID: "replica-behind", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
				Happened: fmt.Sprintf("The read replica %s is %v and %d log entries behind.", m, lag, state.GetLagEntries()),
				Meaning:  "Its watches and serializable reads are late by that much, and other calls wait or time out. The voters are not affected.",
				Advice:   "After a start it catches up by itself. Otherwise its disk, its processors or its link to the leader are too slow for the writes.",
				Command:  "keelson status --cluster",
			})
		}
	}
	return found
}

// fromReplicasOnly qualifies the findings if only read replicas answer, because their whole site may be cut off from working voters.
func fromReplicasOnly(f *Facts, found []Finding) {
	if answering := f.answering(); len(answering) == 0 || len(withoutReplicas(answering)) > 0 {
		return
	}
	for i := range found {
		switch one := &found[i]; one.ID {
		case "no-leader":
			one.Certainty, one.Happened = Possible, "Only read replicas answer, and they know no leader."
			one.Meaning = "The voters are down, or this site is cut off from them and they still serve."
			one.Advice = "Examine the cluster from the voters' site first. " + one.Advice
		case "member-down":
			one.Certainty, one.Meaning = Possible, "It may only be cut off from this site."
		}
	}
}

// connectedTo reports whether another member is connected to a member.
func (f *Facts) connectedTo(m *Member) bool {
	return slices.ContainsFunc(f.measured(), func(other *Member) bool { return other != m && other.connected(m) })
}

func replicaDown(m *Member) Finding {
	one := Finding{
		ID: "replica-down", Severity: Warning, Certainty: Likely, Members: names([]*Member{m}),
		Happened: fmt.Sprintf("The read replica %s is down or cut off: %s.", m, reason(m.Err)),
		Meaning:  "The quorum is not affected. The replica's clients need another member, and it is out of date as a standby.",
		Advice: "Read the end of its log, and start it again with the same flags. " +
			"If it is gone for good, the leader removes it after --read-replica-remove-after.",
		Command: readLog,
	}
	if m.Name == "" {
		one.Happened = fmt.Sprintf("The read replica %s (%s) has not finished joining.", m, strings.Join(m.PeerURLs, ", "))
		one.Advice = "It may still be fetching the state: read its log. If it is gone, remove it."
	}
	return one
}
