package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/certs"
	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

const (
	// minPeerTimeout is the shortest timeout of connections between members; shorter ones are raised to it, as in etcd.
	minPeerTimeout = 5 * time.Second
	// maxLeaderPriority bounds --leader-priority on both sides of 0.
	maxLeaderPriority = 1000
	// minDeadElections is the minimum of --autopilot-remove-dead-after in election timeouts. A shorter time would remove
	// members that are being restarted.
	minDeadElections = 10
	// minCompareInterval is the shortest interval between two comparisons of the members' states.
	minCompareInterval = time.Second
	// maxCatchUpWriteDelay is the largest --catch-up-write-delay. A longer one would make writes time out.
	maxCatchUpWriteDelay = time.Second
)

// errRemoveDeadAfterTooShort is returned (wrapped) for a value below minDeadElections.
var errRemoveDeadAfterTooShort = errors.New("--autopilot-remove-dead-after is too short")

// Cluster holds the settings that concern the other members.
type Cluster struct {
	// DiscoverySRV is the domain whose SRV records list the members, or empty. DiscoverySRVName is the suffix of the
	// service names.
	DiscoverySRV, DiscoverySRVName string
	// Discovery describes the discovery cluster, at which the members of a new cluster find each other.
	Discovery Discovery
	// Join lists peer URLs of a running cluster that this member joins at its first start; empty if it does not join.
	Join []string
	// JoinToken is the token for Join, or empty.
	JoinToken string
	// ReadReplica makes this member join as a read replica.
	ReadReplica bool
	// ReadReplicaRemoveAfter is the time after which the leader removes a read replica that is gone; 0 disables that.
	ReadReplicaRemoveAfter time.Duration
	// AutoRejoin lets a member that has lost its data join again as a learner.
	AutoRejoin bool
	// PeerTLS configures TLS between members. With PeerAutoTLS the server creates the certificate, which is not named
	// here.
	PeerTLS certs.Options
	// PeerAutoTLS makes the server create a self-signed certificate for other members.
	PeerAutoTLS bool
	// PeerLocalAddress is the local address of connections to other members; if it is invalid, the system chooses one.
	PeerLocalAddress netip.Addr
	// RaftReadTimeout is how long a connection between members may be silent, RaftWriteTimeout how long a write to it
	// may take.
	RaftReadTimeout, RaftWriteTimeout time.Duration
	// ForceNewCluster makes this member the only one of its cluster. It keeps its data.
	ForceNewCluster bool
	// StrictReconfigCheck refuses membership changes that would lose the quorum.
	StrictReconfigCheck bool
	// MaxLearners is the maximum number of learners; at least 0.
	MaxLearners int
	// InitialElectionTickAdvance shortens the time until the first election after a start.
	InitialElectionTickAdvance bool
	// SnapshotCatchUpEntries is the number of raft log entries that are kept for followers that are behind.
	SnapshotCatchUpEntries uint64
	// SnapshotRate limits a snapshot transfer to another member, in bytes per second; 0 means no limit.
	SnapshotRate uint64
	// CatchUpWriteDelay is how long the leader may delay a write so that a slow member catches up; 0 delays none.
	CatchUpWriteDelay time.Duration
	// CompareInterval is the interval of consistency checks between the members; 0 disables them.
	CompareInterval time.Duration
	// LeaderPriority is this member's rank as a leader: of two up-to-date voters, the one with the higher number leads.
	LeaderPriority int
	// LeaderLeaseReads lets the leader answer linearizable reads without a quorum while its lease lasts.
	LeaderLeaseReads bool
	// AutopilotPromote lets the leader promote learners that have caught up.
	AutopilotPromote bool
	// AutopilotRemoveDeadAfter is the time after which the leader removes an unreachable member; 0 disables that.
	AutopilotRemoveDeadAfter time.Duration
	// Backups are the stores for the continuous backup.
	Backups []blob.Store
	// BackupRetention says which moments can be restored from them.
	BackupRetention backup.Retention
	// BackupVerify is the time between two restores of a backup for a check; 0 disables them.
	BackupVerify time.Duration
}

// Discovery configures the client of the discovery cluster.
type Discovery struct {
	// Endpoints are the client addresses of the discovery cluster; empty if there is none.
	Endpoints []string
	// Token is the key of the new cluster there. It replaces InitialClusterToken.
	Token string
	// These are the timeouts of the client.
	DialTimeout, RequestTimeout, KeepAliveTime, KeepAliveTimeout time.Duration
	// CertFile, KeyFile and TrustedCAFile are PEM files, ServerName is the name in the server's certificate.
	CertFile, KeyFile, TrustedCAFile, ServerName string
	// InsecureTransport disables TLS unless one of these files is set. InsecureSkipVerify accepts any certificate.
	InsecureTransport, InsecureSkipVerify bool
	// User and Password, or AuthToken, authenticate this member.
	User, Password, AuthToken string
}

// JoinsExisting reports whether --initial-cluster-state is existing.
func (c *Config) JoinsExisting() bool { return c.InitialClusterState == stateExisting }

// validateCluster validates the settings in Cluster. validateBootstrap and readTimes must have succeeded.
func (c *Config) validateCluster(raw *rawFlags) (err error) {
	c.Discovery.Endpoints = splitList(raw.discoveryEndpoints)
	c.BackupRetention, err = ParseRetention(raw.backupRetention)
	if err != nil {
		return fmt.Errorf("--backup-retention: %w", err)
	}
	c.BackupVerify, err = units.Duration(raw.backupVerify, 0)
	if err != nil {
		return fmt.Errorf("--backup-verify=%s is not a time: use 24h or 7d, or 0 to verify nothing", raw.backupVerify)
	}
	switch {
	case c.MaxLearners < 0:
		// In etcd, every cluster exceeds a negative limit.
		return errors.New("membership: too many learner members in cluster")
	case c.LeaderPriority < -maxLeaderPriority || c.LeaderPriority > maxLeaderPriority:
		return fmt.Errorf("--leader-priority=%d is not between -%d and %d", c.LeaderPriority, maxLeaderPriority, maxLeaderPriority)
	case c.CatchUpWriteDelay > maxCatchUpWriteDelay:
		return fmt.Errorf("--catch-up-write-delay=%v is above %v, so writes would time out: try 200ms",
			c.CatchUpWriteDelay, maxCatchUpWriteDelay)
	case c.CompareInterval != 0 && c.CompareInterval < minCompareInterval:
		return fmt.Errorf("--compare-interval=%v is below %v: use 0 to disable the comparison", c.CompareInterval, minCompareInterval)
	case c.AutopilotRemoveDeadAfter != 0 && c.AutopilotRemoveDeadAfter < minDeadElections*c.ElectionTimeout:
		return fmt.Errorf("%w (%v): it would permanently remove a member that is being restarted; use at least %d election timeouts (%v), or 0 to remove none",
			errRemoveDeadAfterTooShort, c.AutopilotRemoveDeadAfter, minDeadElections, minDeadElections*c.ElectionTimeout)
	}
	c.EncryptionKeys, err = envelope.Parse(raw.encryptionKey)
	if err != nil {
		return fmt.Errorf("--encryption-key: %w", err)
	}
	if c.EncryptData && c.EncryptionKeys == nil {
		return errors.New("--encrypt-data needs --encryption-key, which names the key to encrypt with")
	}
	for _, text := range splitList(raw.backup) {
		store, err := blob.Options{StateDir: c.DataDir}.Parse(text, c.EncryptionKeys)
		if err != nil {
			return fmt.Errorf("--backup: %w", err)
		}
		c.Backups = append(c.Backups, store)
	}
	c.Join, err = c.readJoin(raw)
	if err != nil {
		return err
	}
	if err := c.validateReadReplica(); err != nil {
		return err
	}
	if c.FeatureGates["SetMemberLocalAddr"] {
		c.chooseLocalAddress()
	}
	if c.Name == defaultName && c.JoinsExisting() {
		c.warnf("--name is not set, so this member is called %q like every member without a name: it may use an entry of --initial-cluster that belongs to another member.", defaultName)
	}
	return nil
}

// validateReadReplica validates the flags about read replicas.
func (c *Config) validateReadReplica() error {
	least := minDeadElections * c.ElectionTimeout
	switch {
	case c.ReadReplica && len(c.Join) == 0 && c.Datastore == "":
		return errors.New(`--read-replica needs a cluster to join: start it with "keelson join ADDRESS --read-replica"`)
	case c.ReadReplicaRemoveAfter != 0 && c.ReadReplicaRemoveAfter < least:
		return fmt.Errorf("--read-replica-remove-after=%v would remove a replica that is being restarted: "+
			"use at least %d election timeouts (%v), or 0 to remove none",
			c.ReadReplicaRemoveAfter, minDeadElections, least)
	}
	return nil
}

// readJoin returns the addresses of --join as URLs. An address without a scheme gets that of this member's peer URL.
func (c *Config) readJoin(raw *rawFlags) ([]string, error) {
	scheme := "http"
	if len(c.ListenPeerURLs) > 0 && Secure(&c.ListenPeerURLs[0]) {
		scheme = "https"
	}
	var found []string
	for _, address := range splitList(raw.join) {
		full := address
		if !strings.Contains(address, "://") {
			full = scheme + "://" + address
		}
		list, err := parseURLList([]string{full})
		if err == nil {
			err = checkHostURLs(list)
		}
		if err != nil {
			return nil, fmt.Errorf("--join: %q is not the address of a member, as in 10.0.0.1:2380 or https://10.0.0.1:2380: %w", address, err)
		}
		found = append(found, list[0].String())
	}
	return found, nil
}

// chooseLocalAddress sets PeerLocalAddress to the first advertised IP address that other machines can reach.
func (c *Config) chooseLocalAddress() {
	for i := range c.InitialAdvertisePeerURLs {
		addr, err := netip.ParseAddr(c.InitialAdvertisePeerURLs[i].Hostname())
		if err == nil && !addr.IsLoopback() && !addr.IsUnspecified() {
			c.PeerLocalAddress = addr
			return
		}
	}
	c.warnf("The feature gate SetMemberLocalAddr=true has no effect: --initial-advertise-peer-urls has no IP address that other machines can reach.")
}
