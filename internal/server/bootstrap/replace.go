package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// unknownID stands in for the ID of a member that cannot read its own. The cluster finds the member by its peer URLs.
const unknownID = membership.ID(math.MaxUint64)

// ErrNoOthers means that a member knows no other one that it could ask.
var ErrNoOthers = errors.New("it knows no other member")

// Replace asks the cluster to replace this member, which still has its data, by a new one. It succeeds only if a quorum
// works without this member. last is the member's ID and known are the members in its data; both are empty if the data
// cannot be read.
func Replace(
	ctx context.Context, c *config.Config, o Options, last membership.ID, known []membership.Member,
) (Plan, error) {
	p, listed := newPlanner(c, o), initialCluster(c.InitialCluster)
	if c.DiscoverySRV != "" {
		listed, _ = p.membersFromSRV(ctx) // the other sources may be enough
	}
	urls := slices.Concat(c.Join, listed.otherPeerURLs(c.Name))
	for _, m := range known {
		if m.ID != last {
			urls = append(urls, without(m.PeerURLs, urls)...)
		}
	}
	if len(without(urls, p.advertisedURLs())) == 0 {
		return Plan{}, ErrNoOthers
	}
	return p.requestJoin(ctx, urls, cmp.Or(last, unknownID))
}
