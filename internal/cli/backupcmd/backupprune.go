package backupcmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

// prunedAge is the age of the last write below which a cluster probably still writes a backup. The members compare their data every 10 s,
// which writes to the log.
const prunedAge = 10 * time.Minute

// pruner removes objects of a backup.
type pruner struct {
	backupTarget
	retention         string
	all, yes, preview bool
}

func backupPruneCommand() *cobra.Command {
	p := new(pruner)
	c := &cobra.Command{
		Use:   "prune URL",
		Short: "Remove what a retention does not need, or the backup of a cluster that is gone",
		Long: "Remove the objects that --retention does not need, as a server does with --backup-retention, or with --all the\n" +
			"whole backup of one cluster. The command says what it would remove, and asks.",
		Example: "  keelson backup prune file:///var/backups/keelson --retention 7d,30d:1d\n" +
			"  keelson backup prune file:///var/backups/keelson --all --cluster 534a021c215e0774-1a2a7c41ef9",
		Args: cmdline.ArgumentCount(1, 1),
	}
	f := c.Flags()
	f.StringVar(&p.retention, "retention", "", "what to keep, in the form of --backup-retention of the server")
	f.BoolVar(&p.all, "all", false, "remove the whole backup of --cluster")
	f.StringVar(&p.cluster, "cluster", "", "the cluster, as \"keelson backup list\" names it; needed with --all and if there are several")
	f.BoolVar(&p.preview, "preview", false, "only print what would be removed")
	f.BoolVar(&p.yes, "yes", false, "do not ask for confirmation")
	return cmdline.PrintingCommand(c, func(out *cmdline.Printer, args []string) error {
		p.url = args[0]
		if err := p.parse(c); err != nil {
			return err
		}
		return p.run(c, out)
	})
}

func (p *pruner) run(c *cobra.Command, out *cmdline.Printer) error {
	switch {
	case p.all == (p.retention != ""):
		return cmdline.UsageErrorf("use either --retention, to keep a part, " +
			"or --all, to remove the whole backup of a cluster")
	case p.all && p.cluster == "":
		return cmdline.UsageErrorf("--all needs --cluster, with a name that \"keelson backup list %s\" shows", p.url)
	}
	catalog, err := p.catalog(c.Context())
	if err != nil {
		return err
	}
	var objects []blob.Object
	if p.all {
		objects, err = catalog.Objects(c.Context(), p.store)
	} else {
		keep, perr := config.ParseRetention(p.retention)
		if perr != nil {
			return cmdline.UsageErrorf("--retention: %w", perr)
		}
		objects, err = catalog.Unneeded(c.Context(), p.store, keep)
	}
	if err != nil {
		return err
	}
	done := prunedBackup{Cluster: catalog.String(), Objects: len(objects)}
	for _, o := range objects {
		done.Bytes += o.Size
	}
	what := fmt.Sprintf("%d objects with %s of the backup of cluster %s",
		done.Objects, cmdline.HumanBytes(done.Bytes), done.Cluster)
	warning := ""
	if spans := catalog.Spans(); p.all && len(spans) > 0 {
		last := spans[len(spans)-1].To
		what += ", whose last write was on " + last.Local().Format(time.DateTime)
		if age := time.Since(last); age < prunedAge {
			warning = fmt.Sprintf("Warning: the cluster still wrote this backup %v ago. If it runs, the backup begins again with a new base, "+
				"but no moment before can be restored any more.\n", age.Truncate(time.Second))
		}
	}
	if len(objects) == 0 {
		return out.Result("There is nothing to remove from the backup of cluster "+done.Cluster+".", done)
	}
	if p.preview {
		return out.Result("This would remove "+what+".", done)
	}
	fmt.Fprint(c.ErrOrStderr(), warning)
	if !p.yes {
		q := cmdline.Confirmation{
			Question: "This removes " + what + ".\nType yes to remove it: ", Answer: "yes",
			Refused: "nothing was removed", Action: "remove " + what,
		}
		if err := q.Ask(c); err != nil {
			return err
		}
	}
	for _, o := range objects {
		if err := p.store.Remove(c.Context(), o.Name); err != nil {
			return err
		}
	}
	done.Removed = true
	return out.Result("Removed "+what+".", done)
}

// prunedBackup is the result of backup prune, in JSON.
type prunedBackup struct {
	Cluster string `json:"cluster_id"`
	Objects int    `json:"objects"`
	Bytes   int64  `json:"bytes"`
	Removed bool   `json:"removed"`
}
