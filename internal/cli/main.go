package cli

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/cli/backupcmd"
	"github.com/keelson-db/keelson/internal/cli/clientcmd"
	"github.com/keelson-db/keelson/internal/cli/clustercmd"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/datadircmd"
	"github.com/keelson-db/keelson/internal/cli/historycmd"
	"github.com/keelson-db/keelson/internal/cli/keycmd"
	"github.com/keelson-db/keelson/internal/cli/migratecmd"
)

// Main runs the command that args name and returns its exit code. args does not include the program's name.
// SIGINT and SIGTERM cancel the command.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	args, _ = clientcmd.Leading(args)
	return cmdline.Execute(newRoot(), args, stdin, stdout, stderr)
}

// IDs of the groups in which the help lists the commands.
const (
	groupServe   = "serve"
	groupKeys    = "keys"
	groupCluster = "cluster"
	groupFiles   = "files"
	groupOther   = "other"
)

// Commands returns all commands, from which a release generates man pages and shell completions.
func Commands() *cobra.Command { return newRoot() }

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           cmdline.ProductName,
		Short:         "Keelson is a key-value store that speaks etcd's v3 API",
		Long:          "Keelson is a key-value store that speaks etcd's v3 API. Without a command it starts a server.",
		SilenceErrors: true,
		SilenceUsage:  true,

		SuggestionsMinimumDistance: 2, // largest edit distance of a suggestion
		// Report the unknown command, not the flags after it.
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},

		Args: cmdline.RejectUnknownCommand,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	for _, g := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{groupServe, "Servers:", []*cobra.Command{serverCommand(), joinCommand(), demoCommand()}},
		{groupKeys, "Keys:", append([]*cobra.Command{
			etcdctlSubcommand("put", "Write a key"), etcdctlSubcommand("get", "Print keys and values"),
			etcdctlSubcommand("del", "Delete keys"), etcdctlSubcommand("watch", "Print changes of keys as they happen"),
			etcdctlSubcommand("lease", "Grant, renew, list and revoke leases, with which keys expire"),
			etcdctlSubcommand("lock", "Hold a named lock, or run a program while holding it"),
			etcdctlSubcommand("elect", "Take part in a leader election, or observe it"),
		}, slices.Concat(keycmd.Commands(), historycmd.Commands())...)},
		{groupCluster, "Clusters:", append(clustercmd.Commands(),
			etcdctlSubcommand("user", "Add, list and remove users, and grant them roles"),
			etcdctlSubcommand("role", "Add, list and remove roles, and grant them access to keys"),
		)},
		{groupFiles, "Data directories and backups:",
			slices.Concat(datadircmd.Commands(), backupcmd.Commands(), migratecmd.Commands())},
		{groupOther, "Others; a link to this binary named etcd, etcdctl or etcdutl runs that program:",
			[]*cobra.Command{etcdCommand(), etcdctlCommand(), etcdutlCommand(), versionCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range g.commands {
			c.GroupID = g.id
			root.AddCommand(c)
		}
	}
	for _, word := range unlistedCommands() {
		c := etcdctlSubcommand(word, "")
		c.Hidden = true
		root.AddCommand(c)
	}
	root.SetCompletionCommandGroupID(groupOther)
	usage := root.UsageFunc()
	root.SetUsageFunc(func(c *cobra.Command) error {
		if c.HasParent() {
			return usage(c)
		}
		return listCommands(c)
	})
	return root
}

// listCommands prints the usage of the root command. It leaves out cobra's synopsis and flags, which add nothing here,
// so that the list fits on one screen.
func listCommands(root *cobra.Command) error {
	text := ""
	for _, g := range root.Groups() {
		text += g.Title + "\n"
		for _, c := range root.Commands() {
			if c.GroupID == g.ID && !c.Hidden {
				text += fmt.Sprintf("  %-*s %s\n", c.NamePadding(), c.Name(), c.Short)
			}
		}
		text += "\n"
	}
	_, err := fmt.Fprintf(root.OutOrStderr(), "%sUse \"%s COMMAND --help\" for details. "+
		"etcdctl's other commands work too, such as auth and txn.\n", text, root.Name())
	return err
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cmdline.ArgumentCount(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(c.OutOrStdout(), "keelson version: %s\nAPI version: %s (etcd)\n",
				version.Keelson(), version.EtcdAPI())
			return err
		},
	}
}
