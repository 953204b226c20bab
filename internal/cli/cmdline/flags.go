package cmdline

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/base/invariant"
)

// CompleteFlag registers the values that shells offer for a flag.
func CompleteFlag(c *cobra.Command, flag string, values ...string) {
	err := c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
	invariant.Check(err == nil, "the flag exists and has no completion yet")
}

// RejectUnknownCommand is the argument check of a command that only has subcommands: any argument is an unknown
// subcommand.
func RejectUnknownCommand(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := ""
	if near := c.SuggestionsFor(args[0]); len(near) > 0 {
		hint = "; did you mean " + strings.Join(near, " or ") + "?"
	}
	return UsageErrorf("there is no command %q%s\nSee \"%s --help\"",
		c.CommandPath()+" "+args[0], hint, c.CommandPath())
}

// ArgumentCount returns a check that a command has between least and most arguments.
func ArgumentCount(least, most int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return UsageErrorf("wrong number of arguments; the command is: %s\nSee \"%s --help\"",
				c.UseLine(), c.CommandPath())
		}
		return nil
	}
}

// RefuseFlags returns an error with the reason if one of the flags is set.
func RefuseFlags(c *cobra.Command, names []string, reason string) error {
	for _, name := range names {
		if c.Flags().Changed(name) {
			return UsageErrorf("--%s %s", name, reason)
		}
	}
	return nil
}

// EncryptionKeyFlag adds the flag that EncryptionKeys reads.
func EncryptionKeyFlag(f *pflag.FlagSet) {
	f.String("encryption-key", "", "keys of encrypted data, as the flag of the server names them: "+
		"file:///PATH or command:PROGRAM, separated by commas")
}

// EncryptionKeys returns the keys that --encryption-key names; nil if it is not given.
func EncryptionKeys(c *cobra.Command) (*envelope.Keys, error) {
	keys, err := envelope.Parse(c.Flag("encryption-key").Value.String())
	if err != nil {
		return nil, UsageErrorf("--encryption-key: %w", err)
	}
	return keys, nil
}
