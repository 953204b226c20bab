package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/historycmd"
)

const (
	// catchUpTimeout is how long a restore of keys waits for the latest changes to be in the backup.
	catchUpTimeout = 30 * time.Second
	catchUpPause   = 250 * time.Millisecond
)

// parseChange parses --before: "delete of KEY" or "put of KEY", with a * at the end for all keys with this prefix.
func parseChange(text string) (f backup.ChangeFilter, err error) {
	kind, key, ok := strings.Cut(text, " of ")
	f.Delete = kind == "delete"
	f.Key, f.Prefix = strings.CutSuffix(key, "*")
	if !ok || kind != "delete" && kind != "put" || key == "" {
		return f, cmdline.UsageErrorf("--before %q is not a change: "+
			"write 'delete of KEY' or 'put of KEY', with a * at the end for all keys that begin with it", text)
	}
	return f, nil
}

// resolve finds the change that --before names, and makes the revision before it the target.
func (b *backupTarget) resolve(c *cobra.Command, out *cmdline.Printer) error {
	if b.before == "" {
		return nil
	}
	filter, err := parseChange(b.before)
	if err != nil {
		return err
	}
	err = b.inScratch(c, out, func(catalog *backup.Catalog, o backup.PastOptions) (err error) {
		b.change, err = catalog.LastChange(c.Context(), b.store, b.target, filter, o)
		return err
	})
	if errors.Is(err, backup.ErrNoChange) {
		return fmt.Errorf("found no %s: %w%s", b.before, err, hintPrefix(filter))
	}
	if err != nil {
		return err
	}
	b.target = backup.Target{Revision: b.change.Revision - 1}
	if !out.IsJSON() {
		fmt.Fprint(c.ErrOrStderr(), b.describeChange())
	}
	return nil
}

// describeChange says what --before has found.
func (b *backupTarget) describeChange() string {
	f := b.change
	text := fmt.Sprintf("The last %s was at revision %d%s by %s: %s",
		b.before, f.Revision, cmdline.WrittenAt(f.Time), f.Author, cmdline.Printable([]byte(f.Key)))
	if f.Keys > 1 {
		text += fmt.Sprintf(" and %d more keys", f.Keys-1)
	}
	text += ".\n"
	others := "another one within a minute. To go back to before both"
	if f.Series > 2 {
		others = fmt.Sprintf("%d others, each within a minute after the one before. To go back to before all", f.Series-1)
	}
	if f.Series > 1 {
		text += fmt.Sprintf("It follows %s of them, use --revision %d instead of --before.\n", others, f.First-1)
	}
	return text + "If this was an earlier restore of keys, which deletes and writes keys too, name the moment with --revision or --at instead.\n"
}

// changeEntry returns nil without --before.
func (b *backupTarget) changeEntry() *historycmd.ChangeEntry {
	if b == nil || b.change.Keys == 0 {
		return nil
	}
	return &historycmd.ChangeEntry{
		Revision: int64(b.change.Revision),
		Time:     cmdline.FormatTime(b.change.Time),
		Author:   b.change.Author.Name,
		Address:  b.change.Author.Address,
		Keys:     b.change.Keys,
		First:    int64(b.change.First),
	}
}

// hintPrefix says how to look for several keys if a filter is for one.
func hintPrefix(f backup.ChangeFilter) string {
	if f.Prefix {
		return ""
	}
	return fmt.Sprintf("; %s* stands for all keys that begin with it", f.Key)
}

// waitFor waits until the backup has the entry of the log with an index. Otherwise the latest mistake could not be found, and keys
// that were written just before the target would count as new.
func (b *backupTarget) waitFor(c *cobra.Command, index uint64) error {
	named := b.cluster != ""
	for began := time.Now(); ; {
		catalog, err := b.catalog(c.Context())
		if err != nil || catalog.Reaches(index) {
			return err
		}
		if b.target.Time.Before(catalog.Until()) && !b.target.Time.IsZero() {
			return nil
		}
		if time.Since(began) > catchUpTimeout && !named && !b.fixed() {
			return fmt.Errorf("nothing was changed: "+
				"the backup lacks the latest changes of this cluster, so the last %s may not be in it; "+
				"\"keelson doctor\" says why; to search the backup as it is, add --cluster %s", b.before, catalog)
		}
		if time.Since(began) > catchUpTimeout {
			fmt.Fprintln(c.ErrOrStderr(), "The backup lacks the latest changes of this cluster, which are ignored now. The log of the servers says why.")
			return nil
		}
		if !ctxtime.Sleep(c.Context(), catchUpPause) {
			return errors.New("interrupted: nothing was changed")
		}
	}
}

// openPast restores the target into a temporary directory, to read it.
func (b *backupTarget) openPast(c *cobra.Command, out *cmdline.Printer) (past *backup.Past, err error) {
	if err := b.resolve(c, out); err != nil {
		return nil, err
	}
	err = b.inScratch(c, out, func(catalog *backup.Catalog, o backup.PastOptions) (err error) {
		past, err = catalog.OpenPast(c.Context(), b.store, b.target, o)
		return err
	})
	if err == nil {
		b.reached = past.Reached
	}
	return past, err
}

// inScratch calls read with a temporary directory, which read removes, and shows its progress.
func (b *backupTarget) inScratch(
	c *cobra.Command, out *cmdline.Printer, read func(*backup.Catalog, backup.PastOptions) error,
) error {
	catalog, err := b.catalog(c.Context())
	if err != nil {
		return err
	}
	disk, err := cmdline.EncryptedDisk(c, vfs.Default)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(b.workDir, "keelson-restore-*")
	if err != nil {
		return fmt.Errorf("create a temporary directory for the restored state: %w; --work-dir names another place", err)
	}
	progress, end := cmdline.StartProgress(c, out)
	err = read(catalog, backup.PastOptions{
		FS:       disk,
		Dir:      dir,
		Progress: progress,
		Logger:   slog.New(slog.DiscardHandler),
	})
	end()
	if err != nil {
		_ = os.RemoveAll(dir) // read may not have used it; the first error is the reason
	}
	if full, ok := errors.AsType[*backup.NoSpaceError](err); ok {
		return fmt.Errorf("nothing was changed: the disk of the temporary directory %s is full; the restored state "+
			"needs about %s: name a directory on another disk with --work-dir", dir, cmdline.HumanBytes(full.Needed))
	}
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted: nothing was changed")
	}
	return err
}

// explore prints what can be restored, and which moment the restore would reach.
func (b *backupTarget) explore(c *cobra.Command, out *cmdline.Printer) error {
	catalog, err := b.catalog(c.Context())
	if err != nil {
		return err
	}
	if !out.IsJSON() { // machines get everything in one object
		if err := printBackups(out, []*backup.Catalog{catalog}); err != nil {
			return err
		}
	}
	past, err := b.openPast(c, out)
	if err != nil {
		return err
	}
	return errors.Join(past.Close(), printReached(out, b, catalog))
}

func printReached(p *cmdline.Printer, t *backupTarget, c *backup.Catalog) error {
	text := fmt.Sprintf("This restore reaches revision %d%s and reads %s. Nothing was changed.",
		t.reached.Revision, cmdline.WrittenAt(t.reached.Time), cmdline.HumanBytes(t.reached.Bytes))
	return p.Result(text, struct {
		Revision int64                   `json:"revision"`
		Until    string                  `json:"last_write,omitempty"`
		Bytes    int64                   `json:"bytes"`
		Before   *historycmd.ChangeEntry `json:"before,omitempty"`
		Periods  []jsonPeriod            `json:"periods"` // all that can be restored
	}{int64(t.reached.Revision), cmdline.FormatTime(t.reached.Time), t.reached.Bytes, t.changeEntry(), jsonPeriods(c)})
}

// follows reports whether the selected backup may be the one that the running cluster with this ID writes. The backup
// of an earlier timeline has a different cluster ID.
func (b *backupTarget) follows(cluster uint64) bool {
	id, _, _ := strings.Cut(b.cluster, "-")
	return id == "" || id == cmdline.Hex(cluster)
}
