package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/logging"
	"github.com/keelson-db/keelson/internal/service/authn"
)

// initialCluster returns the value of --initial-cluster. It ignores the default if the members are found in another
// way. As in etcd, a config file with the default value counts as the default, and discovery-srv-name without
// discovery-srv has this effect only as a flag.
func (in *input) initialCluster() string {
	c, raw := in.config, &in.raw
	cluster, byDefault := raw.initialCluster, !raw.initialClusterGiven
	found := raw.discoveryEndpointsGiven || c.DiscoverySRV != "" || raw.join != ""
	if c.ConfigFile != "" {
		byDefault = cluster == defaultCluster
	} else {
		found = found || c.DiscoverySRVName != ""
	}
	if found && byDefault {
		return ""
	}
	return cluster
}

// validate makes etcd's checks in etcd's order, so that the first error is the same.
func (c *Config) validate(in *input, clusterText string) error {
	raw := &in.raw
	if err := c.validateLogging(in); err != nil {
		return err
	}
	if c.ConfigFile == "" && c.ListenClientURLsGiven && !raw.advertiseClientURLsGiven {
		// The default address does not fit an explicit listener. As in etcd, a later check reports that.
		c.AdvertiseClientURLs = nil
	}
	if err := c.validateDatastore(in); err != nil {
		return err
	}
	if err := c.validateURLs(); err != nil {
		return err
	}
	if err := c.validateBootstrap(raw, clusterText); err != nil {
		return err
	}
	if err := c.readTimes(raw.heartbeatMs, raw.electionMs); err != nil {
		return err
	}
	if c.AdvertiseClientURLs == nil {
		return ErrAdvertiseClientURLsUnset
	}
	if err := c.readCompaction(raw.compactionRetention); err != nil {
		return err
	}
	if err := c.readHistory(raw.historyRetention, raw.historyMaxBytes); err != nil {
		return err
	}
	if err := c.validateTracing(); err != nil {
		return err
	}
	if c.CompactHashCheckTime <= 0 {
		return fmt.Errorf("--compact-hash-check-time must be >0 (set to %v)", c.CompactHashCheckTime)
	}
	if c.MetricsLevel != "basic" && c.MetricsLevel != "extensive" {
		c.warnf("--metrics=%s is neither basic nor extensive; it is set to basic.", c.MetricsLevel)
		c.MetricsLevel = "basic"
	}
	if c.GRPCTransport != TransportKeelson && c.GRPCTransport != TransportGRPC {
		return fmt.Errorf("unknown gRPC transport %q: use %s or %s", c.GRPCTransport, TransportKeelson, TransportGRPC)
	}
	if err := c.validateCluster(raw); err != nil {
		return err
	}
	if err := c.readTLS(raw); err != nil {
		return err
	}
	if err := c.validatePeerTLS(); err != nil {
		return err
	}
	if err := c.validateTLS(); err != nil {
		return err
	}
	if err := c.readAccess(in); err != nil {
		return err
	}
	return c.checkRemoved(in)
}

func (c *Config) validateLogging(in *input) error {
	switch logger := in.raw.logger; logger {
	case "zap":
	case "capnslog":
		c.warnf("--logger=capnslog has no effect: --log-format=console writes a log for people.")
	default:
		return fmt.Errorf("unknown logger option %q", logger)
	}
	if len(c.LogOutputs) > 1 && slices.Contains(c.LogOutputs, "default") {
		return errors.New(`multi logoutput for "default" is not supported yet`)
	}
	if err := c.readAuditPolicy(in); err != nil {
		return err
	}
	if err := c.readRotation(&in.raw); err != nil {
		return err
	}
	if _, err := logging.ParseLevel(c.LogLevel); err != nil {
		return err
	}
	if format := c.LogFormat; format != "" && format != logging.FormatJSON && format != logging.FormatConsole {
		return fmt.Errorf("unknown log format: %s, supported values json, console", format)
	}
	return nil
}

func (c *Config) validateURLs() error {
	if err := checkBindURLs(slices.Concat(c.ListenPeerURLs, c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenMetricsURLs)); err != nil {
		return err
	}
	if err := checkHostURLs(c.InitialAdvertisePeerURLs); err != nil {
		return fmt.Errorf(`--initial-advertise-peer-urls %q must be "host:port" (%w)`, joinURLs(c.InitialAdvertisePeerURLs), err)
	}
	if err := checkHostURLs(c.AdvertiseClientURLs); err != nil {
		return fmt.Errorf(`--advertise-client-urls %q must be in the format "host:port", "unix:/path/to/socket" or "unixs:/path/to/socket" (%w)`,
			joinURLs(c.AdvertiseClientURLs), err)
	}
	return nil
}

func (c *Config) validateBootstrap(raw *rawFlags, clusterText string) error {
	ways := 0
	for _, taken := range []bool{clusterText != "", c.DiscoverySRV != "", raw.discoveryEndpointsGiven} {
		if taken {
			ways++
		}
	}
	if ways > 1 {
		return ErrConflictingBootstrap
	}
	if raw.join != "" && (ways > 0 || c.InitialClusterState == stateExisting) {
		return ErrConflictingJoin
	}
	if (c.Discovery.Token != "") != raw.discoveryEndpointsGiven {
		return errors.New("both --discovery-token and --discovery-endpoints must be set")
	}
	if raw.discoveryEndpointsGiven {
		for _, endpoint := range strings.Split(raw.discoveryEndpoints, ",") {
			if strings.TrimSpace(endpoint) == "" {
				return errors.New("--discovery-endpoints must not contain empty endpoints")
			}
		}
	}
	return nil
}

// readTimes validates and stores the two intervals in milliseconds. It divides instead of multiplying, which could
// overflow.
func (c *Config) readTimes(heartbeat, election uint) error {
	if heartbeat == 0 {
		return fmt.Errorf("--heartbeat-interval must be >0 (set to %dms)", heartbeat)
	}
	if election == 0 {
		return fmt.Errorf("--election-timeout must be >0 (set to %dms)", election)
	}
	if heartbeat > election/5 {
		return fmt.Errorf("--election-timeout[%vms] should be at least as 5 times as --heartbeat-interval[%vms]", election, heartbeat)
	}
	if election > maxElectionMs {
		return fmt.Errorf("--election-timeout[%vms] is too long, and should be set less than %vms", election, maxElectionMs)
	}
	c.HeartbeatInterval = time.Duration(heartbeat) * time.Millisecond
	c.ElectionTimeout = time.Duration(election) * time.Millisecond
	return nil
}

// warnOfNoEffect adds a warning for every flag of the class noEffect that is set.
func (c *Config) warnOfNoEffect(settings []*setting) {
	for _, s := range settings {
		if s.class == noEffect && s.changed() {
			c.warnf("--%s has no effect: %s.", s.name, s.reason)
		}
	}
}

// warnOfDiscouraged adds warnings for values that are not recommended, and for values that were changed to fit a limit.
func (c *Config) warnOfDiscouraged() {
	if c.QuotaBackendBytes > suggestedQuotaBytes {
		c.warnf("--quota-backend-bytes=%d is above the suggested maximum of %d bytes.", c.QuotaBackendBytes, int64(suggestedQuotaBytes))
	}
	if c.MaxRequestBytes > suggestedRequestBytes {
		c.warnf("--max-request-bytes=%d is above the suggested maximum of %d bytes.", c.MaxRequestBytes, suggestedRequestBytes)
	}
	c.raise("watch-progress-notify-interval", &c.WatchProgressNotifyInterval, minProgressInterval)
	c.raise("raft-read-timeout", &c.RaftReadTimeout, minPeerTimeout)
	c.raise("raft-write-timeout", &c.RaftWriteTimeout, minPeerTimeout)
	for _, option := range authn.UnknownOptions(c.AuthToken) {
		c.warnf("--auth-token: the option %q is not known and was ignored.", option)
	}
	for i, output := range c.LogOutputs {
		if output == "systemd/journal" {
			c.LogOutputs[i] = "stderr"
			c.warnf("--log-outputs=systemd/journal writes to stderr, from where systemd reads it for the journal.")
		}
	}
}

// raise raises the value of a flag to its minimum, with a warning.
func (c *Config) raise(flag string, field *time.Duration, minimum time.Duration) {
	if *field < minimum {
		*field = minimum
		c.warnf("--%s was raised to its minimum of %v.", flag, minimum)
	}
}
