package clientcmd

import (
	"os"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/etcdctl/v3/ctlv3/command"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/historycmd"
)

// getAt prints keys as they were at a time, in the form in which etcdctl prints them.
func (v *invocation) getAt(c *cobra.Command, args []string) error {
	others := []string{"rev", "order", "sort-by", "count-only", "stream", "consistency", "min-create-rev",
		"max-create-rev", "min-mod-rev", "max-mod-rev"}
	if err := cmdline.RefuseFlags(c, others, "cannot be used with --at"); err != nil {
		return err
	}
	valuesOnly := isOn(c, "print-value-only")
	if valuesOnly && (v.Format != "simple" || isOn(c, "hex")) {
		return cmdline.UsageErrorf("--print-value-only with --at is only for the simple output, without --hex")
	}
	key, end, err := keyRange(c, args)
	if err != nil {
		return err
	}
	at, err := units.TimeThrough(v.at, time.Now())
	if err != nil {
		return cmdline.UsageErrorf("--at %w", err)
	}
	cmdline.EchoTime(c, v.at, at)
	r, err := historycmd.KeysAt(c.Context(), &v.Connection, key, end, at)
	if err != nil {
		return err
	}
	limit, _ := c.Flags().GetInt64("limit") // cannot fail: upstream declares the flag
	if limit > 0 && limit < r.Count {
		r.Kvs, r.More = r.Kvs[:limit], true
	}
	for _, kv := range r.Kvs {
		if isOn(c, "keys-only") {
			kv.Value = nil
		}
		if valuesOnly {
			if _, err := os.Stdout.Write(append(kv.Value, '\n')); err != nil { // unescaped, like all output of get
				return err
			}
		}
	}
	if !valuesOnly {
		command.NewPrinter(v.Format, isOn(c, "hex")).Get(r)
	}
	return nil
}

// keyRange returns the keys that the arguments and flags of get name.
func keyRange(c *cobra.Command, args []string) (key, end []byte, err error) {
	prefix, from := isOn(c, "prefix"), isOn(c, "from-key")
	switch {
	case len(args) == 0 || len(args) > 2 || prefix && from || (prefix || from) && len(args) == 2:
		return nil, nil, cmdline.UsageErrorf("get needs a key, and at most one of the end of a range, " +
			"--prefix and --from-key")
	case prefix:
		key, end = historycmd.PrefixRange(args)
		return key, end, nil
	case from:
		key, _ = historycmd.PrefixRange(args)
		return key, []byte{0}, nil
	case len(args) == 2:
		return []byte(args[0]), []byte(args[1]), nil
	}
	return []byte(args[0]), nil, nil
}
