package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/base/logging"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/grpcproxy"
	"github.com/keelson-db/keelson/internal/cli/tcpproxy"
	"github.com/keelson-db/keelson/internal/config"
)

// The commands of etcd's binary.
const (
	etcdName    = "etcd"
	gatewayName = "gateway"
	proxyName   = "grpc-proxy"
)

// IsEtcdCommand reports whether word, the first argument of "etcd", is a command that starts no server.
func IsEtcdCommand(word string) bool { return slices.Contains([]string{gatewayName, proxyName}, word) }

// Etcd runs a command of etcd's binary that starts no server, and returns its exit code. args does not
// include the program's name.
func Etcd(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	c := etcdCommand()
	c.SilenceErrors, c.SilenceUsage = true, true
	return cmdline.Execute(c, args, stdin, stdout, stderr)
}

// etcdCommand returns the commands of etcd's binary besides the server, and the help and the completion of
// "keelson etcd". The binary itself starts the server.
func etcdCommand() *cobra.Command {
	c := serverCommand()
	c.Use = etcdName
	c.Short = "Start a server as etcd does, with the data directory NAME.etcd by default"
	c.SuggestFor = []string{gatewayName, proxyName}
	c.SetHelpFunc(func(c *cobra.Command, _ []string) {
		fmt.Fprint(c.OutOrStdout(), config.UsageText(etcdName), config.FlagsText())
	})
	c.AddCommand(gatewayCommand(), proxyCommand())
	return c
}

func proxyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   proxyName,
		Short: "Forward gRPC calls to the members of a cluster",
		Args:  cmdline.RejectUnknownCommand,
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.SetHelpFunc((&cobra.Command{}).HelpFunc())
	c.AddCommand(grpcproxy.StartCommand())
	return c
}

func gatewayCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   gatewayName,
		Short: "Forward TCP connections to the members of a cluster",
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.SetHelpFunc((&cobra.Command{}).HelpFunc())
	c.AddCommand(gatewayStartCommand())
	return c
}

// gatewayFlags are the flags of "etcd gateway start", with etcd's defaults.
type gatewayFlags struct {
	listen, domain, service, authorities string
	endpoints                            []string
	plain                                bool
	delay                                time.Duration
}

// zeroRetryDelay replaces a --retry-delay of 0, as in etcd's gateway.
const zeroRetryDelay = 5 * time.Minute

func gatewayStartCommand() *cobra.Command {
	var g gatewayFlags
	c := &cobra.Command{
		Use:   "start",
		Short: "Forward TCP connections to the members of a cluster, round robin",
		RunE:  func(c *cobra.Command, _ []string) error { return g.run(c) },
	}
	f := c.Flags()
	f.StringVar(&g.listen, "listen-addr", "127.0.0.1:23790", "HOST:PORT on which the gateway accepts clients")
	f.StringSliceVar(&g.endpoints, "endpoints", []string{"127.0.0.1:2379"}, "client addresses of the members, separated by commas")
	cmdline.DurationVar(f, &g.delay, "retry-delay", time.Minute,
		"how long a member that has failed is skipped before it is tried again")
	f.StringVar(&g.domain, "discovery-srv", "", "DNS domain whose SRV records list the members; replaces --endpoints")
	f.StringVar(&g.service, "discovery-srv-name", "", "suffix of the service name in these SRV records")
	f.BoolVar(&g.plain, "insecure-discovery", false, "also use the SRV records of members without TLS")
	f.StringVar(&g.authorities, "trusted-ca-file", "", "ignored: clients verify the members' certificates themselves")
	return c
}

func (g *gatewayFlags) run(c *cobra.Command) error {
	if g.delay < 0 {
		return cmdline.UsageErrorf("--retry-delay must not be negative")
	}
	log, writer, err := logging.New(logging.Options{Level: "info", Outputs: []string{"stderr"}}, os.Stderr)
	if err != nil {
		return err
	}
	defer writer.Close()
	return g.forward(c, log)
}

func (g *gatewayFlags) forward(c *cobra.Command, log *slog.Logger) error {
	members, err := tcpproxy.ParseEndpoints(g.endpoints)
	if g.domain != "" {
		members, err = tcpproxy.DiscoverMembers(c.Context(), net.DefaultResolver, g.domain, g.service, g.plain)
	}
	if err != nil {
		return err
	}
	if len(members) == 0 {
		return errors.New("no endpoints found: give the client addresses of the members with --endpoints")
	}
	l, err := new(net.ListenConfig).Listen(c.Context(), "tcp", g.listen)
	if err != nil {
		return fmt.Errorf("listen for clients: %w", err)
	}
	defer l.Close()
	if err := tcpproxy.CheckLoop(l.(*net.TCPListener), members); err != nil {
		return err
	}
	signal.Reset() // a signal ends the process at once, as with etcd's gateway
	config.NotifySystemd(log)
	return tcpproxy.New(members, cmp.Or(g.delay, zeroRetryDelay), log).Run(c.Context(), l.(*net.TCPListener))
}
