package keycmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

func copyCommand(name, verb string, move bool) *cobra.Command {
	c := &cobra.Command{
		Use:   name + " SOURCE DESTINATION",
		Short: verb + " a key, or the keys with a prefix",
		Long: verb + " keys in one transaction, with their leases. " +
			"If a destination exists or a key changes meanwhile, nothing happens.",
		Example: "  keelson " + name + " app/a app/b\n  keelson " + name + " --prefix staging/ production/",
		Args:    cmdline.ArgumentCount(2, 2),
	}
	prefix := c.Flags().Bool("prefix", false, "take all keys that begin with SOURCE, and replace that with DESTINATION")
	force := c.Flags().Bool("force", false, "replace destinations that exist")
	inParts := inPartsFlag(c)
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		from, to := args[0], args[1]
		if from == to || *prefix && (strings.HasPrefix(from, to) || strings.HasPrefix(to, from)) {
			return cmdline.UsageErrorf("%q and %q overlap: choose another destination", from, to)
		}
		sources, err := read(ctx, x, from, *prefix)
		if err != nil {
			return err
		}
		if len(sources.keys) == 0 {
			return fmt.Errorf("there is no key %q; a folder needs --prefix, and \"keelson ls\" shows what exists", from)
		}
		existing, err := read(ctx, x, to, *prefix)
		if err != nil {
			return err
		}
		var changes []*change
		for _, key := range slices.Sorted(maps.Keys(sources.keys)) {
			kv, target := sources.keys[key], to+key[len(from):]
			if existing.keys[target] != nil && !*force {
				return fmt.Errorf("nothing was changed: the key %q exists; choose another destination", target)
			}
			one := new(change).write(put(target, string(kv.Value), kv), existing.keys[target])
			if move {
				one.write(clientv3.OpDelete(key), kv)
			} else {
				one.require(key, kv)
			}
			changes = append(changes, one)
		}
		if *prefix {
			// The transaction must also fail if a key has been added under the source prefix since it was read.
			changes[0].conditions = append(changes[0].conditions,
				clientv3.Compare(clientv3.ModRevision(from), "<", sources.revision+1).WithPrefix())
		}
		revision, err := apply(ctx, x, changes, *inParts)
		if err != nil {
			return err
		}
		return report(x, len(changes), revision)
	})
}
