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

// importer makes the keys of a store equal to those of a file.
type importer struct {
	yes, prune, preview, force bool
	inParts                    *bool

	path string
	file *keyfile.File
}

func importCommand() *cobra.Command {
	var im importer
	c := &cobra.Command{
		Use:   "import FILE",
		Short: "Show how a file differs from the store, and apply it",
		Long: "Show how a file differs from the store, ask, and apply it in one transaction. " +
			"FILE is - for standard input. It comes\n" +
			"from \"keelson keys export\", \"consul kv export\" or \"etcdctl get -w json\". " +
			"Keys that exist keep their leases.\n\n" +
			"The import stops if it would undo a change that is newer than the file's \"revision\", " +
			"other than your own imports of\n" +
			"this file. A file without that line always applies, which suits a pipeline. The file itself is only read.",
		Example: "  keelson keys import app.yaml\n" +
			"  keelson keys import app.yaml --prune --yes",
		Args: cmdline.ArgumentCount(1, 1),
	}
	c.Flags().BoolVar(&im.yes, "yes", false, "do not ask for confirmation")
	c.Flags().BoolVar(&im.preview, "preview", false, "only print what would change")
	c.Flags().BoolVar(&im.prune, "prune", false, "delete the keys with the file's prefix that it does not have")
	c.Flags().BoolVar(&im.force, "force", false, "also undo changes that are newer than the file's revision")
	im.inParts = inPartsFlag(c)
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		im.path = args[0]
		if err := im.load(c.InOrStdin()); err != nil {
			return cmdline.UsageErrorf("%s: %w", im.path, err)
		}
		if im.prune && (im.file.Prefix == nil || len(im.file.Keys) == 0) {
			return cmdline.UsageErrorf("--prune needs a file with a prefix and at least one key, " +
				"as \"keelson keys export\" writes it")
		}
		return im.run(ctx, c, x)
	})
}

func (im *importer) load(stdin io.Reader) (err error) {
	var data []byte
	if im.path == "-" {
		data, err = io.ReadAll(stdin)
	} else {
		data, err = os.ReadFile(im.path)
	}
	if err == nil {
		im.file, err = keyfile.Parse(data)
	}
	return err
}

func (im *importer) run(ctx context.Context, c *cobra.Command, x *cmdline.Connection) error {
	s, err := current(ctx, x, im.file)
	if err != nil {
		return err
	}
	changes, diff := im.plan(s)
	if x.Out.IsJSON() {
		c.PrintErr(diff)
	} else if err := x.Out.Text(diff); err != nil {
		return err
	}
	// The file's revision can reveal conflicts only if it is a past revision of this very cluster.
	guarded := im.file.Cluster == s.cluster && im.file.Revision > 0 && im.file.Revision <= s.revision
	base := im.baseRevision(s)
	if guarded && !im.force {
		if err := checkConflicts(ctx, x, changes, s, base); err != nil {
			return err
		}
	}
	if im.preview && len(changes) > 0 {
		return x.Out.Result(fmt.Sprintf("Keys to change: %d.", len(changes)),
			map[string]int{"keys_to_change": len(changes)})
	}
	if !im.yes && len(changes) > 0 {
		q := cmdline.Confirmation{
			Question: "Type yes to apply: ",
			Answer:   "yes",
			Refused:  "nothing was changed",
			Action:   "apply these changes",
		}
		if err := q.Ask(c); err != nil {
			return err
		}
	}
	revision, err := apply(ctx, x, changes, *im.inParts)
	if err != nil {
		return err
	}
	if guarded && !im.preview {
		if err := im.noteImport(ctx, x, base, revision); err != nil {
			c.PrintErrf("A later import of the file takes these changes for somebody else's: %v\n", err)
		}
	}
	return report(x, len(changes), revision)
}

// current reads the store's keys that a file covers: all keys with its prefix, or without one, the keys that it names.
func current(ctx context.Context, x *cmdline.Connection, f *keyfile.File) (*snapshot, error) {
	if f.Prefix != nil {
		return read(ctx, x, *f.Prefix, true)
	}
	all := new(snapshot)
	for key := range f.Keys {
		s, err := read(ctx, x, key, false)
		if err != nil {
			return nil, err
		}
		if all.keys == nil {
			all = s
		}
		maps.Copy(all.keys, s.keys)
	}
	return all, nil
}

// plan returns the changes, each with one write, and their description. The deletions come first, so that an import
// in parts makes room in a full prefix before it needs it.
func (im *importer) plan(s *snapshot) (changes []*change, diff string) {
	keys := slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(im.file.Sorted(), maps.Keys(s.keys)))))
	var b strings.Builder
	var deletions []*change
	kept := 0
	for _, key := range keys {
		was := s.keys[key]
		value, wanted := im.file.Keys[key]
		action, op, lines := "delete", clientv3.OpDelete(key), []string(nil)
		switch {
		case !wanted && !im.prune:
			kept++
			continue
		case !wanted:
		case was == nil:
			action, op, lines = "create", put(key, value, nil), valuediff.Lines(nil, append([]byte{}, value...))
		case string(was.Value) == value:
			continue
		default:
			action, op, lines = "change", put(key, value, was), valuediff.Lines(append([]byte{}, was.Value...), append([]byte{}, value...))
		}
		fmt.Fprintln(&b, strings.Join(append([]string{action + " " + cmdline.Printable([]byte(key))}, lines...), "\n    "))
		if wanted {
			changes = append(changes, new(change).write(op, was))
		} else {
			deletions = append(deletions, new(change).write(op, was))
		}
	}
	if kept > 0 {
		fmt.Fprintf(&b, "Keys that are not in the file, and stay without --prune: %d.\n", kept)
	}
	return append(deletions, changes...), b.String()
}
