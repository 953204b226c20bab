package catchup

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// Attach adds a Status to the status response of a member; nil adds nothing. It is not among the response's errors, because
// operators take a member with errors for broken.
func Attach(response *pb.StatusResponse, s *Status) {
	if s != nil {
		keelsonpb.AttachCatchUp(response, &keelsonpb.CatchUpStatus{
			Phase: string(s.Phase), Left: s.Left, SecondsLeft: s.SecondsLeft,
			MissingBytes: s.MissingBytes, Outpaced: s.Outpaced,
		})
	}
}

// Of returns the Status that a response carries, or nil.
func Of(response *pb.StatusResponse) *Status {
	s := keelsonpb.CatchUpOf(response)
	if s == nil {
		return nil
	}
	return &Status{
		Phase: Phase(s.GetPhase()), Left: s.GetLeft(), SecondsLeft: s.GetSecondsLeft(),
		MissingBytes: s.GetMissingBytes(), Outpaced: s.GetOutpaced(),
	}
}
