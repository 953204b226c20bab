package grpcproxy

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/keelson-db/keelson/internal/base/certs"
	"github.com/keelson-db/keelson/internal/base/logging"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/tcpproxy"
)

// options are the flags of "etcd grpc-proxy start".
type options struct {
	listen, advertise, metrics, namespace string
	domain, service                       string
	plainDiscovery, debug                 bool
	members                               clientv3.Config
	memberTLS                             clientv3.SecureConfig
	maxSend, maxReceive                   int64
	maxStreams                            uint32
	pingInterval, pingTimeout             time.Duration

	tls                    certs.Options
	ciphers                []string
	minVersion, maxVersion string
	autoTLS                bool
	dataDir                string
	years                  uint
}

// StartCommand returns "etcd grpc-proxy start", with etcd's flags and defaults.
func StartCommand() *cobra.Command {
	var o options
	c := &cobra.Command{
		Use:   "start",
		Short: "Forward gRPC calls to the members of a cluster, without a cache",
		Args:  cmdline.ArgumentCount(0, 0),
		RunE:  func(c *cobra.Command, _ []string) error { return o.run(c) },
	}
	f := c.Flags()
	o.addMemberFlags(f)
	o.addListenerFlags(f)
	f.BoolVar(&o.debug, "debug", false, "log at the level debug")
	addUnusedFlags(f)
	return c
}

// addListenerFlags adds the flags for the side of the proxy that faces the clients.
func (o *options) addListenerFlags(f *pflag.FlagSet) {
	f.StringVar(&o.listen, "listen-addr", "127.0.0.1:23790", "HOST:PORT on which the proxy accepts clients")
	f.StringVar(&o.advertise, "advertise-client-url", "127.0.0.1:23790",
		"the only address in the member list that clients get; if empty, they get the cluster's list")
	f.StringVar(&o.metrics, "metrics-addr", "",
		"URL of another port for /metrics and /health, such as https://0.0.0.0:9979")
	f.StringVar(&o.namespace, "namespace", "", "prefix that the keys have in the cluster and lack for the clients")
	f.StringVar(&o.tls.CertFile, "cert-file", "", "PEM file with the certificate that the proxy shows to clients")
	f.StringVar(&o.tls.KeyFile, "key-file", "", "PEM file with the key of --cert-file")
	f.StringVar(&o.tls.TrustedCAFile, "trusted-ca-file", "",
		"PEM file with CA certificates; clients need a certificate from one of them")
	f.StringVar(&o.tls.CRLFile, "client-crl-file", "", "file with the revoked certificates of clients")
	f.StringSliceVar(&o.ciphers, "listen-cipher-suites", nil,
		"cipher suites of TLS 1.2 for clients, separated by commas")
	f.StringVar(&o.minVersion, "tls-min-version", "TLS1.2", "lowest version of TLS for clients: TLS1.2 or TLS1.3")
	f.StringVar(&o.maxVersion, "tls-max-version", "", "highest version of TLS for clients")
	f.BoolVar(&o.autoTLS, "auto-tls", false, "show clients a self-signed certificate")
	f.StringVar(&o.dataDir, "data-dir", "default.proxy", "directory for the certificate of --auto-tls")
	f.UintVar(&o.years, "self-signed-cert-validity", 1, "years for which that certificate is valid")
	cmdline.SizeVar(f, &o.maxSend, "max-send-bytes", 1536<<10, "largest request")
	cmdline.SizeVar(f, &o.maxReceive, "max-recv-bytes", math.MaxInt32, "largest response")
	f.Uint32Var(&o.maxStreams, "max-concurrent-streams", math.MaxUint32,
		"largest number of calls on one connection of a client")
	cmdline.DurationVar(f, &o.pingInterval, "grpc-keepalive-interval", 2*time.Hour,
		"time without traffic after which a client is pinged; 0 disables it")
	cmdline.DurationVar(f, &o.pingTimeout, "grpc-keepalive-timeout", 20*time.Second,
		"time to wait for the client's answer")
}

// addMemberFlags adds the flags for the connection to the members.
func (o *options) addMemberFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&o.members.Endpoints, "endpoints", []string{"127.0.0.1:2379"},
		"client addresses of the members, separated by commas")
	cmdline.DurationVar(f, &o.members.AutoSyncInterval, "endpoints-auto-sync-interval", 0,
		"interval at which the endpoints are replaced with the member list")
	f.StringVar(&o.domain, "discovery-srv", "", "DNS domain whose SRV records list the members; replaces --endpoints")
	f.StringVar(&o.service, "discovery-srv-name", "", "suffix of the service name in these SRV records")
	f.BoolVar(&o.plainDiscovery, "insecure-discovery", false, "also use the SRV records of members without TLS")
	f.StringVar(&o.memberTLS.Cacert, "cacert", "", "PEM file with the CA certificates that verify the members")
	f.StringVar(&o.memberTLS.Cert, "cert", "", "PEM file with the certificate that the proxy shows to the members")
	f.StringVar(&o.memberTLS.Key, "key", "", "PEM file with the key of --cert")
	f.BoolVar(&o.memberTLS.InsecureSkipVerify, "insecure-skip-tls-verify", false,
		"do not verify the members' certificates; only for tests")
	cmdline.DurationVar(f, &o.members.DialKeepAliveTime, "dial-keepalive-time", 0,
		"time without traffic after which a member is pinged; 0 disables it")
	cmdline.DurationVar(f, &o.members.DialKeepAliveTimeout, "dial-keepalive-timeout", 20*time.Second,
		"time to wait for the member's answer")
	f.BoolVar(&o.members.PermitWithoutStream, "permit-without-stream", false,
		"ping the members also while there are no calls")
}

// addUnusedFlags adds the flags of etcd's proxy that this one ignores, or that run refuses.
func addUnusedFlags(f *pflag.FlagSet) {
	cmdline.DurationVar(f, new(time.Duration), "grpc-keepalive-min-time", 0,
		"ignored: clients may ping at any interval")
	f.Bool("enable-pprof", false, "ignored")
	f.Bool("experimental-enable-grpc-logging", false, "ignored")
	f.Int("resolver-ttl", 0, "ignored")
	f.String("resolver-prefix", "", "not supported")
	f.String("experimental-leasing-prefix", "", "not supported")
	f.Bool("experimental-serializable-ordering", false, "not supported")
}

func (o *options) run(c *cobra.Command) error {
	unsupported := []string{"resolver-prefix", "experimental-leasing-prefix", "experimental-serializable-ordering"}
	for _, name := range unsupported {
		if f := c.Flag(name); f.Value.String() != f.DefValue {
			return cmdline.UsageErrorf("--%s is not supported, because this proxy only forwards: "+
				"leave it out, or run the grpc-proxy of an etcd release", name)
		}
	}
	level := "info"
	if o.debug {
		level = "debug"
	}
	log, writer, err := logging.New(logging.Options{Level: level, Outputs: []string{"stderr"}}, os.Stderr)
	if err != nil {
		return err
	}
	defer writer.Close()
	for _, name := range []string{"enable-pprof", "experimental-enable-grpc-logging"} {
		if c.Flags().Changed(name) {
			log.Warn("the flag has no effect", "flag", name)
		}
	}
	files, err := o.openCertificates(log)
	if err != nil {
		return cmdline.UsageErrorf("TLS for clients: %w", err)
	}
	if err := o.findMembers(c.Context()); err != nil {
		return err
	}
	return o.serve(c.Context(), files, log)
}

// openCertificates loads the certificates that the proxy shows to clients. It returns nil if clients use plain text.
func (o *options) openCertificates(log *slog.Logger) (_ *certs.Reloader, err error) {
	if o.autoTLS && o.tls.Empty() {
		dir := filepath.Join(o.dataDir, "fixtures", "proxy")
		o.tls.CertFile, o.tls.KeyFile, err = certs.SelfSigned(dir, []string{o.listen}, o.years, log)
		if err != nil {
			return nil, err
		}
	}
	if o.tls.Empty() {
		if o.tls.TrustedCAFile != "" || o.tls.CRLFile != "" || strings.HasPrefix(o.metrics, "https://") {
			return nil, errors.New("--trusted-ca-file, --client-crl-file and an https:// --metrics-addr " +
				"need --cert-file and --key-file")
		}
		return nil, nil
	}
	var errs [3]error
	o.tls.CipherSuites, _, errs[0] = certs.ParseCipherSuites(o.ciphers)
	o.tls.MinVersion, errs[1] = certs.ParseVersion(o.minVersion)
	o.tls.MaxVersion, errs[2] = certs.ParseVersion(o.maxVersion)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	if o.tls.MaxVersion != 0 && o.tls.MinVersion > o.tls.MaxVersion {
		return nil, errors.New("--tls-min-version is above --tls-max-version")
	}
	return certs.Open(o.tls, log)
}

// findMembers completes the configuration of the connection to the members.
func (o *options) findMembers(ctx context.Context) error {
	o.memberTLS.InsecureTransport = true // unless a flag or the scheme of an endpoint asks for TLS
	if o.domain != "" {
		found, err := tcpproxy.DiscoverMembers(ctx, net.DefaultResolver, o.domain, o.service, o.plainDiscovery)
		if err != nil {
			return err
		}
		o.members.Endpoints, o.memberTLS.InsecureTransport = nil, o.plainDiscovery
		for _, m := range found {
			o.members.Endpoints = append(o.members.Endpoints, net.JoinHostPort(m.Target, strconv.Itoa(int(m.Port))))
		}
	}
	if len(o.members.Endpoints) == 0 {
		return cmdline.UsageErrorf("no endpoints found: give the client addresses of the members with --endpoints")
	}
	secured, err := clientv3.NewClientConfig(&clientv3.ConfigSpec{Secure: &o.memberTLS}, zap.NewNop())
	if err != nil {
		return cmdline.UsageErrorf("TLS for the members: %w", err)
	}
	o.members.TLS, o.members.Logger = secured.TLS, zap.NewNop()
	return nil
}
