package bootstrap

import (
	"fmt"
	"slices"
	"testing"

	"github.com/keelson-db/keelson/internal/state/membership"
)

// TestReplicasNeedNotBeListed adds a member to a cluster with more read replicas than --max-learners, none of which answers.
func TestReplicasNeedNotBeListed(t *testing.T) {
	b, first, second := newRunningCluster(t), deadURL(t), deadURL(t)
	b.members = append(b.members,
		membership.Member{ID: 3, PeerURLs: []string{first}, Learner: true, Replica: true},
		membership.Member{ID: 4, PeerURLs: []string{second}, Learner: true, Replica: true})
	for _, replicas := range []string{"", ",r=" + first, ",r=" + first + ",r=" + second} {
		plan, err := resolveArgs(t, existingArgs(b)+fmt.Sprintf("--initial-cluster=a=%s,b=%s%s", ownURL, b.URL, replicas), nil)
		wantPlan(t, plan, err, fmt.Sprintf("cluster abc local 9 existing true sources [%s]: 5=b[%s] 9=[%s]", b.URL, b.URL, ownURL))
	}
}

func TestStateIsFetchedFromFollowersFirst(t *testing.T) {
	c := remoteCluster{leader: 1, members: []membership.Member{
		{ID: 1, PeerURLs: []string{"a"}}, {ID: 2, PeerURLs: []string{"b"}, Learner: true, Replica: true},
		{ID: 3, PeerURLs: []string{"c"}}, {ID: 4, PeerURLs: []string{"d"}},
	}}
	if got := c.plan(4).Sources; !slices.Equal(got, []string{"c", "a"}) {
		t.Errorf("the sources are %v", got)
	}
}
