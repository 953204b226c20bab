package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-semver/semver"
	"go.etcd.io/etcd/api/v3/version"

	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// memberListTimeout is the timeout for reading the member list from a running member.
	memberListTimeout = 10 * time.Second
	// versionTimeout plus two election timeouts is the timeout for reading the version of a member.
	versionTimeout = 5 * time.Second
)

// Errors of joining a running cluster, with etcd's texts.
var (
	errUnreachable           = errors.New("could not retrieve cluster information from the given URLs")
	errMemberCountMismatch   = errors.New("member count is unequal")
	errIncompatible          = errors.New("incompatible with current running cluster")
	errDiscoveryWithExisting = errors.New("discovery URL should not be set when joining existing initial cluster")
	errTooManyLearners       = errors.New("membership: too many learner members in cluster")
)

// planExisting plans the start of a member that was already added to a running cluster.
func (p *planner) planExisting(ctx context.Context, listed initialCluster) (Plan, error) {
	if err := listed.checkLocal(p.config.Name); err != nil {
		return Plan{}, err
	}
	if listed.hasDuplicateURL() {
		return Plan{}, fmt.Errorf("initial cluster %s has duplicate url", listed)
	}
	cluster, err := p.fetchCluster(ctx, listed.otherPeerURLs(p.config.Name))
	if err != nil {
		return Plan{}, fmt.Errorf("cannot fetch cluster info from peer urls: %w", err)
	}
	listed = cluster.dropReplicas(listed, p.config.Name)
	local, err := p.findLocalMember(ctx, listed, cluster)
	if err != nil {
		return Plan{}, fmt.Errorf("error validating peerURLs: %w; the running cluster has %s, and %s lists %s: "+
			"they must name the same members, this one included", err, cluster, p.memberListSource(), listed)
	}
	if err := p.checkRunningCluster(ctx, cluster, local); err != nil {
		return Plan{}, err
	}
	if m, _ := cluster.find(local); len(m.ClientURLs) > 0 && p.config.AutoRejoin {
		return p.rejoin(ctx, &BootstrappedError{Cluster: cluster.id, ID: local, Sources: cluster.otherPeerURLs(local), started: true})
	}
	return cluster.plan(local), nil
}

// dropReplicas removes the read replicas from the cluster, and returns the list without them. They come and go, so a new member
// neither has to list them nor waits for their versions.
func (c *remoteCluster) dropReplicas(listed initialCluster, local string) initialCluster {
	var urls []string
	c.members = slices.DeleteFunc(c.members, func(m membership.Member) bool {
		if m.Replica {
			urls = append(urls, m.PeerURLs...)
		}
		return m.Replica
	})
	rest := initialCluster{}
	for name, own := range listed {
		if name != local {
			own = without(own, urls)
		}
		if len(own) > 0 {
			rest[name] = own
		}
	}
	return rest
}

// memberListSource names the source of the member list for error messages.
func (p *planner) memberListSource() string {
	if p.config.DiscoverySRV != "" {
		return "the domain " + p.config.DiscoverySRV
	}
	return "--initial-cluster"
}

// fetchCluster returns the cluster of the first member that responds.
func (p *planner) fetchCluster(ctx context.Context, urls []string) (*remoteCluster, error) {
	for _, u := range urls {
		cluster, err := p.peers.members(ctx, u, memberListTimeout)
		if err == nil || errors.Is(err, errNoMembers) {
			return cluster, err
		}
		p.log.Warn("a member of the running cluster does not answer", "url", u, "error", err.Error())
	}
	if len(urls) == 0 {
		return nil, fmt.Errorf("%w: %s names no other member; list the running ones too, or found a new cluster with --initial-cluster-state new", errUnreachable, p.memberListSource())
	}
	return nil, fmt.Errorf("%w: none of %s answers; see the warnings above", errUnreachable, strings.Join(urls, ","))
}

// findLocalMember matches every member of the running cluster with a listed one and returns the ID of the local member.
func (p *planner) findLocalMember(ctx context.Context, listed initialCluster, cluster *remoteCluster) (membership.ID, error) {
	if len(listed) != len(cluster.members) {
		return 0, errMemberCountMismatch
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	// Like etcd, take the member with the smaller ID if two match.
	candidates := listed.initialMembers(p.config.InitialClusterToken)
	var local membership.ID
	for _, m := range cluster.members {
		i, err := p.matchMember(ctx, m, candidates)
		if err != nil {
			return 0, fmt.Errorf("PeerURLs: no match found for existing member (%x, %v), last resolver error (%w)", uint64(m.ID), m.PeerURLs, err)
		}
		if candidates[i].Name == p.config.Name {
			local = m.ID
		}
	}
	if local == 0 {
		return 0, fmt.Errorf("PeerURLs: no member of the running cluster has %v: add this member first, with \"member add\"", listed[p.config.Name])
	}
	return local, nil
}

// matchMember returns the index of the candidate with the peer URLs of m. It resolves host names only if no URLs are
// equal as text, so that a host without a DNS record does not prevent a member from joining.
func (p *planner) matchMember(ctx context.Context, m membership.Member, candidates []membership.Member) (int, error) {
	i := slices.IndexFunc(candidates, func(c membership.Member) bool {
		return len(c.PeerURLs) == len(m.PeerURLs) && equalURLs(m.PeerURLs, c.PeerURLs)
	})
	if i >= 0 {
		return i, nil
	}
	var err error
	for i, c := range candidates {
		if err = p.hosts.compareURLs(ctx, m.PeerURLs, c.PeerURLs); err == nil {
			return i, nil
		}
	}
	return -1, err
}

// checkRunningCluster checks that this release can join the cluster and that the cluster does not have too many
// learners.
func (p *planner) checkRunningCluster(ctx context.Context, cluster *remoteCluster, local membership.ID) error {
	if !p.compatible(ctx, cluster, local) {
		return errIncompatible
	}
	learners := 0
	for _, m := range cluster.members {
		if m.Learner {
			learners++
		}
	}
	if learners > p.config.MaxLearners {
		return errTooManyLearners
	}
	return nil
}

// compatible reports whether this release supports the cluster version. At least one other member must report a
// version, and all reported versions must be supported.
func (p *planner) compatible(ctx context.Context, cluster *remoteCluster, local membership.ID) bool {
	limit := versionTimeout + 2*p.config.ElectionTimeout
	others := slices.DeleteFunc(slices.Clone(cluster.members), func(m membership.Member) bool { return m.ID == local })
	lowest, highest := allowedVersions(p.downgradeEnabled(ctx, others, limit))
	found := false
	for _, m := range others {
		answer, err := p.peers.version(ctx, m, limit)
		if err != nil {
			continue
		}
		v, err := parseRelease(answer.Cluster)
		if err != nil {
			p.log.Warn("a member does not know its cluster's version", "member", fmt.Sprintf("%x", uint64(m.ID)), "version", answer.Cluster)
			continue
		}
		if v.LessThan(lowest) || highest.LessThan(v) {
			p.log.Error("this release does not support the cluster's version", "member", fmt.Sprintf("%x", uint64(m.ID)),
				"version", answer.Cluster, "lowest", lowest.String(), "highest", highest.String())
			return false
		}
		found = true
	}
	return found
}

// downgradeEnabled reports whether the cluster is being downgraded, according to the first member that responds.
func (p *planner) downgradeEnabled(ctx context.Context, others []membership.Member, limit time.Duration) bool {
	for _, m := range others {
		if on, err := p.peers.downgradeEnabled(ctx, m, limit); err == nil {
			return on
		}
	}
	return false
}

// parseRelease returns a version without its patch number.
func parseRelease(text string) (semver.Version, error) {
	v, err := semver.NewVersion(text)
	if err != nil {
		return semver.Version{}, err
	}
	return semver.Version{Major: v.Major, Minor: v.Minor}, nil
}

// allowedVersions returns the range of cluster versions that this release supports. While a cluster is downgraded to
// this release, its version is still that of the next one.
func allowedVersions(downgrading bool) (lowest, highest semver.Version) {
	highest, _ = parseRelease(version.Version)
	lowest, _ = parseRelease(version.MinClusterVersion)
	if downgrading {
		highest.Minor++
		lowest = highest
	}
	return lowest, highest
}
