package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// bootstrappedTimeout is the timeout for asking another member whether it knows this one. It is short because most
// members of a new cluster are not running yet.
const bootstrappedTimeout = time.Second

// BootstrappedError refuses to bootstrap a cluster that has been running with this member: the member has lost its
// data, and with it the votes and log entries that it had acknowledged.
type BootstrappedError struct {
	// Cluster and ID are the IDs of the cluster and of the member before it lost its data.
	Cluster uint64
	ID      membership.ID
	// Sources are the peer URLs of the other members.
	Sources []string

	started bool // the member is still in the member list, as started
}

// Error returns etcd's text.
func (e *BootstrappedError) Error() string {
	return fmt.Sprintf("member %x has already been bootstrapped", uint64(e.ID))
}

// planNew plans a new cluster of the listed members.
func (p *planner) planNew(ctx context.Context, listed initialCluster) (Plan, error) {
	if err := p.checkNewCluster(ctx, listed); err != nil {
		return Plan{}, err
	}
	return p.planUnlessBootstrapped(ctx, listed, p.config.InitialClusterToken)
}

// checkNewCluster checks that the list is valid for a new cluster and contains this member with its advertised URLs.
func (p *planner) checkNewCluster(ctx context.Context, listed initialCluster) error {
	if err := listed.checkLocal(p.config.Name); err != nil {
		return err
	}
	if err := p.checkAdvertisedURLs(ctx, listed[p.config.Name]); err != nil {
		return err
	}
	if listed.hasDuplicateURL() {
		return fmt.Errorf("initial cluster %s has duplicate url", listed)
	}
	return nil
}

// planUnlessBootstrapped plans a new cluster unless this member has already been a member of it: it could vote twice in
// the same term.
func (p *planner) planUnlessBootstrapped(ctx context.Context, listed initialCluster, token string) (Plan, error) {
	plan := p.newClusterPlan(listed, token)
	lost, err := p.checkBootstrapped(ctx, plan, listed)
	switch {
	case err != nil:
		return Plan{}, err
	case lost != nil && p.config.AutoRejoin:
		return p.rejoin(ctx, lost)
	case lost != nil && lost.started:
		return Plan{}, fmt.Errorf("%w; if its data was lost, start it with --auto-rejoin, or remove the member and join as a new one; "+
			"if another server runs with the same --name and addresses, give this one its own", lost)
	}
	return plan, nil
}

// newClusterPlan returns the Plan of a new cluster.
func (p *planner) newClusterPlan(listed initialCluster, token string) Plan {
	plan := Plan{Members: listed.initialMembers(token)}
	var ids []uint64
	for _, m := range plan.Members {
		ids = append(ids, uint64(m.ID))
		if m.Name == p.config.Name {
			plan.Local = m.ID
		}
	}
	invariant.Check(plan.Local != 0, "a new cluster contains the local member")
	plan.Cluster = config.ClusterID(ids)
	return plan
}

// checkBootstrapped asks the other members whether this one has been a member before. That is so if one of them lists
// it as started, or belongs to the planned cluster but does not list it. Members that do not respond are skipped: those
// of a new cluster may not be running yet.
func (p *planner) checkBootstrapped(ctx context.Context, plan Plan, listed initialCluster) (*BootstrappedError, error) {
	for _, u := range listed.otherPeerURLs(p.config.Name) {
		cluster, err := p.peers.members(ctx, u, bootstrappedTimeout)
		if err != nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			p.log.Debug("a member of the new cluster does not answer yet", "url", u, "error", err.Error())
			continue
		}
		m, known := cluster.find(plan.Local)
		if started := len(m.ClientURLs) > 0; started || !known && cluster.id == plan.Cluster {
			return &BootstrappedError{Cluster: cluster.id, ID: plan.Local, Sources: cluster.otherPeerURLs(plan.Local), started: started}, nil
		}
	}
	return nil, nil
}

// checkAdvertisedURLs checks that the listed URLs of this member and its advertised ones have the same addresses.
func (p *planner) checkAdvertisedURLs(ctx context.Context, own []string) error {
	advertised := p.advertisedURLs()
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	why := p.hosts.compareURLs(ctx, advertised, own)
	if why == nil {
		return nil
	}
	name := p.config.Name
	if errors.Is(why, errUnresolved) {
		return fmt.Errorf("compare --initial-advertise-peer-urls=%s with %s, which lists this member as %s: %w; correct the name, or make it known to the name servers",
			strings.Join(advertised, ","), p.memberListSource(), initialCluster{name: own}, why)
	}
	if p.config.DiscoverySRV != "" {
		return fmt.Errorf("the SRV records of %s lead to %s, and this member advertises %s (%w); make --initial-advertise-peer-urls and the records agree",
			p.config.DiscoverySRV, strings.Join(own, ","), strings.Join(advertised, ","), why)
	}
	if missing := without(own, advertised); len(missing) > 0 {
		return fmt.Errorf("--initial-cluster has %s but missing from --initial-advertise-peer-urls=%s (%w); "+
			"--initial-cluster must list this member as %s",
			initialCluster{name: missing}, strings.Join(advertised, ","), why, initialCluster{name: advertised})
	}
	if missing := without(advertised, own); len(missing) > 0 {
		return fmt.Errorf("--initial-advertise-peer-urls has %s but missing from --initial-cluster=%s",
			strings.Join(missing, ","), initialCluster{name: advertised})
	}
	return fmt.Errorf("failed to resolve %s to match --initial-cluster=%s (%w)", strings.Join(advertised, ","), initialCluster{name: advertised}, why)
}

// advertisedURLs returns this member's advertised peer URLs, sorted.
func (p *planner) advertisedURLs() []string {
	return slices.Sorted(slices.Values(config.URLStrings(p.config.InitialAdvertisePeerURLs)))
}

// without returns the elements of a that are not in b.
func without(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(u string) bool { return slices.Contains(b, u) })
}
