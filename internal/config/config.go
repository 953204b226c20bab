package config

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/api/audit"
	"github.com/keelson-db/keelson/internal/base/certs"
	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/state/archive"
)

// Defaults and values of etcd's flags.
const (
	defaultName      = "default"
	defaultPeerURL   = "http://localhost:2380"
	defaultClientURL = "http://localhost:2379"
	defaultCluster   = defaultName + "=" + defaultPeerURL
	defaultRotation  = `{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}`

	stateNew      = "new"
	stateExisting = "existing"

	tls12 = "TLS1.2"
	tls13 = "TLS1.3"
)

// Values of --grpc-transport.
const (
	// TransportKeelson is package grpchttp2.
	TransportKeelson = "keelson"
	// TransportGRPC is the server of the gRPC library.
	TransportGRPC = "grpc-go"
)

const (
	// DefaultQuotaBytes is the quota for --quota-backend-bytes=0, in bytes.
	DefaultQuotaBytes = 2 << 30
	// suggestedQuotaBytes is the quota in bytes above which etcd warns.
	suggestedQuotaBytes = 8 << 30
	// suggestedRequestBytes is the request size in bytes above which etcd warns.
	suggestedRequestBytes = 10 << 20
	// minProgressInterval is the shortest interval of progress notifications.
	minProgressInterval = 100 * time.Millisecond
	// defaultProgressInterval is the default interval of progress notifications.
	defaultProgressInterval = 10 * time.Minute
	// defaultSlowRequest is the threshold for slow requests if the flag is 0.
	defaultSlowRequest = 300 * time.Millisecond
	// maxElectionMs is the longest election timeout in milliseconds.
	maxElectionMs = 50_000
)

// Config holds the validated settings of a server. The fields are named after the flags.
type Config struct {
	// Name is the member's name.
	Name string
	// DataDir is the directory of all data. It is never empty.
	DataDir string
	// Datastore is the URL of the SQL database that keeps the log, or empty for a member of a cluster.
	Datastore string
	// DatastoreTables makes the leader fill tables in that database that people can query.
	DatastoreTables bool
	// WALDir is the directory of the raft log, or empty if it is inside DataDir.
	WALDir string
	// EncryptionKeys encrypt the backups, and with EncryptData the data directory; nil if there are none.
	EncryptionKeys *envelope.Keys
	EncryptData    bool
	// ImportPartial lets the import of an etcd's directory leave out data that cannot be imported.
	ImportPartial bool
	// ConfigFile is the file that the settings come from, or empty.
	ConfigFile string
	// ListenClientURLs serve gRPC, and also HTTP unless ListenClientHTTPURLs are set.
	ListenClientURLs []url.URL
	// ListenClientURLsGiven reports whether ListenClientURLs were set explicitly.
	ListenClientURLsGiven bool
	// ListenClientHTTPURLs serve only HTTP.
	ListenClientHTTPURLs []url.URL
	// ListenMetricsURLs serve only metrics and health checks.
	ListenMetricsURLs []url.URL
	// ListenPeerURLs serve other members.
	ListenPeerURLs []url.URL
	// AdvertiseClientURLs are this member's client URLs in the member list.
	AdvertiseClientURLs []url.URL
	// InitialAdvertisePeerURLs are this member's peer URLs in the member list. If they differ from those of the previous
	// start, the member updates the list.
	InitialAdvertisePeerURLs []url.URL
	// InitialAdvertisePeerURLsGiven reports whether InitialAdvertisePeerURLs were set explicitly.
	InitialAdvertisePeerURLsGiven bool
	// InitialCluster maps the name of each member to its sorted peer URLs. It is empty if the members are found in
	// another way.
	InitialCluster map[string][]string
	// InitialClusterToken is hashed into the IDs of a new cluster.
	InitialClusterToken string
	// InitialClusterState is "new" or "existing". Only a first start uses it.
	InitialClusterState string
	// HeartbeatInterval is the interval of the leader's heartbeats, which is raft's tick.
	HeartbeatInterval time.Duration
	// ElectionTimeout is at least five heartbeat intervals.
	ElectionTimeout time.Duration
	// MaxTxnOps is the maximum number of operations in a transaction.
	MaxTxnOps uint
	// MaxRequestBytes is the maximum size of a request in bytes.
	MaxRequestBytes uint
	// MaxConcurrentStreams is the maximum number of streams on a client connection.
	MaxConcurrentStreams uint32
	// MemoryLimit is the ceiling for the memory of the member in bytes; 0 derives it from the cgroup or the machine.
	MemoryLimit int64
	// QuotaBackendBytes is the quota in bytes. It is never 0; a negative value means no limit.
	QuotaBackendBytes int64
	// QuotaAuto makes the server replace QuotaBackendBytes by the result of QuotaForVolume.
	QuotaAuto bool
	// GRPCTransport is TransportKeelson or TransportGRPC.
	GRPCTransport string
	// GRPCKeepAliveInterval is the interval of the server's pings; 0 disables them.
	GRPCKeepAliveInterval time.Duration
	// GRPCKeepAliveTimeout is how long the server waits for the answer to a ping.
	GRPCKeepAliveTimeout time.Duration
	// SocketReusePort sets SO_REUSEPORT on listeners.
	SocketReusePort bool
	// SocketReuseAddress sets SO_REUSEADDR on listeners.
	SocketReuseAddress bool
	// WatchProgressNotifyInterval is the interval of progress notifications, at least 100 ms.
	WatchProgressNotifyInterval time.Duration
	// WarningApplyDuration is the time after which the apply of an entry is logged as slow.
	WarningApplyDuration time.Duration
	// WarningUnaryRequestDuration is the time after which a unary request is logged as slow.
	WarningUnaryRequestDuration time.Duration
	// MetricsLevel is "basic" or "extensive".
	MetricsLevel string
	// EnablePprof serves /debug/pprof. The log level debug sets it too.
	EnablePprof bool
	// CORS lists the other web origins that browsers may send requests for; "*" allows all.
	CORS []string
	// HostWhitelist lists the allowed Host headers; "*" allows all. If it is empty, only browsers are restricted.
	HostWhitelist []string
	// LogLevel is debug, info, warn, error, dpanic, panic or fatal.
	LogLevel string
	// LogFormat is json or console. If it is empty, the log uses console for an interactive shell and json otherwise.
	LogFormat string
	// LogOutputs are "default", "stderr", "stdout" or paths of files.
	LogOutputs []string
	// AuditLog is where the audit log is written: "stderr", "stdout" or the path of a file. It is empty if there is none.
	AuditLog    string
	AuditPolicy *audit.Policy
	// LogRotation configures the rotation of the log file; nil disables it.
	LogRotation *LogRotation
	// ClientTLS configures TLS for client URLs with https or unixs. With AutoTLS the server creates the certificate,
	// which is not named here.
	ClientTLS certs.Options
	// AutoTLS makes the server create a self-signed certificate for clients.
	AutoTLS bool
	// SelfSignedCertValidity is the validity of self-signed certificates in years.
	SelfSignedCertValidity uint
	// AuthToken is the type of the tokens with its options, in the format of authn.Options.Spec.
	AuthToken string
	// AuthTokenTTL is the time after which an unused simple token expires.
	AuthTokenTTL time.Duration
	// BcryptCost is the cost of hashing passwords, within bcrypt's bounds.
	BcryptCost int
	// EnableGRPCGateway serves the JSON gateway.
	EnableGRPCGateway bool
	// EnableConsole serves the web console, which needs the JSON gateway.
	EnableConsole bool
	// AutoCompactionMode is CompactionPeriodic or CompactionRevision and selects one of the next two fields.
	AutoCompactionMode string
	// AutoCompactionRetention is the age of the oldest history that is kept; 0 disables automatic compaction.
	AutoCompactionRetention time.Duration
	// AutoCompactionRevisions is the number of revisions that are kept; 0 disables automatic compaction.
	AutoCompactionRevisions int64
	// History determines what is kept of the changes that were compacted.
	History archive.Policy
	// CorruptCheckTime is the interval at which all stored records are verified; 0 disables that.
	CorruptCheckTime time.Duration
	// CompactHashCheckTime is the interval at which compactions are checked.
	CompactHashCheckTime time.Duration
	// AlarmSelfClear clears a NOSPACE alarm when there is enough space again.
	AlarmSelfClear bool
	// EnableDistributedTracing sends traces to the collector at DistributedTracingAddress.
	EnableDistributedTracing bool
	// DistributedTracingAddress is the host:port of a collector that accepts OTLP over gRPC.
	DistributedTracingAddress string
	// DistributedTracingServiceName is the service name in traces.
	DistributedTracingServiceName string
	// DistributedTracingInstanceID is the instance ID in traces, or empty.
	DistributedTracingInstanceID string
	// DistributedTracingSamplingRate is the number of traced requests per million.
	DistributedTracingSamplingRate int64
	// Cluster holds the settings that concern the other members.
	Cluster
	// FeatureGates holds the effective value of every feature gate of etcd.
	FeatureGates map[string]bool
	// Warnings are messages for the log about settings that have no effect or are not recommended.
	Warnings []string

	needsV2Discovery bool // a first start would depend on etcd's v2 discovery service
}

func (c *Config) warnf(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

// ErrHelp is returned for -h and --help. The caller prints UsageText to stderr and FlagsText to stdout, and exits with
// 0.
var ErrHelp = errors.New("help was requested")

// ErrVersion is returned for --version. The caller prints version.Text to stdout and exits with 0.
var ErrVersion = errors.New("the version was requested")

// ErrAdvertiseClientURLsUnset is returned if only the listen addresses of the client port are set.
var ErrAdvertiseClientURLsUnset = errors.New("--advertise-client-urls is required when --listen-client-urls is set explicitly")

// ErrConflictingBootstrap is returned if the flags select more than one way to find the first members.
var ErrConflictingBootstrap = errors.New("multiple discovery or bootstrap flags are set. " +
	`Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"`)

// ErrConflictingJoin is returned if --join is combined with another way to find the members.
var ErrConflictingJoin = errors.New("--join finds the members by itself: " +
	"leave out --initial-cluster, --initial-cluster-state=existing and the discovery flags, or leave out --join")

// UsageError is the error for a command line that cannot be parsed.
type UsageError struct {
	Err error
	// Unknown is the name of a flag that does not exist, without dashes, or "".
	Unknown string
	// Suggestion is the known flag with the most similar name, with its dashes, or "".
	Suggestion string
}

// Error returns the message of the flag package.
func (e *UsageError) Error() string { return e.Err.Error() }

// Unwrap returns the error of the flag package.
func (e *UsageError) Unwrap() error { return e.Err }

// ExitCode returns etcd's exit code for an error of Parse.
func ExitCode(err error) int {
	switch {
	case err == nil, errors.Is(err, ErrHelp), errors.Is(err, ErrVersion):
		return 0
	}
	if _, ok := errors.AsType[*UsageError](err); ok {
		return 2
	}
	return 1
}

// Parse parses the command line (without the program's name), the environment in the form of os.Environ, and the config
// file that one of them names. binaryName is os.Args[0]: for a program called etcd, the default data directory is
// etcd's.
func Parse(args, environ []string, binaryName string) (*Config, error) {
	return parse(args, environ, binaryName, realHost())
}

// host holds the functions that depend on the machine. Tests replace them.
type host struct {
	readFile func(path string) ([]byte, error)
	// outboundIP returns the source address of the default route.
	outboundIP func() (string, error)
	holdsData  func(path string) bool
	homeDir    func(user string) (string, error)
}

func parse(args, environ []string, binaryName string, machine host) (*Config, error) {
	in, err := readSources(args, environ, machine)
	if err != nil {
		return nil, err
	}
	if err := in.normalize(binaryName, machine); err != nil {
		return nil, err
	}
	c := in.config
	c.applyDefaults(&in.raw, binaryName)
	if err := c.readGates(in.raw.gates); err != nil {
		return nil, err
	}
	clusterText := in.initialCluster()
	if err := c.validate(in, clusterText); err != nil {
		return nil, err
	}
	if err := c.checkIgnored(in); err != nil {
		return nil, err
	}
	clusterText = c.adjustDefaults(clusterText, machine)
	if c.InitialCluster, err = ParseInitialCluster(clusterText); err != nil {
		return nil, fmt.Errorf("error setting up initial cluster: %w", err)
	}
	c.warnOfNoEffect(in.settings)
	c.warnOfDiscouraged()
	return c, nil
}

// applyDefaults sets the defaults that depend on other settings, and those of fields in which 0 or an empty value means
// the default, as in etcd.
func (c *Config) applyDefaults(raw *rawFlags, binaryName string) {
	c.LogLevel = strings.ToLower(c.LogLevel)
	c.EnablePprof = c.EnablePprof || c.LogLevel == "debug"
	if !raw.logFormatGiven {
		c.LogFormat = ""
	}
	if c.DataDir == "" {
		c.DataDir = c.Name + dataDirSuffix(binaryName)
	}
	if c.QuotaBackendBytes == 0 {
		c.QuotaBackendBytes = DefaultQuotaBytes
	}
	if c.WarningUnaryRequestDuration == 0 {
		c.WarningUnaryRequestDuration = defaultSlowRequest
	}
	if c.WatchProgressNotifyInterval <= 0 {
		c.WatchProgressNotifyInterval = defaultProgressInterval
	}
	if len(c.LogOutputs) == 0 {
		c.LogOutputs = []string{"default"}
	}
}

// dataDirSuffix returns the suffix of the default data directory. For a program called etcd it is etcd's, because
// scripts expect that.
func dataDirSuffix(binaryName string) string {
	if strings.TrimSuffix(filepath.Base(binaryName), ".exe") == "etcd" {
		return ".etcd"
	}
	return ".keelson"
}
