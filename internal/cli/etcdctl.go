package cli

import (
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/clientcmd"
	"github.com/keelson-db/keelson/internal/cli/etcdctl"
)

// unlistedCommands returns the commands of etcdctl that work without the word etcdctl and that the help does not list.
func unlistedCommands() []string {
	return []string{"alarm", "auth", "check", "compact", "compaction", "defrag", "downgrade", "endpoint", "make-mirror",
		"snapshot", "txn"}
}

// etcdctlSubcommand returns a command that runs etcdctl's command of the same name.
func etcdctlSubcommand(word, short string) *cobra.Command {
	c := clientcmd.Command(word, short)
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if line := append([]string{word}, args...); isSnapshotFileCommand(line) {
			Etcdctl(line...) // does not return
		}
		return run(c, args)
	}
	return c
}

// etcdctlCommand returns "keelson etcdctl", which runs etcdctl with all its commands, flags, help and completion.
func etcdctlCommand() *cobra.Command {
	c := &cobra.Command{
		Use:                etcdctl.Name,
		Short:              "Run etcdctl, etcd's own client, with all its commands",
		DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error {
			if !isSnapshotFileCommand(args) {
				if err := clientcmd.PrepareEtcdctl(args); err != nil {
					return err
				}
			}
			Etcdctl(args...)
			return nil
		},
		ValidArgsFunction: func(_ *cobra.Command, args []string, last string) ([]cobra.Completion, cobra.ShellCompDirective) {
			Etcdctl(append([]string{clientcmd.CompletionRequest()}, append(args, last)...)...)
			return nil, cobra.ShellCompDirectiveError
		},
	}
	c.SetHelpFunc(func(*cobra.Command, []string) { Etcdctl("--help") })
	return c
}
