package keycmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/keyfile"
)

func keysCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "keys",
		Short: "Export keys to a YAML or JSON file, and import one",
		Args:  cmdline.RejectUnknownCommand,
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(exportCommand(), importCommand())
	return c
}

func exportCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "export PREFIX",
		Short: "Print the keys with a prefix as YAML, or as JSON with -o json",
		Long: "Print the keys with a prefix as YAML, or as JSON with -o json. " +
			"Edit the file and apply it with \"keelson keys import\".\n" +
			"Binary values, such as Kubernetes objects, are in Base64; \"keelson get KEY -o yaml\" decodes an object.",
		Example: "  keelson keys export app/ > app.yaml",
		Args:    cmdline.ArgumentCount(1, 1),
	}
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		s, err := read(ctx, x, args[0], true)
		if err != nil {
			return err
		}
		f := &keyfile.File{Prefix: &args[0], Cluster: s.cluster, Revision: s.revision, Keys: map[string]string{}}
		leased := 0
		for key, kv := range s.keys {
			f.Keys[key] = string(kv.Value)
			if kv.Lease != 0 {
				leased++
			}
		}
		if len(f.Keys) == 0 {
			c.PrintErrf("No key begins with %q; \"keelson ls\" shows what exists.\n", args[0])
		} else if leased > 0 {
			c.PrintErrf("Keys: %d, of which %d have a lease. The file does not record leases.\n", len(f.Keys), leased)
		}
		write := f.YAML
		if x.Format == "json" {
			write = f.JSON
		}
		data, err := write()
		if err != nil {
			return err
		}
		return x.Out.Text(string(data))
	})
}
