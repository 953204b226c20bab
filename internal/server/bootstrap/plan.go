package bootstrap

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// Options configure how other members and name servers are reached.
type Options struct {
	// Client sends requests to the peer ports of other members. Its timeouts are ignored.
	Client *http.Client
	// PinnedClient returns a client that accepts only a server certificate with this fingerprint. It is required for
	// joining with a token.
	PinnedClient func(fingerprint [32]byte) *http.Client
	// Resolver resolves host names and SRV records; nil means net.DefaultResolver.
	Resolver Resolver
	Log      *slog.Logger
}

// Resolver queries DNS. net.Resolver implements it.
type Resolver interface {
	// LookupIPAddr returns the addresses of a host.
	LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error)
	// LookupSRV returns the SRV records of a service in a domain.
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}

// Plan describes how a member without data starts.
type Plan struct {
	Cluster uint64              // cluster ID
	Local   membership.ID       // ID of this member
	Members []membership.Member // all members, including this one, sorted by ID
	// Existing reports that the cluster is running: the member must first fetch the state.
	Existing bool
	// Sources are the peer URLs of the other members of a running cluster, from which the state can be fetched.
	Sources []string
}

// planner makes one Plan.
type planner struct {
	config       *config.Config
	peers        peerClient
	hosts        *hostCache
	log          *slog.Logger
	pinnedClient func(fingerprint [32]byte) *http.Client
}

func newPlanner(c *config.Config, o Options) *planner {
	if o.Resolver == nil {
		o.Resolver = net.DefaultResolver
	}
	return &planner{
		config: c, peers: peerClient{client: o.Client, log: o.Log}, log: o.Log, pinnedClient: o.PinnedClient,
		hosts: &hostCache{resolver: o.Resolver, log: o.Log, cached: map[string][]net.IPAddr{}},
	}
}

// PlanNewCluster returns the Plan of a new cluster from --initial-cluster without asking other members. It is for
// members that are restored from a backup snapshot. Only the options Resolver and Log are used.
func PlanNewCluster(ctx context.Context, c *config.Config, o Options) (Plan, error) {
	p, listed := newPlanner(c, o), initialCluster(c.InitialCluster)
	if err := p.checkNewCluster(ctx, listed); err != nil {
		return Plan{}, err
	}
	return p.newClusterPlan(listed, c.InitialClusterToken), nil
}

// Resolve determines the cluster and its members for a member without data.
func Resolve(ctx context.Context, c *config.Config, o Options) (Plan, error) {
	p := newPlanner(c, o)
	switch {
	case len(c.Join) > 0:
		return p.planJoin(ctx)
	case len(c.Discovery.Endpoints) > 0:
		return p.planDiscovery(ctx)
	}
	listed := initialCluster(c.InitialCluster)
	if c.DiscoverySRV != "" {
		var err error
		if listed, err = p.membersFromSRV(ctx); err != nil {
			return Plan{}, fmt.Errorf("error setting up initial cluster: %w", err)
		}
	}
	if c.JoinsExisting() {
		return p.planExisting(ctx, listed)
	}
	return p.planNew(ctx, listed)
}
