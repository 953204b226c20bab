package backupcmd

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/backup/keyrestore"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/historycmd"
	"github.com/keelson-db/keelson/internal/migrate/etcdimport"
)

// manyKeys is how many keys take so long that the progress of writing them is shown (count).
const manyKeys = 10_000

// keyRestorer restores keys in a running cluster to what they were in a continuous backup.
type keyRestorer struct {
	cmdline.Connection
	historycmd.UndoFlags
	from   *backupTarget
	prefix string
}

func (r *keyRestorer) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&r.prefix, "prefix", "", "with --from: restore only the keys that begin with this, in the running cluster at --endpoints")
	f.BoolVar(&r.Preview, "dry-run", false, "with --from: change nothing, and print what can be restored, "+
		"which moment this is and, with --prefix, which keys would change")
	f.BoolVar(&r.Yes, "yes", false, "with --prefix: do not ask for confirmation")
	f.BoolVar(&r.SkipChanged, "skip-changed", false,
		"with --prefix: restore only deleted keys, and leave alone those that exist")
	r.Connection.Flags(c)
}

// checkFlags returns an error for flags that have no effect together: a data directory and a running cluster have their own.
func (r *keyRestorer) checkFlags(c *cobra.Command) error {
	others, reason := append(serverFlags(), "bump-revision", "skip-hash-check", "datastore"), "has no effect with --prefix, which restores keys in a running cluster"
	// --encryption-key is allowed, because it also decrypts the backup.
	others = slices.DeleteFunc(others, func(name string) bool { return name == "encryption-key" })
	if !c.Flags().Changed("prefix") {
		others = append(cmdline.EnvironmentFlags(), "yes", "skip-changed", "command-timeout")
		reason = "needs --prefix, which restores keys in a running cluster"
	}
	if err := cmdline.RefuseFlags(c, others, reason); err != nil {
		return err
	}
	if r.Yes && !r.Preview && !r.SkipChanged && !r.from.fixed() {
		return cmdline.UsageErrorf("--yes with --before also needs --at or --revision, " +
			"a fixed moment up to which the change is searched: a restore deletes and writes " +
			"keys itself, so the same command would find that the next time and take the restore back")
	}
	return nil
}

// run restores the keys.
func (r *keyRestorer) run(c *cobra.Command) error {
	if err := r.Open(c); err != nil {
		return err
	}
	defer r.Client.Close() // a failed close loses nothing
	plan, err := r.compare(c)
	if errors.Is(err, keyrestore.ErrTooLarge) {
		return fmt.Errorf("nothing was changed: the keys that differ have more than %s; "+
			"restore them in parts, with longer prefixes", cmdline.HumanBytes(keyrestore.MaxPlanBytes))
	}
	if err != nil {
		return r.Explain(err)
	}
	from := &historycmd.Moment{
		Reached: r.from.reached,
		Before:  r.from.changeEntry(),
		Fixed:   r.from.fixed(),
		Again:   r.from.again(),
	}
	result := &historycmd.Undone{UndoResponse: plan.UndoResponse, From: from, Skipped: plan.Skipped}
	if ok, err := r.Confirm(c, r.Out, result); !ok || err != nil {
		return err
	}
	var progress *etcdimport.Progress
	ended := func() {}
	if len(plan.Keys) > manyKeys {
		progress, ended = cmdline.StartProgress(c, r.Out)
	}
	err = plan.Write(c.Context(), progress)
	ended()
	if err != nil {
		return fmt.Errorf("%w; the restore is not complete: %s for the rest", r.Explain(err), r.from.again())
	}
	if err := historycmd.PrintUndo(r.Out, result); err != nil {
		return err
	}
	return historycmd.CheckUndo(result, r.SkipChanged)
}

// compare plans what has to be restored.
func (r *keyRestorer) compare(c *cobra.Command) (plan *keyrestore.Plan, err error) {
	key, end := historycmd.PrefixRange([]string{r.prefix})
	// Errors that have nothing to do with the backup come before it is read, which may take minutes.
	ctx, cancel, err := r.Request(c.Context())
	if err != nil {
		return nil, err
	}
	defer cancel()
	if _, err := r.Client.Get(ctx, string(key), clientv3.WithRange(string(end)), clientv3.WithCountOnly()); err != nil {
		return nil, err
	}
	now, err := pb.NewMaintenanceClient(r.Client.ActiveConnection()).Status(ctx, new(pb.StatusRequest))
	if err != nil {
		return nil, rpctypes.Error(err)
	}
	if r.from.follows(now.Header.GetClusterId()) {
		if err := r.from.waitFor(c, now.RaftIndex); err != nil {
			return nil, err
		}
	}
	past, err := r.from.openPast(c, r.Out)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, past.Close()) }()
	view := past.KV().View()
	defer view.Close()
	o := keyrestore.Options{Client: r.Client, Timeout: r.Timeout, SkipExisting: r.SkipChanged}
	return keyrestore.Compare(c.Context(), o, view, key, end)
}
