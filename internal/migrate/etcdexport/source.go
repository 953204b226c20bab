package etcdexport

import (
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/raft/quorumloss"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// ErrQuorum refuses an export from too few members.
var ErrQuorum = errors.New("the logs of more members are needed to know every acknowledged write")

// chooseSource reads all directories and returns the status and the location of the one with the most up-to-date
// log. It fails if any of them is unusable, or if together they cannot prove that every acknowledged write is
// included.
func chooseSource(from []quorumloss.DataDir) (chosen *quorumloss.MemberStatus, place quorumloss.DataDir, err error) {
	found, err := inspectAll(from)
	if err != nil {
		return nil, place, err
	}
	clusters, copies := quorumloss.GroupByCluster(found)
	if len(copies) > 0 {
		return nil, place, fmt.Errorf("%s cannot be used: %w", copies[0].Source, copies[0].Problem)
	}
	if len(clusters) != 1 {
		a, b := clusters[0], clusters[1]
		return nil, place, fmt.Errorf("%s belongs to cluster %x and %s to cluster %x: name the directories of one cluster",
			a.Found[0].Source, a.ID, b.Found[0].Source, b.ID)
	}
	chosen = clusters[0].Found[0]
	if assessment := clusters[0].Assess(chosen); !assessment.Safe {
		return nil, place, quorumError(assessment)
	}
	for _, d := range from {
		if d.Path == chosen.Source {
			place = d
		}
	}
	return chosen, place, nil
}

// inspectAll reads the directories one after the other.
func inspectAll(from []quorumloss.DataDir) (found []*quorumloss.MemberStatus, err error) {
	for _, d := range from {
		s := quorumloss.Inspect(d)
		if s.Problem != nil {
			return nil, fmt.Errorf("%s cannot be used: %w", d.Path, s.Problem)
		}
		if s.Removed {
			return nil, fmt.Errorf("%s cannot be used: %s was removed from its cluster: leave its directory out", d.Path, s.Label())
		}
		found = append(found, s)
	}
	return found, nil
}

// quorumError returns an error that names the members whose directories are missing.
func quorumError(a quorumloss.Assessment) error {
	if len(a.Unknown) < a.Quorum {
		return fmt.Errorf("%w: the members changed shortly before they were stopped; start the cluster once more, stop it and repeat the export", ErrQuorum)
	}
	return fmt.Errorf("%w: the cluster has %d voters; add --data-dir for %d of %s. If their data is lost for good, "+
		"make one member the only one with \"keelson recover\" first",
		ErrQuorum, a.Voters, len(a.Unknown)-a.Quorum+1, membership.Labels(a.Unknown))
}
