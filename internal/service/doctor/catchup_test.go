package doctor

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

func catchUpCases(t *testing.T) []ruleCase {
	t.Helper()
	report := func(m *Member, s *keelsonpb.CatchUpStatus) {
		keelsonpb.AttachCatchUp((*pb.StatusResponse)(m.Status), s)
	}
	noRoom := &keelsonpb.CatchUpStatus{Phase: "fetching", MissingBytes: 3 << 20}
	return []ruleCase{
		{"member gains", func(f *Facts) {
			report(f.Members[1], &keelsonpb.CatchUpStatus{Phase: "replaying", Left: 9, SecondsLeft: 1})
		}, "", ""},
		{"member is outpaced", func(f *Facts) {
			report(f.Members[1], &keelsonpb.CatchUpStatus{Phase: "replaying", Left: 9, Outpaced: true})
		}, "catch-up-too-slow warning certain m2", "the cluster writes faster"},
		{"state does not fit", func(f *Facts) {
			report(f.Members[1], noRoom)
		}, "catch-up-no-space warning certain m2", "lacks about 3.0 MiB"},
		{"state does not fit on a replica", func(f *Facts) {
			report(addReplica(t, f, &keelsonpb.ReplicaStatus{LagMs: 60_000}), noRoom)
		}, "catch-up-no-space warning certain m4", "lacks about 3.0 MiB"},
	}
}

func TestSelfReportCarriesCatchUp(t *testing.T) {
	sent := SelfReport{Status: new(pb.StatusResponse)}
	keelsonpb.AttachCatchUp(sent.Status, &keelsonpb.CatchUpStatus{Phase: "replaying", Outpaced: true})
	body, err := sent.Encode(1 << 20)
	if err != nil {
		t.Fatal(err)
	}
	got, err := DecodeSelfReport(body)
	if err != nil || !keelsonpb.CatchUpOf(got.Status).GetOutpaced() {
		t.Errorf("got %+v, %v", got, err)
	}
}
