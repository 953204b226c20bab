package doctor

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// catchUp returns what a member reports about catching up; nil if it is not, or does not answer.
func (m *Member) catchUp() *keelsonpb.CatchUpStatus {
	if m.Status == nil {
		return nil
	}
	return keelsonpb.CatchUpOf((*pb.StatusResponse)(m.Status))
}

// checkCatchUp finds members that will not catch up unless something changes.
func checkCatchUp(f *Facts) (found []Finding) {
	for _, m := range f.answering() {
		one := Finding{Severity: Warning, Certainty: Certain, Members: names([]*Member{m})}
		switch s := m.catchUp(); {
		case s.GetMissingBytes() > 0:
			one.ID, one.Command = "catch-up-no-space", "df -h"
			one.Happened = fmt.Sprintf("%s cannot catch up: its disk lacks about %s for the cluster's state.",
				m, units.FormatSize(s.GetMissingBytes()))
			one.Advice = "Free that much space or enlarge the volume, and it continues by itself. " +
				"Never delete files of the member's state or raft log."
		case s.GetOutpaced():
			one.ID, one.Command = "catch-up-too-slow", "keelson status --cluster"
			one.Happened = fmt.Sprintf("%s cannot catch up: the cluster writes faster than it follows.", m)
			one.Advice = outpacedAdvice(s)
		default:
			continue
		}
		one.Meaning = "It serves old data or none. Writes stall if the quorum comes to depend on it."
		if m.Learner {
			one.Meaning = "It serves old data or none. The quorum is not affected."
		}
		found = append(found, one)
	}
	return found
}

func outpacedAdvice(s *keelsonpb.CatchUpStatus) string {
	advice := "It catches up when the writes slow down. Otherwise give it a faster link, disk or processor, or set or " +
		"raise --catch-up-write-delay on the voters, which slows all writers down until it has caught up."
	if s.GetPhase() == "fetching" {
		advice += " It already needs a second snapshot: raise --snapshot-rate if that is set, " +
			"and free disk space on the voters, so that they keep more of the log."
	}
	return advice
}
