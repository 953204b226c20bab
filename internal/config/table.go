package config

import (
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/api/audit"
)

// Reasons that several rows of the table share.
const (
	reasonNoBbolt          = "the data is not kept in a bbolt file"
	reasonCompactionPace   = "a compaction adapts its pace to the load"
	reasonInProcessCalls   = "the server does not connect to itself over TLS"
	reasonLogCompaction    = "the raft log is truncated by its size, once its entries are durable in the state"
	reasonInstantDowngrade = "a downgrade takes effect at once"
)

// rawFlags receives the flags that have no field in Config, and those that Parse converts later, during validation, so
// that it reports errors in the same order as etcd.
type rawFlags struct {
	heartbeatMs, electionMs, bcryptCost, tokenTTLSeconds, historyMaxBytes uint

	initialCluster, discoveryEndpoints, join             string
	backup, backupRetention, backupVerify, encryptionKey string
	compactionRetention, historyRetention                string
	logger, logRotation, auditPolicy                     string
	tlsMinVersion, tlsMaxVersion                         string
	cipherSuites                                         []string
	gates                                                map[string]bool
	skipPeerAddress, rotateLog, version                  bool

	advertiseClientURLsGiven, initialClusterGiven, discoveryEndpointsGiven, logFormatGiven bool
}

// table lists the flags of etcd 3.7 and Keelson's own, in the order of the help. Flags that etcd ignores are in
// legacy.go, and those that it has removed in removed.go.
//
// The columns are: class, the field that receives the value, name, default, path in the config file ("" = same name,
// "-" = none), help, and why a flag has no effect.
func table(c *Config, raw *rawFlags) []section {
	return []section{
		{"Member", memberOptions(c, raw)},
		{"Network", networkOptions(c)},
		{"Clustering", slices.Concat(clusterOptions(c, raw), dataOptions(c, raw), membershipOptions(c, raw))},
		{"Discovery", discoveryOptions(c, raw)},
		{"Client TLS", clientTLSOptions(c, raw)},
		{"Peer TLS", peerTLSOptions(c, raw)},
		{"Access control", accessOptions(c, raw)},
		{"Logging, metrics and tracing", observeOptions(c, raw)},
		{"Maintenance", maintenanceOptions(c, raw)},
		{"Config file and version", metaOptions(c, raw)},
	}
}

func memberOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, text(&c.Name), "name", defaultName, "",
			"Name of this member. Every member of a cluster needs a different one.", ""},
		{supported, text(&c.DataDir), "data-dir", "", "",
			"Directory for the data of this member. The default is NAME.keelson in the working directory, " +
				"or NAME.etcd if the program is called etcd.", ""},
		{supported, text(&c.WALDir), "wal-dir", "", "",
			"Directory for the raft log. The default is inside --data-dir. " +
				"Put it on a disk of its own if that one syncs faster.", ""},
		{keelsonOnly, text(&c.Datastore), "datastore", "", "",
			"SQL database that replaces the other members: postgres://USER@HOST/DATABASE or sqlite:FILE. " +
				"Any number of servers with the same value serve the same data.", ""},
		{keelsonOnly, boolean(&c.DatastoreTables), "datastore-tables", "false", "",
			"Also keep tables in --datastore that people can query with SQL: " +
				"kv with all keys and values, and history with their changes. Set it on all servers.", ""},
		{noEffect, unsigned(new(uint)), "snapshot-count", "10000", "",
			"Number of applied entries after which etcd writes a raft snapshot.", reasonLogCompaction},
		{supported, unsigned(&c.SnapshotCatchUpEntries), "snapshot-catchup-entries", "5000", "",
			"Number of raft log entries that are kept for followers that are behind. " +
				"A follower that needs older ones fetches the whole state instead.", ""},
		{supported, count(&raw.heartbeatMs, time.Millisecond), "heartbeat-interval", "100", "",
			"Milliseconds between the leader's heartbeats. " +
				"Set it to about the round-trip time between the members if that is above 100.", ""},
		{supported, count(&raw.electionMs, time.Millisecond), "election-timeout", "1000", "",
			"Milliseconds without a leader after which a follower starts an election: ten round trips between the " +
				"members, at least 5 heartbeats, at most 50000. All members need the same value.", ""},
		{supported, boolean(&c.InitialElectionTickAdvance), "initial-election-tick-advance", "true", "",
			"Start the first election after a start as soon as a majority is connected, " +
				"without waiting for --election-timeout.", ""},
		{noEffect, unsigned(new(uint)), "max-snapshots", "5", "",
			"Number of snapshot files that etcd keeps.", "there are no snapshot files to keep"},
		{noEffect, unsigned(new(uint)), "max-wals", "5", "",
			"Number of raft log files that etcd keeps.", reasonLogCompaction},
		{noEffect, boolean(new(bool)), "memory-mlock", "false", "",
			"Lock etcd's bbolt pages in memory.", reasonNoBbolt},
		{supported, quota(&c.QuotaBackendBytes, &c.QuotaAuto), "quota-backend-bytes", "0", "",
			"Size of the data, in bytes, at which the cluster refuses writes and raises a NOSPACE alarm. " +
				"0 means 2 GiB, a negative number no limit; auto derives it from the size of the volume.", ""},
		{noEffect, text(new(string)), "backend-bbolt-freelist-type", "map", "",
			"How bbolt stores its list of free pages.", reasonNoBbolt},
		{noEffect, duration(new(time.Duration)), "backend-batch-interval", "0s", "",
			"Longest time before etcd commits a bbolt transaction.", reasonNoBbolt},
		{noEffect, integer(new(int64)), "backend-batch-limit", "0", "",
			"Number of operations after which etcd commits a bbolt transaction.", reasonNoBbolt},
		{supported, unsigned(&c.MaxTxnOps), "max-txn-ops", "128", "",
			"Largest number of operations in one transaction. Larger ones are refused.", ""},
		{supported, size(&c.MaxRequestBytes), "max-request-bytes", "1572864", "",
			"Largest size of a request, in bytes. Larger ones are refused.", ""},
		{supported, duration(&c.RaftReadTimeout), "raft-read-timeout", "5s", "",
			"Time without data after which a connection to another member is closed; at least 5s.", ""},
		{supported, duration(&c.RaftWriteTimeout), "raft-write-timeout", "5s", "",
			"Longest time that a write to another member may take before the connection is closed; at least 5s.", ""},
		{supported, gates(&raw.gates), "feature-gates", "", "",
			"Features to switch on or off, as NAME=true,NAME=false.", ""},
	}
}

func networkOptions(c *Config) []option {
	return []option{
		{supported, urls(&c.ListenPeerURLs), "listen-peer-urls", defaultPeerURL, "",
			"URLs to listen on for other members, separated by commas. They need an IP address or localhost.", ""},
		{supported, urls(&c.ListenClientURLs).noting(&c.ListenClientURLsGiven),
			"listen-client-urls", defaultClientURL, "",
			"URLs to listen on for clients, separated by commas. They serve gRPC and HTTP. " +
				"Changing them requires --advertise-client-urls.", ""},
		{supported, urlsOrNone(&c.ListenClientHTTPURLs), "listen-client-http-urls", "", "",
			"URLs to listen on for HTTP only. If set, --listen-client-urls serve gRPC only.", ""},
		{supported, urlsOrNone(&c.ListenMetricsURLs), "listen-metrics-urls", "", "",
			"Additional URLs for /metrics and the health checks, which the client URLs serve too.", ""},
		{supported, unsigned(&c.MaxConcurrentStreams), "max-concurrent-streams", "4294967295", "",
			"Largest number of concurrent gRPC streams on one client connection.", ""},
		{noEffect, duration(new(time.Duration)), "grpc-keepalive-min-time", "5s", "",
			"Shortest interval at which etcd lets clients ping.", "clients may ping at any interval"},
		{supported, duration(&c.GRPCKeepAliveInterval), "grpc-keepalive-interval", "2h0m0s", "",
			"Time without traffic after which the server pings a client; 0 disables the pings.", ""},
		{supported, duration(&c.GRPCKeepAliveTimeout), "grpc-keepalive-timeout", "20s", "",
			"Time to wait for the answer to a ping before the connection is closed.", ""},
		{keelsonOnly, text(&c.GRPCTransport), "grpc-transport", TransportKeelson, "",
			"gRPC server for clients: keelson, or grpc-go for the one of gRPC's own library, which is slower.", ""},
		{supported, boolean(&c.SocketReusePort), "socket-reuse-port", "false", "socket-options.reuse-port",
			"Set SO_REUSEPORT on listening sockets, so that several processes can share a port.", ""},
		{supported, boolean(&c.SocketReuseAddress), "socket-reuse-address", "false", "socket-options.reuse-address",
			"Set SO_REUSEADDR on listening sockets, so that an address can be bound again right after a stop.", ""},
		{supported, boolean(&c.EnableGRPCGateway), "enable-grpc-gateway", "true", "",
			"Serve the JSON gateway under /v3.", ""},
		{keelsonOnly, boolean(&c.EnableConsole), "enable-console", "true", "",
			"Serve the web console under /ui. It needs --enable-grpc-gateway. " +
				"Without TLS and without users, only this machine gets it.", ""},
	}
}

func clusterOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, urls(&c.InitialAdvertisePeerURLs).noting(&c.InitialAdvertisePeerURLsGiven),
			"initial-advertise-peer-urls", defaultPeerURL, "",
			"URLs at which the other members reach this member, separated by commas.", ""},
		{supported, text(&raw.initialCluster).noting(&raw.initialClusterGiven), "initial-cluster", defaultCluster, "",
			"All members of the cluster, as n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380. " +
				"Only the first start uses it.", ""},
		{supported, clusterState(&c.InitialClusterState), "initial-cluster-state", stateNew, "",
			"new to create a cluster, existing if this member was added to a running one with \"member add\". " +
				"Only the first start uses it.", ""},
		{supported, text(&c.InitialClusterToken), "initial-cluster-token", "etcd-cluster", "",
			"Token that is hashed into the cluster ID and the member IDs, " +
				"so that two clusters with the same member list stay apart.", ""},
		{supported, urls(&c.AdvertiseClientURLs).noting(&raw.advertiseClientURLsGiven),
			"advertise-client-urls", defaultClientURL, "",
			"URLs at which clients reach this member, separated by commas. Required with --listen-client-urls.", ""},
		{supported, boolean(&c.StrictReconfigCheck), "strict-reconfig-check", "true", "",
			"Refuse member changes that would leave the cluster without a quorum.", ""},
		{noEffect, boolean(new(bool)), "pre-vote", "true", "",
			"Ask the other members whether an election could succeed before starting it.",
			"every election begins with a pre-vote"},
		{supported, integer(&c.MaxLearners), "max-learners", "1", "",
			"Largest number of learners in the cluster. All members need the same value.", ""},
	}
}

// dataOptions continues the section Clustering with compaction, backups and encryption.
func dataOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, text(&raw.compactionRetention), "auto-compaction-retention", "0", "",
			"History to keep when the server compacts by itself: hours (1), a duration (30m), " +
				"or a number of revisions in the mode revision. With 0 only clients compact.", ""},
		{supported, text(&c.AutoCompactionMode), "auto-compaction-mode", "periodic", "",
			"Unit of --auto-compaction-retention: periodic for time, revision for revisions.", ""},
		{keelsonOnly, text(&raw.backup), "backup", "", "",
			"Where the cluster backs itself up all the time, as URLs separated by commas: " +
				"file:///DIR or s3://BUCKET/PREFIX. All members need the same value. " +
				"\"keelson restore --from URL\" restores any moment.", ""},
		{keelsonOnly, text(&raw.encryptionKey), "encryption-key", "", "",
			"Keys that encrypt the backup, separated by commas: " +
				"file:///PATH for a file with keys, command:PROGRAM for a key management system. " +
				"The first one encrypts, all of them decrypt. All members need the same value.", ""},
		{keelsonOnly, boolean(&c.EncryptData), "encrypt-data", "false", "",
			"Encrypt the state and the raft log in the data directory with --encryption-key too.", ""},
		{keelsonOnly, text(&raw.backupRetention), "backup-retention", "7d", "",
			"Which moments can be restored from --backup: 7d keeps every moment of a week, " +
				"and 7d,30d:1d besides one moment a day of a month. 0 keeps everything.", ""},
		{keelsonOnly, text(&raw.backupVerify), "backup-verify", "0", "",
			"Time between two checks of --backup, such as 24h: the member that writes it restores it into a " +
				"temporary directory and compares it with the cluster. 0 disables the checks.", ""},
		{noEffect, oneOf(new(string), "not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"),
			"v2-deprecation", "write-only", "",
			"Stage of the removal of etcd's v2 store.", "there is no v2 store"},
	}
}

// membershipOptions ends the section Clustering with the flags about members that join, lead or leave.
func membershipOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, boolean(&c.ForceNewCluster), "force-new-cluster", "false", "",
			"Make this member, with its data, the only one of its cluster. Use it once, after a majority of the " +
				"members is lost; \"keelson recover\" is safer, because it compares the members that are left.", ""},
		{keelsonOnly, unsplit(&raw.join), "join", "", "",
			"Peer addresses of a running cluster, separated by commas. " +
				"At the first start, this member asks one of them to be added to the cluster.", ""},
		{keelsonOnly, text(&c.JoinToken), "join-token", "", "", "Token for --join, from \"keelson join-token\".", ""},
		{keelsonOnly, boolean(&c.ReadReplica), "read-replica", "false", "",
			"Join as a read replica: a member that serves the whole API, never votes and never delays the cluster.",
			""},
		{keelsonOnly, duration(&c.ReadReplicaRemoveAfter), "read-replica-remove-after", "24h", "",
			"Time after which the leader removes a read replica that is gone; at least 10 election timeouts. " +
				"0 disables it. Set it on the voters.", ""},
		{keelsonOnly, boolean(&c.AutoRejoin), "auto-rejoin", "false", "",
			"Let a member whose data is lost, " +
				"damaged or differs from the cluster's set its data aside and join again as a learner.", ""},
		{keelsonOnly, integer(&c.LeaderPriority), "leader-priority", "0", "",
			"Rank of this member as a leader, from -1000 to 1000. " +
				"The leader transfers leadership to an up-to-date voter with a higher number.", ""},
		{keelsonOnly, boolean(&c.LeaderLeaseReads), "leader-lease-reads", "false", "",
			"Let the leader answer linearizable reads without asking the other members while its lease lasts. " +
				"This relies on clocks that run at about the same speed. Set it on all members.", ""},
		{keelsonOnly, boolean(&c.AutopilotPromote), "autopilot-promote", "false", "",
			"Let the leader promote learners that have caught up to voters.", ""},
		{keelsonOnly, duration(&c.AutopilotRemoveDeadAfter), "autopilot-remove-dead-after", "0s", "",
			"Time after which the leader removes an unreachable voter, if a learner can take its place; " +
				"at least 10 election timeouts. 0 disables it.", ""},
	}
}

func discoveryOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, unsplit(&raw.discoveryEndpoints).noting(&raw.discoveryEndpointsGiven),
			"discovery-endpoints", "", "discovery-config.client.endpoints",
			"Client URLs of an etcd cluster at which the members of a new cluster find each other, " +
				"separated by commas.", ""},
		{supported, text(&c.Discovery.Token), "discovery-token", "", "discovery-config.token",
			"Key of the new cluster at the discovery cluster. Required with --discovery-endpoints.", ""},
		{supported, duration(&c.Discovery.DialTimeout),
			"discovery-dial-timeout", "2s", "discovery-config.client.dial-timeout",
			"Timeout for connecting to the discovery cluster.", ""},
		{supported, duration(&c.Discovery.RequestTimeout),
			"discovery-request-timeout", "5s", "discovery-config.client.request-timeout",
			"Timeout for a request to the discovery cluster.", ""},
		{supported, duration(&c.Discovery.KeepAliveTime),
			"discovery-keepalive-time", "2s", "discovery-config.client.keepalive-time",
			"Time without traffic after which the connection to the discovery cluster is pinged.", ""},
		{supported, duration(&c.Discovery.KeepAliveTimeout),
			"discovery-keepalive-timeout", "6s", "discovery-config.client.keepalive-timeout",
			"Time to wait for the answer to such a ping before the connection is closed.", ""},
		{supported, boolean(&c.Discovery.InsecureTransport),
			"discovery-insecure-transport", "true", "discovery-config.client.secure.insecure-transport",
			"Connect to the discovery cluster without TLS.", ""},
		{supported, boolean(&c.Discovery.InsecureSkipVerify),
			"discovery-insecure-skip-tls-verify", "false", "discovery-config.client.secure.insecure-skip-tls-verify",
			"Do not verify the certificate of the discovery cluster. Only for tests.", ""},
		{supported, text(&c.Discovery.CertFile), "discovery-cert", "", "discovery-config.client.secure.cert",
			"PEM file with the client certificate for the discovery cluster.", ""},
		{supported, text(&c.Discovery.KeyFile), "discovery-key", "", "discovery-config.client.secure.key",
			"PEM file with the key of that certificate.", ""},
		{supported, text(&c.Discovery.TrustedCAFile), "discovery-cacert", "", "discovery-config.client.secure.cacert",
			"PEM file with the CA certificates that verify the discovery cluster.", ""},
		{supported, text(&c.Discovery.User), "discovery-user", "", "discovery-config.client.auth.username",
			"User name at the discovery cluster.", ""},
		{supported, text(&c.Discovery.Password), "discovery-password", "", "discovery-config.client.auth.password",
			"Password at the discovery cluster.", ""},
		{noEffect, oneOf(new(string), "exit", "proxy"), "discovery-fallback", "exit", "-",
			"What etcd does if v2 discovery fails: exit or proxy.", "a member whose discovery fails always exits"},
		{supported, text(&c.DiscoverySRV), "discovery-srv", "", "",
			"DNS domain whose SRV records list the members.", ""},
		{supported, text(&c.DiscoverySRVName), "discovery-srv-name", "", "",
			"Suffix of the service name in these SRV records.", ""},
	}
}

func clientTLSOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, text(&c.ClientTLS.CertFile), "cert-file", "", "client-transport-security.cert-file",
			"PEM file with the certificate for clients. It is read again when it changes.", ""},
		{supported, text(&c.ClientTLS.KeyFile), "key-file", "", "client-transport-security.key-file",
			"PEM file with the key of that certificate.", ""},
		{supported, boolean(&c.ClientTLS.ClientCertAuth),
			"client-cert-auth", "false", "client-transport-security.client-cert-auth",
			"Require client certificates. If authentication is enabled, the common name is the user.", ""},
		{supported, text(&c.ClientTLS.TrustedCAFile),
			"trusted-ca-file", "", "client-transport-security.trusted-ca-file",
			"PEM file with the CA certificates that verify clients. Setting it requires a certificate of every client.",
			""},
		{noEffect, text(&c.ClientTLS.ClientCertFile),
			"client-cert-file", "", "client-transport-security.client-cert-file",
			"Certificate with which etcd connects to itself.", reasonInProcessCalls},
		{noEffect, text(&c.ClientTLS.ClientKeyFile), "client-key-file", "", "client-transport-security.client-key-file",
			"Key of that certificate.", reasonInProcessCalls},
		{supported, text(&c.ClientTLS.CRLFile), "client-crl-file", "", "",
			"File with the list of revoked client certificates.", ""},
		{supported, list(&c.ClientTLS.AllowedHostnames),
			"client-cert-allowed-hostname", "", "client-transport-security.allowed-hostname",
			"Host names that client certificates may have, separated by commas. The default allows all.", ""},
		{supported, boolean(&c.AutoTLS), "auto-tls", "false", "client-transport-security.auto-tls",
			"Create a self-signed certificate for client URLs with https. " +
				"It encrypts, but clients cannot verify the server.", ""},
		{supported, unsigned(&c.SelfSignedCertValidity), "self-signed-cert-validity", "1", "",
			"Years for which certificates of --auto-tls and --peer-auto-tls are valid.", ""},
		{supported, list(&raw.cipherSuites), "cipher-suites", "", "",
			"TLS cipher suites for clients and members, by their IANA names, separated by commas. " +
				"The default is Go's list.", ""},
		{supported, text(&raw.tlsMinVersion), "tls-min-version", tls12, "",
			"Lowest TLS version: TLS1.2 or TLS1.3.", ""},
		{supported, text(&raw.tlsMaxVersion), "tls-max-version", "", "",
			"Highest TLS version: TLS1.2 or TLS1.3. The default is the highest that is supported.", ""},
	}
}

func peerTLSOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, text(&c.PeerTLS.CertFile), "peer-cert-file", "", "peer-transport-security.cert-file",
			"PEM file with the certificate for other members. It is read again when it changes.", ""},
		{supported, text(&c.PeerTLS.KeyFile), "peer-key-file", "", "peer-transport-security.key-file",
			"PEM file with the key of that certificate.", ""},
		{supported, boolean(&c.PeerTLS.ClientCertAuth),
			"peer-client-cert-auth", "false", "peer-transport-security.client-cert-auth",
			"Require certificates of other members.", ""},
		{supported, text(&c.PeerTLS.TrustedCAFile),
			"peer-trusted-ca-file", "", "peer-transport-security.trusted-ca-file",
			"PEM file with the CA certificates that verify other members.", ""},
		{supported, text(&c.PeerTLS.ClientCertFile),
			"peer-client-cert-file", "", "peer-transport-security.client-cert-file",
			"PEM file with the certificate for connections to other members. The default is --peer-cert-file.", ""},
		{supported, text(&c.PeerTLS.ClientKeyFile),
			"peer-client-key-file", "", "peer-transport-security.client-key-file",
			"PEM file with the key of that certificate.", ""},
		{supported, text(&c.PeerTLS.CRLFile), "peer-crl-file", "", "",
			"File with the list of revoked member certificates.", ""},
		{supported, list(&c.PeerTLS.AllowedCNs), "peer-cert-allowed-cn", "", "peer-transport-security.allowed-cn",
			"Common names that member certificates may have, separated by commas. The default allows all.", ""},
		{supported, list(&c.PeerTLS.AllowedHostnames),
			"peer-cert-allowed-hostname", "", "peer-transport-security.allowed-hostname",
			"Host names that member certificates may have, separated by commas. The default allows all.", ""},
		{supported, boolean(&c.PeerAutoTLS), "peer-auto-tls", "false", "peer-transport-security.auto-tls",
			"Create a self-signed certificate for peer URLs with https. " +
				"It encrypts, but members cannot verify each other.", ""},
		{supported, boolean(&raw.skipPeerAddress),
			"peer-skip-client-san-verification", "false", "peer-transport-security.skip-client-san-verification",
			"Do not compare the address of a connecting member with the names in its certificate.", ""},
	}
}

func accessOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, origins(&c.CORS), "cors", "", "",
			"Origins of other sites whose pages may call the JSON API, separated by commas; * allows all.", ""},
		{supported, list(&c.HostWhitelist), "host-whitelist", "", "",
			"Hosts that HTTP requests without TLS may name, separated by commas; * allows all. " +
				"Without it, browsers must use an address or a name of this server.", ""},
		{supported, text(&c.AuthToken), "auth-token", "simple", "",
			"Type of the tokens for users: " +
				"simple, or jwt with its keys, as jwt,pub-key=app.pub,priv-key=app.key,sign-method=RS256,ttl=10m.", ""},
		{supported, unsigned(&raw.bcryptCost), "bcrypt-cost", "10", "",
			"Cost of hashing passwords, from 4 to 31. Each step doubles the time of a login.", ""},
		{supported, count(&raw.tokenTTLSeconds, time.Second), "auth-token-ttl", "300", "",
			"Seconds after which an unused simple token expires.", ""},
	}
}

func observeOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, boolean(&c.EnablePprof), "enable-pprof", "false", "",
			"Serve runtime profiles under /debug/pprof on the client URLs.", ""},
		{supported, text(&c.MetricsLevel), "metrics", "basic", "",
			"Metrics to serve: basic, or extensive to add histograms of the requests.", ""},
		{supported, text(&raw.logger), "logger", "zap", "",
			"Format of the log's fields. Only zap, etcd's, is supported.", ""},
		{supported, list(&c.LogOutputs), "log-outputs", "default", "",
			"Where to write the log, separated by commas: default (stderr), stderr, stdout, or file paths.", ""},
		{supported, text(&c.LogLevel), "log-level", "info", "",
			"Lowest level that is logged: debug, info, warn, error, panic or fatal. debug also enables --enable-pprof.",
			""},
		{supported, text(&c.LogFormat).noting(&raw.logFormatGiven), "log-format", "json", "",
			"json, or console for people. " +
				"The default is json, and console if the server is started from an interactive shell.", ""},
		{supported, boolean(&raw.rotateLog), "enable-log-rotation", "false", "",
			"Rotate the log file, and that of --audit-log. " +
				"This needs exactly one file in --log-outputs, or none and an --audit-log.", ""},
		{supported, text(&raw.logRotation), "log-rotation-config-json", defaultRotation, "",
			"When to rotate the log file (maxsize in MB), and how long to keep old ones (maxage in days, " +
				"maxbackups files; 0 keeps all).", ""},
		{keelsonOnly, text(&c.AuditLog), "audit-log", "", "",
			"Where to write who made which request, as lines of JSON: stderr, stdout, or a file path. " +
				"The default is no audit log.", ""},
		{keelsonOnly, text(&raw.auditPolicy), "audit-log-policy", audit.DefaultPolicy, "",
			"Rules for the requests in the audit log, separated by semicolons; the first that matches decides. " +
				"Example: \"skip all user=metrics; log read prefix=/secrets/; log write,auth,refused\".", ""},
		{supported, duration(&c.WarningUnaryRequestDuration), "warning-unary-request-duration", "300ms", "",
			"Requests that take longer than this are logged as warnings.", ""},
		{supported, duration(&c.WarningApplyDuration), "warning-apply-duration", "100ms", "",
			"Entries that take longer than this to apply are logged as warnings.", ""},
		{supported, boolean(&c.EnableDistributedTracing), "enable-distributed-tracing", "false", "",
			"Send traces to an OpenTelemetry collector.", ""},
		{supported, text(&c.DistributedTracingAddress), "distributed-tracing-address", "localhost:4317", "",
			"HOST:PORT of the collector, which must accept OTLP over gRPC.", ""},
		{supported, text(&c.DistributedTracingServiceName), "distributed-tracing-service-name", "etcd", "",
			"Service name in traces. All members should have the same.", ""},
		{supported, text(&c.DistributedTracingInstanceID), "distributed-tracing-instance-id", "", "",
			"Instance ID in traces. Every member should have a different one.", ""},
		{supported, integer(&c.DistributedTracingSamplingRate), "distributed-tracing-sampling-rate", "0", "",
			"Number of requests per million that are traced, in addition to those that the client traces.", ""},
	}
}

func maintenanceOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, duration(&c.CorruptCheckTime), "corrupt-check-time", "0s", "",
			"Interval at which the checksums of all stored records are verified; 0 disables it.", ""},
		{supported, duration(&c.CompactHashCheckTime), "compact-hash-check-time", "1m0s", "",
			"Interval at which compactions are checked, if the feature gate CompactHashCheck is on.", ""},
		{noEffect, integer(new(int64)), "compaction-batch-limit", "1000", "",
			"Number of revisions that etcd deletes in one step of a compaction.", reasonCompactionPace},
		{noEffect, duration(new(time.Duration)), "compaction-sleep-interval", "10ms", "",
			"Pause between the steps of etcd's compaction.", reasonCompactionPace},
		{supported, duration(&c.WatchProgressNotifyInterval), "watch-progress-notify-interval", "10m0s", "",
			"Interval of progress notifications on watches without events; at least 100ms.", ""},
		{noEffect, duration(new(time.Duration)), "downgrade-check-time", "5s", "",
			"Interval at which etcd checks the progress of a downgrade.", reasonInstantDowngrade},
		{noEffect, unsigned(new(uint)), "bootstrap-defrag-threshold-megabytes", "0", "",
			"Megabytes of free file space above which etcd defragments at its start.", reasonNoBbolt},
		{keelsonOnly, boolean(&c.AlarmSelfClear), "alarm-self-clear", "true", "",
			"Clear a NOSPACE alarm when there is enough space again. With false, an operator has to disarm it.", ""},
		{keelsonOnly, text(&raw.historyRetention), "history-retention", defaultHistoryRetention, "",
			"How long this member keeps changes that were compacted, for \"keelson history\" and undo: " +
				"such as 7d or 12h, 0 for nothing; PREFIX=TIME for the keys with a prefix.", ""},
		{keelsonOnly, memoryLimit(&c.MemoryLimit), "memory-limit", "0", "",
			"Ceiling for the memory of the member, such as 512MiB. " +
				"0 means three quarters of the cgroup's limit, and at most half of the machine's memory.", ""},
		{keelsonOnly, size(&raw.historyMaxBytes), "history-max-bytes", "1073741824", "",
			"Size in bytes above which the oldest of these changes are removed before their time.", ""},
		{keelsonOnly, size(&c.SnapshotRate), "snapshot-rate", "0", "",
			"Limit for sending the state to another member, in bytes per second; 0 means no limit.", ""},
		{keelsonOnly, duration(&c.CatchUpWriteDelay), "catch-up-write-delay", "0", "",
			"Longest time by which the leader delays each write while a member replays the log too slowly " +
				"to catch up, " +
				"such as 200ms; at most 1s. 0 never slows clients down for a member.", ""},
		{keelsonOnly, duration(&c.CompareInterval), "compare-interval", "10s", "",
			"Interval at which the members compare their data; at least 1s, 0 disables it. " +
				"A member that differs from the majority stops.", ""},
		{keelsonOnly, boolean(&c.ImportPartial), "import-partial", "false", "",
			"Import the data directory of an etcd although it has data that cannot be imported, " +
				"such as keys of the v2 API. \"keelson import --check\" lists that data.", ""},
		{noEffect, boolean(new(bool)), "unsafe-no-fsync", "false", "",
			"Let etcd acknowledge writes before they are durable.", "every write is synced before it is acknowledged"},
	}
}

func metaOptions(c *Config, raw *rawFlags) []option {
	return []option{
		{supported, text(&c.ConfigFile), "config-file", "", "-",
			"YAML or JSON file with the settings. All other flags and the environment are then ignored.", ""},
		{supported, boolean(&raw.version), "version", "false", "-", "Print the version and exit.", ""},
	}
}

// fileOnly lists what only a config file can set.
func fileOnly(c *Config) []option {
	return []option{
		{supported, list(&c.ClientTLS.AllowedCNs),
			"client-transport-security.allowed-cn", "", "client-transport-security.allowed-cn",
			"Common names that client certificates may have.", ""},
		{supported, text(&c.Discovery.ServerName),
			"discovery-config.client.secure.server-name", "", "discovery-config.client.secure.server-name",
			"Name that the certificate of the discovery cluster must have.", ""},
		{supported, text(&c.Discovery.AuthToken),
			"discovery-config.client.auth.token", "", "discovery-config.client.auth.token",
			"Authentication token for the discovery cluster.", ""},
	}
}
