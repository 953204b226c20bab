package bootstrap

import (
	"cmp"
	"slices"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// initialCluster maps the name of each listed member to its sorted peer URLs.
type initialCluster map[string][]string

// String returns the list in the format of --initial-cluster, sorted.
func (c initialCluster) String() string { return config.FormatInitialCluster(c) }

// hasDuplicateURL reports whether a URL is listed twice.
func (c initialCluster) hasDuplicateURL() bool { return config.HasDuplicateURL(c) }

// checkLocal returns an error if the local member is not listed.
func (c initialCluster) checkLocal(name string) error {
	if _, ok := c[name]; !ok {
		return config.UnlistedNameError(name, c.String())
	}
	return nil
}

// otherPeerURLs returns the sorted peer URLs of all members except the named one.
func (c initialCluster) otherPeerURLs(name string) []string {
	var all []string
	for other, urls := range c {
		if other != name {
			all = append(all, urls...)
		}
	}
	slices.Sort(all)
	return all
}

// initialMembers returns the members of a new cluster, sorted by ID.
func (c initialCluster) initialMembers(token string) []membership.Member {
	var all []membership.Member
	for name, urls := range c {
		all = append(all, membership.Member{ID: membership.ID(config.MemberID(urls, token)), Name: name, PeerURLs: urls})
	}
	slices.SortFunc(all, func(a, b membership.Member) int { return cmp.Compare(a.ID, b.ID) })
	return all
}
