package doctor

import (
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// addReplica adds a read replica with a state to a healthy cluster of three.
func addReplica(t *testing.T, f *Facts, state *keelsonpb.ReplicaStatus) *Member {
	t.Helper()
	m := healthy(t, 4).Members[3]
	m.Learner, m.Replica = true, true
	keelsonpb.AttachReplica((*pb.StatusResponse)(m.Status), state)
	f.Members = append(f.Members, m)
	return m
}

func replicaCases(t *testing.T) []ruleCase {
	t.Helper()
	// disconnected adds a replica that has no connection to the voters.
	disconnected := func(f *Facts, state *keelsonpb.ReplicaStatus) *Member {
		for _, m := range f.Members {
			m.measure(t, `etcd_network_active_peers{Remote="4"} 0`)
		}
		m := addReplica(t, f, state)
		m.measure(t, `etcd_network_active_peers{Remote="1"} 0`, `etcd_network_active_peers{Remote="2"} 0`, `etcd_network_active_peers{Remote="3"} 0`)
		return m
	}
	silence := func(m *Member) *Member {
		m.Status, m.Last, m.Err = nil, nil, errors.New("connection refused")
		return m
	}
	return []ruleCase{
		{"replica keeps up", func(f *Facts) { addReplica(t, f, &keelsonpb.ReplicaStatus{LagMs: 1200}) }, "", ""},
		{"replica lags", func(f *Facts) { addReplica(t, f, &keelsonpb.ReplicaStatus{LagMs: 42_300, LagEntries: 900}) },
			"replica-behind warning certain m4", "m4 is 42s and 900 log entries behind"},
		{"replica is cut off", func(f *Facts) {
			disconnected(f, &keelsonpb.ReplicaStatus{LagMs: 60_000, CutOff: true}).Status.Leader = 0
		},
			"replica-cut-off warning certain m4", "the last 1m0s"},
		{"only a replica answers", func(f *Facts) {
			disconnected(f, &keelsonpb.ReplicaStatus{CutOff: true}).Status.Leader = 0
			f.Members = []*Member{silence(f.Members[0]), f.Members[3]}
		}, "no-leader critical possible ; member-down warning possible m1; replica-cut-off warning certain m4", "Only read replicas answer"},
		{"replica writes the backup without checks", func(f *Facts) {
			f.Members[0].Backups = []*keelsonpb.BackupStatus{{Store: "s3://b", VerifyIntervalMs: 1000}}
			addReplica(t, f, nil).Backups = []*keelsonpb.BackupStatus{{Store: "s3://b", Writing: true}}
		}, "backup-unproven warning certain m4", "lacks the --backup-verify"},
		{"replica is down", func(f *Facts) { silence(disconnected(f, nil)) }, "replica-down warning likely m4", "m4 is down or cut off: connection refused."},
		{"replica joins", func(f *Facts) { silence(disconnected(f, nil)).Name = "" }, "replica-down warning likely 4", "has not finished joining"},
		{"replica behind a firewall", func(f *Facts) { silence(addReplica(t, f, nil)) }, "member-unreachable-from-here warning likely m4", "is connected to"},
		{"two replicas are not connected", func(f *Facts) {
			addReplica(t, f, nil).measure(t, `etcd_network_active_peers{Remote="5"} 0`)
			other := addReplica(t, f, nil)
			other.ID = 5
			other.measure(t, `etcd_network_active_peers{Remote="4"} 0`)
		}, "", ""},
		{"replica does not reach a follower", func(f *Facts) {
			f.Members[1].measure(t, `etcd_network_active_peers{Remote="4"} 0`)
			addReplica(t, f, nil).measure(t, `etcd_network_active_peers{Remote="2"} 0`)
		}, "members-disconnected warning certain m2,m4", "no connection"},
	}
}
