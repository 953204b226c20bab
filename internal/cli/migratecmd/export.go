package migratecmd

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/migrate/etcdexport"
	"github.com/keelson-db/keelson/internal/storage"
)

// progressPause is the minimum time between two progress messages.
const progressPause = 5 * time.Second

// exportResult is the result of an export.
type exportResult struct {
	*etcdexport.Result
	release string
}

func exportCommand() *cobra.Command {
	var from cmdline.Directories
	o := etcdexport.Options{FS: vfs.Default}
	releases := etcdexport.Releases()
	c := &cobra.Command{
		Use:   "export --data-dir DIR --to DIR",
		Short: "Write data directories for etcd, to move a cluster back to it",
		Long: "Write data directories on which etcd starts, with the same cluster, members, keys with their\n" +
			"history, leases and users. Quotas are dropped.\n\n" +
			"Stop all members first. For a cluster with several members, name the data directories of a\n" +
			"majority: a single member cannot tell which of its last writes were acknowledged. The result has\n" +
			"one directory for each member, named after the member; for a single member it is the data\n" +
			"directory itself.\n\n" +
			"The data of Keelson is only read. A file \"exported-to-etcd\" in each --data-dir keeps Keelson from\n" +
			"starting there again and serving outdated data. Remove it if you keep using Keelson.",
		Example: "  keelson export --data-dir /var/lib/keelson/n1.keelson --to /var/lib/etcd\n" +
			"  keelson export --data-dir n1.keelson --data-dir n2.keelson --to exported",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cmdline.UsageErrorf("wrong number of arguments: this command takes --data-dir DIR --to DIR; " +
					"for a file of keys, use \"keelson keys export PREFIX\"")
			}
			return nil
		},
	}
	from.Flags(c)
	c.Flags().StringVar(&o.To, "to", "", "directory to create; it must not exist or must be empty")
	c.Flags().StringVar(&o.Release, "version", releases[0], "version of etcd that will start on the result: "+strings.Join(releases, " or "))
	cmdline.CompleteFlag(c, "version", releases...)
	return cmdline.PrintingCommand(c, func(out *cmdline.Printer, _ []string) (err error) {
		switch {
		case len(from.Data) == 0 || o.To == "":
			return cmdline.UsageErrorf("give the data directories of stopped members with --data-dir, " +
				"and the directory to write with --to")
		case !slices.Contains(releases, o.Release):
			return cmdline.UsageErrorf("unsupported --version %s: use %s", o.Release, strings.Join(releases, " or "))
		}
		if err := from.Check(); err != nil {
			return err
		}
		o.FS, err = cmdline.EncryptedDisk(c, o.FS)
		if err != nil {
			return err
		}
		o.From, o.To = from.DataDirs(o.FS), filepath.Clean(o.To)
		o.Progress = (&progress{w: c.ErrOrStderr(), last: time.Now()}).report
		r, err := etcdexport.Run(c.Context(), o)
		if errors.Is(err, storage.ErrDiskSpace) || errors.Is(err, syscall.ENOSPC) {
			return fmt.Errorf("%w; nothing was exported: free space on that disk, or choose another one with --to", err)
		}
		if err != nil {
			return err
		}
		return printExported(out, &exportResult{Result: r, release: o.Release})
	})
}

// progress prints how much of an export is written, at most once per progressPause.
type progress struct {
	w    io.Writer
	last time.Time
}

func (p *progress) report(done, total int64) {
	if time.Since(p.last) < progressPause {
		return
	}
	p.last = time.Now()
	fmt.Fprintf(p.w, "%s of %s written\n", cmdline.HumanBytes(done), cmdline.HumanBytes(total))
}

func printExported(p *cmdline.Printer, e *exportResult) error {
	if p.IsJSON() {
		return printExportedJSON(p, e)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Exported cluster %x at revision %d for etcd %s, from %s in %s.\n", e.Source.Cluster, e.Revision, e.release, e.Source.Label(), e.Source.Source)
	for _, q := range e.DroppedQuotas {
		fmt.Fprintf(&b, "The quota of %v is dropped, because etcd has no quotas.\n", q.Subject)
	}
	for _, m := range e.DroppedReplicas {
		fmt.Fprintf(&b, "The read replica %s is removed, because etcd has no replicas.\n", m.Label())
	}
	b.WriteString("Start each member's etcd on its directory, with the member's usual flags:\n")
	for _, m := range e.Members {
		fmt.Fprintf(&b, "  etcd --name %s --data-dir %s ...\n", m.Label(), m.Dir)
	}
	fmt.Fprintf(&b, "Keelson does not start on the exported data again, because it lacks everything that is written to etcd from now on.\n"+
		"If you keep using Keelson instead of etcd, run:\n  rm %s\n", strings.Join(e.Marks, " "))
	b.WriteString("If you exported copies, the original directories are not protected: copy the same file into each of them.\n")
	return p.Text(b.String())
}

func printExportedJSON(p *cmdline.Printer, e *exportResult) error {
	type directory struct {
		ID   string `json:"id"`
		Name string `json:"name,omitempty"`
		Dir  string `json:"data_dir"`
	}
	out := struct {
		Cluster  string      `json:"cluster_id"`
		Revision int64       `json:"revision"`
		Index    uint64      `json:"raft_index"`
		Release  string      `json:"etcd"`
		Source   string      `json:"source"`
		Members  []directory `json:"members"`
		Dropped  []string    `json:"dropped_quotas,omitempty"`
		Replicas []string    `json:"dropped_replicas,omitempty"`
	}{cmdline.Hex(e.Source.Cluster), int64(e.Revision), e.Applied.Index, e.release, e.Source.Source, nil, nil, nil}
	for _, m := range e.DroppedReplicas {
		out.Replicas = append(out.Replicas, m.Label())
	}
	for _, q := range e.DroppedQuotas {
		out.Dropped = append(out.Dropped, q.String())
	}
	for _, m := range e.Members {
		out.Members = append(out.Members, directory{cmdline.Hex(uint64(m.ID)), m.Name, m.Dir})
	}
	return p.JSON(out)
}
