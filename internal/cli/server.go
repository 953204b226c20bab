package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/clientcmd"
	"github.com/keelson-db/keelson/internal/cli/clustercmd"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/config"
)

// The commands that start a server. The binary runs the server; this package has their help and completion.
const (
	serverName = "server"
	joinName   = "join"
)

// ServerArgs reports whether a command line starts a server, and returns the equivalent flags of the server.
// joins is true for "keelson join". A request for the help of the whole binary starts no server.
func ServerArgs(args []string) (flags []string, joins, ok bool) {
	switch {
	case len(args) == 0:
		return nil, false, true
	case args[0] == serverName:
		return args[1:], false, true
	case args[0] == joinName:
		flags, ok = joinFlags(args[1:])
		return flags, true, ok
	case slices.Contains([]string{"-h", "-help", "--help"}, args[0]):
		return nil, false, false
	}
	_, name := clientcmd.Leading(args)
	if name != "" && !slices.Contains([]string{serverName, joinName, etcdName}, name) {
		return nil, false, false
	}
	return args, false, strings.HasPrefix(args[0], "-")
}

// joinFlags turns the arguments of "keelson join" into flags of the server. ok is false if there is no
// address.
func joinFlags(args []string) (flags []string, ok bool) {
	end := slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, "-") })
	if end < 0 {
		end = len(args)
	}
	if end == 0 {
		return nil, false
	}
	return append([]string{"--join=" + strings.Join(args[:end], ",")}, args[end:]...), true
}

func serverCommand() *cobra.Command {
	c := &cobra.Command{
		Use:                "server [flags]",
		Short:              "Start a server; \"keelson\" alone does the same",
		DisableFlagParsing: true,
	}
	c.SetHelpFunc(func(c *cobra.Command, _ []string) {
		fmt.Fprint(c.OutOrStdout(), config.UsageText(c.Root().Name()), config.FlagsText())
	})
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	c.Flags().AddGoFlagSet(config.FlagSet()) // for shell completion
	return c
}

func joinCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join ADDRESS... [server flags]",
		Short: "Start a server that joins a running cluster",
		Long: "Start a server that joins a running cluster. ADDRESS is the peer address of any member; give\n" +
			"several in case one does not respond.\n\n" +
			"With an empty data directory the server is added to the cluster as a learner, fetches the state\n" +
			"from a member, and becomes a voter when it has caught up. With data it just starts.\n" +
			"With --read-replica it serves clients and never becomes a voter.\n\n" +
			"All flags are those of the server: see \"keelson server --help\". If the peer port uses TLS without\n" +
			"client certificates, or plain text while authentication is enabled, add a token from\n" +
			"\"keelson join-token\" with --join-token.",
		Example: "  keelson join 10.0.0.1:2380 --name n2 --listen-peer-urls http://10.0.0.2:2380 --initial-advertise-peer-urls http://10.0.0.2:2380",
		// The flags are the server's. The binary starts the server and runs this command only for help and
		// errors.
		DisableFlagParsing:    true,
		DisableFlagsInUseLine: true,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 || slices.Contains(args, "-h") || slices.Contains(args, "--help") {
				return c.Help()
			}
			return cmdline.UsageErrorf("\"keelson join\" needs the ADDRESS of a member before the flags\n" +
				"See \"keelson join --help\"")
		},
	}
	c.Flags().AddGoFlagSet(config.FlagSet()) // for shell completion
	c.SetUsageTemplate("Usage:\n  {{.UseLine}}\n\nExample:\n{{.Example}}\n")
	return c
}

// IsClientFlag reports whether name is a flag of the client commands. The binary uses it to explain a flag
// that the server does not have.
func IsClientFlag(name string) bool {
	return clustercmd.StatusCommand().Flags().Lookup(name) != nil
}
