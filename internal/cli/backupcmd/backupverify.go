package backupcmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

func backupVerifyCommand() *cobra.Command {
	b := new(backupTarget)
	c := &cobra.Command{
		Use:   "verify URL",
		Short: "Verify that a backup is intact and can be restored",
		Long: "Read all objects of a continuous backup, or with --at or --revision those that lead there, verify their checksums,\n" +
			"restore the state into a temporary directory, and compare it with the hashes that the members had reported. The\n" +
			"exit code is 1 if objects are damaged or the newest state cannot be restored. An older period that cannot be\n" +
			"restored is a warning: nothing can bring it back, and the backup is complete after it. " +
			"Damaged objects are\n" +
			"marked in the store, so that \"keelson backup list\" shows the gap and the cluster stores a replacement.",
		Example: "  keelson backup verify file:///var/backups/keelson\n" +
			"  keelson backup verify file:///var/backups/keelson --at '2026-12-17 03:12:05' -o json",
		Args: cmdline.ArgumentCount(1, 1),
	}
	f := c.Flags()
	f.StringVar(&b.at, "at", "", "verify the state at this time, such as '2026-12-17 03:12:05' (default everything)")
	cmdline.RevisionVar(f, &b.revision, "revision", "verify the state at this revision")
	f.StringVar(&b.cluster, "cluster", "", "the cluster, as \"keelson backup list\" names it, if there are several")
	f.StringVar(&b.workDir, "work-dir", "", "directory for temporary files, which need as much space as the whole state (default that of the system)")
	return cmdline.PrintingCommand(c, func(out *cmdline.Printer, args []string) error {
		b.url = args[0]
		if err := b.parse(c); err != nil {
			return err
		}
		return b.verify(c, out)
	})
}

// verifiedBackup is the result of a verification, in JSON.
type verifiedBackup struct {
	Cluster    string  `json:"cluster_id"`
	Objects    int     `json:"objects,omitempty"` // that were read besides those for the restore
	Revision   int64   `json:"revision"`
	LastWrite  string  `json:"last_write"`
	AgeSeconds float64 `json:"age_seconds"`
	Keys       int64   `json:"keys"`
	Hash       uint32  `json:"hash"` // as etcdctl endpoint hashkv prints it
	Compact    int64   `json:"compact_revision"`
	Members    int     `json:"equal_members"`
	Gaps       []gap   `json:"gaps,omitempty"` // that the backup will never fill
}

// gap is a period that cannot be restored.
type gap struct {
	From string `json:"from,omitempty"`
	To   string `json:"to"`
}

func (b *backupTarget) verify(c *cobra.Command, out *cmdline.Printer) error {
	var v verifiedBackup
	var r backup.Checked
	var warnings string
	err := b.inScratch(c, out, func(catalog *backup.Catalog, o backup.PastOptions) (err error) {
		v.Cluster = catalog.String()
		if b.target == (backup.Target{}) {
			v.Objects, err = catalog.ReadAll(c.Context(), b.store, o.Progress)
			if backup.IsBroken(err) {
				return fmt.Errorf("%w\nOther moments may be intact: try --at with a time before or after it", err)
			}
			if err != nil {
				return err
			}
			// Objects that were marked as damaged may have turned out to be intact.
			catalog, err = b.catalog(c.Context())
			if err != nil {
				return err
			}
			for _, g := range catalog.Gaps() {
				v.Gaps = append(v.Gaps, gap{cmdline.FormatTime(g.From), cmdline.FormatTime(g.To)})
				warnings += "\nWarning: " + g.Error() + "."
			}
		}
		r, err = catalog.Check(c.Context(), b.store, b.target, o)
		return errors.Join(err, catalog.MarkDamage(c.Context(), b.store, err))
	})
	if backup.IsBroken(err) && !errors.Is(err, backup.ErrNoBackup) {
		return fmt.Errorf("the backup is damaged: %w", err)
	}
	if err != nil {
		return err
	}
	age := time.Since(r.Time)
	v.Revision, v.Keys = int64(r.Revision), r.Keys
	v.LastWrite, v.AgeSeconds = cmdline.FormatTime(r.Time), age.Seconds()
	v.Hash, v.Compact, v.Members = r.Hash.Hash, int64(r.Hash.Compact), r.Members
	text := fmt.Sprintf("The backup of cluster %s restores revision %d%s %v ago, with %d keys and the hash %d.",
		v.Cluster, v.Revision, cmdline.WrittenAt(r.Time), age.Truncate(time.Second), v.Keys, v.Hash)
	if v.Objects > 0 {
		text += fmt.Sprintf("\nAll %d objects are intact.", v.Objects)
	}
	if v.Members > 0 {
		text += fmt.Sprintf("\nThe data is the same as that of %d members at their last comparison.", v.Members)
	}
	return out.Result(text+warnings, v)
}
