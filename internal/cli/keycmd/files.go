package keycmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/keyfile"
	"github.com/keelson-db/keelson/internal/cli/valuediff"
)

func keysCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "keys", Short: "Export keys to a YAML or JSON file, and import one", Args: cmdline.RejectUnknownCommand,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(exportCommand(), importCommand())
	return c
}

func exportCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "export PREFIX", Short: "Print the keys with a prefix as YAML, or as JSON with -o json",
		Example: "  keelson keys export app/ > app.yaml", Args: cmdline.ArgumentCount(1, 1),
	}
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		s, err := read(ctx, x, args[0], true)
		if err != nil {
			return err
		}
		f, leased := &keyfile.File{Prefix: &args[0], Cluster: s.cluster, Revision: s.revision, Keys: map[string]string{}}, 0
		for key, kv := range s.keys {
			if f.Keys[key] = string(kv.Value); kv.Lease != 0 {
				leased++
			}
		}
		if leased > 0 || len(f.Keys) == 0 {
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

// importer makes the keys of a store equal to those of a file.
type importer struct{ yes, prune, preview, force bool }

func importCommand() *cobra.Command {
	var im importer
	c := &cobra.Command{
		Use: "import FILE", Short: "Show how a file differs from the store, and apply it",
		Long: "Show how a file differs from the store, ask, and apply it in one transaction. FILE is - for standard input. It comes\n" +
			"from \"keelson keys export\", \"consul kv export\" or \"etcdctl get -w json\". Keys that exist keep their leases.",
		Example: "  keelson keys import app.yaml\n  keelson keys import app.yaml --prune --yes", Args: cmdline.ArgumentCount(1, 1),
	}
	c.Flags().BoolVar(&im.yes, "yes", false, "do not ask for confirmation")
	c.Flags().BoolVar(&im.preview, "preview", false, "only print what would change")
	c.Flags().BoolVar(&im.prune, "prune", false, "delete the keys with the file's prefix that it does not have")
	c.Flags().BoolVar(&im.force, "force", false, "also replace keys that were written after the export")
	inParts := inPartsFlag(c)
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		f, err := load(c, args[0])
		if err != nil {
			return cmdline.UsageErrorf("%s: %w", args[0], err)
		}
		if im.prune && (f.Prefix == nil || len(f.Keys) == 0) {
			return cmdline.UsageErrorf("--prune needs a file with a prefix and at least one key, as \"keelson keys export\" writes it")
		}
		s, err := current(ctx, x, f)
		if err != nil {
			return err
		}
		changes, diff, conflict := im.plan(f, s)
		if x.Out.IsJSON() {
			c.PrintErr(diff)
		} else if err := x.Out.Text(diff); err != nil {
			return err
		}
		if conflict != nil || im.preview {
			return conflict
		}
		if !im.yes && len(changes) > 0 {
			q := cmdline.Confirmation{Question: "Type yes to apply: ", Answer: "yes", Refused: "nothing was changed", Action: "apply these changes"}
			if err := q.Ask(c); err != nil {
				return err
			}
		}
		return apply(ctx, x, changes, *inParts)
	})
}

func load(c *cobra.Command, path string) (_ *keyfile.File, err error) {
	var data []byte
	if path == "-" {
		data, err = io.ReadAll(c.InOrStdin())
	} else {
		data, err = os.ReadFile(path)
	}
	if err != nil {
		return nil, err
	}
	return keyfile.Parse(data)
}

// current returns the keys of the store that a file is about.
func current(ctx context.Context, x *cmdline.Connection, f *keyfile.File) (all *snapshot, _ error) {
	if f.Prefix != nil {
		return read(ctx, x, *f.Prefix, true)
	}
	for key := range f.Keys {
		s, err := read(ctx, x, key, false)
		if err != nil {
			return nil, err
		}
		if all == nil {
			all = s
		}
		maps.Copy(all.keys, s.keys)
	}
	return all, nil
}

// plan returns the changes, their description, and an error if one of them would undo a write after the export.
func (im *importer) plan(f *keyfile.File, s *snapshot) (changes []*change, diff string, conflict error) {
	keys := f.Sorted()
	if im.prune {
		keys = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(keys, maps.Keys(s.keys)))))
	}
	var b strings.Builder
	for _, key := range keys {
		was := s.keys[key]
		value, wanted := f.Keys[key]
		action, op, old := "create", put(key, value, was), []byte(nil)
		if was != nil {
			action, old = "change", append([]byte{}, was.Value...)
		}
		lines := valuediff.Lines(old, append([]byte{}, value...))
		if !wanted {
			action, op, lines = "delete", clientv3.OpDelete(key), nil
		} else if was != nil && string(old) == value {
			continue
		}
		fmt.Fprintln(&b, strings.Join(append([]string{action + " " + cmdline.Printable([]byte(key))}, lines...), "\n    "))
		if !im.force && f.Cluster == s.cluster && f.Revision > 0 && was.GetModRevision() > f.Revision {
			conflict = fmt.Errorf("nothing was changed: the key %q was written at revision %d, after the export at %d; "+
				"export to a new file and repeat your edits there", key, was.ModRevision, f.Revision)
		}
		changes = append(changes, new(change).write(op, was))
	}
	return changes, b.String(), conflict
}
