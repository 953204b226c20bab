package config

import (
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
)

// CheckBootstrap checks the settings that only a first start uses, as far as that is possible without DNS and without
// other members. It must only be called for an empty data directory: otherwise these settings are ignored, as in etcd.
func (c *Config) CheckBootstrap() error {
	if len(c.Join) > 0 || len(c.Discovery.Endpoints) > 0 || c.DiscoverySRV != "" {
		return nil
	}
	if c.needsV2Discovery {
		return errV2Discovery
	}
	own, ok := c.InitialCluster[c.Name]
	if !ok {
		return UnlistedNameError(c.Name, c.initialClusterText())
	}
	if !c.JoinsExisting() && !slices.Equal(own, URLStrings(c.InitialAdvertisePeerURLs)) {
		return nil // package bootstrap resolves the names and reports the difference, which takes precedence
	}
	if HasDuplicateURL(c.InitialCluster) {
		return fmt.Errorf("initial cluster %s has duplicate url", c.initialClusterText())
	}
	return nil
}

// UnlistedNameError returns the error for a member whose name is not in --initial-cluster.
func UnlistedNameError(name, listed string) error {
	if listed == "" {
		return fmt.Errorf("couldn't find local name %q in the initial cluster configuration: --initial-cluster is empty", name)
	}
	return fmt.Errorf("couldn't find local name %q in the initial cluster configuration: --name must be one of the names in --initial-cluster=%s", name, listed)
}

func (c *Config) initialClusterText() string { return FormatInitialCluster(c.InitialCluster) }

// FormatInitialCluster returns peer URLs by member name in the format of --initial-cluster, sorted.
func FormatInitialCluster(members map[string][]string) string {
	var pairs []string
	for name, peerURLs := range members {
		for _, u := range peerURLs {
			pairs = append(pairs, name+"="+u)
		}
	}
	slices.Sort(pairs)
	return strings.Join(pairs, ",")
}

// clusterTextFor returns the --initial-cluster of a cluster with one member.
func clusterTextFor(name string, list []url.URL) string {
	pairs := URLStrings(list)
	for i := range pairs {
		pairs[i] = name + "=" + pairs[i]
	}
	return strings.Join(pairs, ",")
}

// adjustDefaults adapts defaults to other settings, as etcd does: a member that listens on 0.0.0.0 advertises the
// address of the default route instead of localhost, and the default of --initial-cluster uses --name. It returns the
// value of --initial-cluster.
func (c *Config) adjustDefaults(clusterText string, machine host) string {
	peerChanged := c.advertiseOutbound("initial-advertise-peer-urls", defaultPeerURL, c.ListenPeerURLs, c.InitialAdvertisePeerURLs, machine)
	c.advertiseOutbound("advertise-client-urls", defaultClientURL, c.ListenClientURLs, c.AdvertiseClientURLs, machine)
	if clusterText == defaultCluster && (c.Name != defaultName || peerChanged) {
		// etcd does not adapt the default if only the address has changed, and then refuses to start.
		return clusterTextFor(c.Name, c.InitialAdvertisePeerURLs)
	}
	return clusterText
}

// advertiseOutbound replaces localhost in a default advertised URL by the address of the default route if the member
// listens on 0.0.0.0. It reports whether it did.
func (c *Config) advertiseOutbound(flagName, defaultURL string, listen, advertise []url.URL, machine host) bool {
	if len(listen) == 0 || listen[0].Hostname() != "0.0.0.0" ||
		len(advertise) != 1 || advertise[0].String() != defaultURL {
		return false
	}
	ip, err := machine.outboundIP()
	if err != nil {
		c.warnf("--%s stays at %s, because the address of this machine is not known (%v): other machines cannot use it.", flagName, defaultURL, err)
		return false
	}
	advertise[0].Host = net.JoinHostPort(ip, listen[0].Port())
	return true
}

func realHost() host {
	return host{readFile: readConfigFile, outboundIP: outboundIP, holdsData: holdsData, homeDir: homeDir}
}

// outboundIP returns the source address of the default route. Connecting a UDP socket selects it without sending a
// packet. The target is an address that is reserved for documentation.
func outboundIP() (string, error) {
	conn, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 9})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	ip, _, err := net.SplitHostPort(conn.LocalAddr().String())
	return ip, err
}

// HasDuplicateURL reports whether a peer URL is listed twice.
func HasDuplicateURL(members map[string][]string) bool {
	all := slices.Concat(slices.Collect(maps.Values(members))...)
	slices.Sort(all)
	return len(slices.Compact(all)) < len(all)
}
