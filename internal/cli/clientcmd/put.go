package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/etcdctl/v3/ctlv3/command"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// putOptions are the flags of put that etcdctl lacks.
type putOptions struct {
	ttl      string
	revision int64
	absent   bool
}

func (p *putOptions) flags(c *cobra.Command) {
	c.Flags().StringVar(&p.ttl, "ttl", "",
		"delete the key after this time, such as 30s, 10m or 7d; it gets a lease of its own")
	cmdline.RevisionVar(c.Flags(), &p.revision, "if-revision",
		"write only if the key was last changed at this revision, its mod_revision")
	c.Flags().BoolVar(&p.absent, "if-absent", false, "write only if the key does not exist")
}

func (p *putOptions) given(c *cobra.Command) bool {
	return slices.ContainsFunc([]string{"ttl", "if-revision", "if-absent"}, c.Flags().Changed)
}

// check validates the flags and returns the lifetime in seconds, which is 0 without --ttl.
func (p *putOptions) check(c *cobra.Command) (ttl int64, err error) {
	conditional := c.Flags().Changed("if-revision")
	switch {
	case conditional && p.absent:
		return 0, cmdline.UsageErrorf("--if-revision and --if-absent exclude each other: use one of them")
	case conditional && p.revision <= 0:
		return 0, cmdline.UsageErrorf("--if-revision %d is not a revision: "+
			"for a key that must not exist, use --if-absent", p.revision)
	case !c.Flags().Changed("ttl"):
		return 0, nil
	}
	ttl, err = seconds(p.ttl)
	if err != nil {
		return 0, cmdline.UsageErrorf("--ttl: %w", err)
	}
	if ttl == 0 {
		return 0, cmdline.UsageErrorf("--ttl must be at least 1s: leave it out for a key that stays")
	}
	return ttl, cmdline.RefuseFlags(c, []string{"lease", "ignore-lease"},
		"and --ttl both choose the key's lease: use one of them")
}

// putArguments returns the value and the options that etcdctl's arguments and flags of put ask for.
func putArguments(c *cobra.Command, args []string) (value string, options []clientv3.OpOption, err error) {
	keep := isOn(c, "ignore-value")
	switch {
	case len(args) == 0 || len(args) > 2 || keep && len(args) > 1:
		return "", nil, cmdline.UsageErrorf("put needs a key, " +
			"and a value as an argument or on standard input unless --ignore-value is given")
	case len(args) == 2:
		value = args[1]
	case !keep:
		data, err := io.ReadAll(c.InOrStdin())
		if err != nil || len(data) == 0 {
			missing := cmdline.UsageErrorf("put needs a value as an argument or on standard input")
			return "", nil, errors.Join(missing, err)
		}
		value = string(data)
	}
	lease, err := strconv.ParseInt(c.Flag("lease").Value.String(), 16, 64)
	if err != nil {
		return "", nil, cmdline.UsageErrorf("--lease is not the hexadecimal ID of a lease: %w", err)
	}
	options = append(options, clientv3.WithLease(clientv3.LeaseID(lease)))
	for name, option := range map[string]clientv3.OpOption{
		"prev-kv":      clientv3.WithPrevKV(),
		"ignore-value": clientv3.WithIgnoreValue(),
		"ignore-lease": clientv3.WithIgnoreLease(),
	} {
		if isOn(c, name) {
			options = append(options, option)
		}
	}
	return value, options, nil
}

// putIf writes a key with a lifetime or under a condition, and prints what etcdctl prints.
func (v *invocation) putIf(c *cobra.Command, args []string) error {
	ttl, err := v.put.check(c)
	if err != nil {
		return err
	}
	if len(args) == 1 {
		signal.Reset() // an interrupt ends the wait for standard input
	}
	value, options, err := putArguments(c, args)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), v.Timeout)
	defer cancel()
	var lease *clientv3.LeaseGrantResponse
	if ttl > 0 {
		lease, err = v.Client.Grant(ctx, ttl)
		if err != nil {
			return err
		}
		options = append(options, clientv3.WithLease(lease.ID))
		if lease.TTL != ttl {
			fmt.Fprintf(c.ErrOrStderr(), "The lifetime is %ds, the shortest that the cluster grants.\n", lease.TTL)
		}
	}
	key := args[0]
	txn := v.Client.Txn(ctx)
	var otherwise []clientv3.Op
	// A comparison needs the permission to read, so a put with only --ttl goes without one. With --if-absent the
	// revision is 0, which is the mod revision of a key that does not exist.
	if v.put.absent || v.put.revision > 0 {
		txn = txn.If(clientv3.Compare(clientv3.ModRevision(key), "=", v.put.revision))
		otherwise = []clientv3.Op{clientv3.OpGet(key, clientv3.WithKeysOnly())}
	}
	r, err := txn.Then(clientv3.OpPut(key, value, options...)).Else(otherwise...).Commit()
	if err != nil {
		return err // the lease stays, because the key may have been written
	}
	if r.Succeeded {
		written := r.Responses[0].GetResponsePut()
		written.Header = r.Header
		command.NewPrinter(v.Format, isOn(c, "hex")).Put((*clientv3.PutResponse)(written))
		return nil
	}
	if lease != nil {
		_, _ = v.Client.Revoke(ctx, lease.ID) // it has no key, and expires anyway
	}
	if found := r.Responses[0].GetResponseRange().Kvs; len(found) > 0 {
		return fmt.Errorf("nothing was written: the key %q exists and was last changed at revision %d; "+
			"\"keelson history\" shows by whom", key, found[0].ModRevision)
	}
	return fmt.Errorf("nothing was written: the key %q does not exist", key)
}
