package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/migrate/etcdimport"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

// backupTarget is the moment in a continuous backup that the flags select, with what has been found out about it.
type backupTarget struct {
	url, cluster, at, before string
	revision                 int64
	workDir                  string // parent of temporary directories; "" means the system's default

	store   blob.Store
	target  backup.Target
	change  backup.Change // the change that --before names, once it has been found
	reached backup.Reached

	stderr io.Writer
	warned bool // warnOfEnd has printed its warning
}

func (b *backupTarget) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&b.url, "from", "",
		"restore from the continuous backup at this URL, as --backup of the server names it")
	f.StringVar(&b.at, "at", "", "with --from: restore the state at this time, "+
		"such as '2026-12-17 03:12:05' or 2026-12-17T02:12:05Z (default the newest)")
	cmdline.RevisionVar(f, &b.revision, "revision", "with --from: restore the state at this revision")
	cmdline.EncryptionKeyFlag(f)
	f.StringVar(&b.before, "before", "", "with --from: restore the state before the last change of a key, "+
		"such as 'delete of /app/*' or 'put of /app/config'; with --at or --revision the last one up to then")
	f.StringVar(&b.workDir, "work-dir", "", "with --from: directory for temporary files, "+
		"which need as much space as the whole state (default that of the system)")
	f.StringVar(&b.cluster, "cluster", "",
		"with --from: the cluster, as \"keelson backup list\" names it, if there are several")
}

// given reports whether one of the flags is given.
func (b *backupTarget) given(c *cobra.Command) bool {
	return slices.ContainsFunc([]string{"from", "at", "before", "revision", "cluster"}, c.Flags().Changed)
}

// fixed reports whether --before would find the same change if the command were repeated; without --before it is true.
// A restore of keys changes those keys itself, so the search needs an end that does not move: --revision, or an
// absolute time in --at.
func (b *backupTarget) fixed() bool {
	return b.revision != 0 || b.before == "" || b.at != "" && !units.IsRelative(b.at)
}

// again returns the advice on how to repeat a restore of keys so that it reaches the same moment.
func (b *backupTarget) again() string {
	if b.before == "" && b.at != "" && units.IsRelative(b.at) {
		return fmt.Sprintf("run the command again with --at %s", cmdline.FormatTime(b.target.Time))
	}
	if b.fixed() {
		return "run the command again"
	}
	return fmt.Sprintf("run the command again with --revision %d instead of --before", b.target.Revision)
}

// parse checks the flags.
func (b *backupTarget) parse(c *cobra.Command) error {
	switch {
	case b.url == "":
		return cmdline.UsageErrorf("--at, --before, --revision and --cluster need --from, " +
			"the URL of a continuous backup")
	case b.at != "" && b.revision != 0:
		return cmdline.UsageErrorf("--at and --revision both name a moment: use one of them")
	case b.revision <= 0 && c.Flags().Changed("revision"):
		return cmdline.UsageErrorf("--revision %d is not a revision: they begin at 1", b.revision)
	}
	if b.before != "" {
		if _, err := parseChange(b.before); err != nil {
			return err
		}
	}
	b.target.Revision, b.stderr = mvcc.Rev(b.revision), c.ErrOrStderr()
	if b.at != "" {
		var err error
		b.target.Time, err = units.TimeThrough(b.at, time.Now())
		if err != nil {
			return cmdline.UsageErrorf("--at %w", err)
		}
		cmdline.EchoTime(c, b.at, b.target.Time)
	}
	keys, err := cmdline.EncryptionKeys(c)
	if err != nil {
		return err
	}
	b.store, err = blob.Parse(b.url, keys)
	if err != nil {
		return cmdline.UsageErrorf("--from: %w", err)
	}
	return nil
}

// catalog returns the backup of the cluster. If the target is a time that has just passed, it waits for the cluster to
// confirm that nothing was written up to then.
func (b *backupTarget) catalog(ctx context.Context) (*backup.Catalog, error) {
	for {
		c, err := b.findCatalog(ctx)
		if err != nil {
			return nil, err
		}
		if !c.Pending(b.target.Time) {
			b.warnOfEnd(c.Until())
			return c, nil
		}
		if !ctxtime.Sleep(ctx, backupPollInterval) {
			return nil, context.Cause(ctx)
		}
	}
}

// warnOfEnd warns, once, if the backup ends at most backup.MaxLag before the target time. A larger gap gets no warning,
// because the restore then fails.
func (b *backupTarget) warnOfEnd(until time.Time) {
	if at := b.target.Time; !b.warned && at.After(until) && !at.After(until.Add(backup.MaxLag)) {
		fmt.Fprintf(b.stderr, "Warning: the backup ends at %s, %v before the time of --at. "+
			"If anything was written in between, it is not restored.\n",
			until.Local().Format("2006-01-02 15:04:05.000"), at.Sub(until).Round(time.Millisecond))
		b.warned = true
	}
}

// findCatalog returns the backup that --cluster names, or else the one that has the target.
func (b *backupTarget) findCatalog(ctx context.Context) (*backup.Catalog, error) {
	all, err := backup.ReadCatalogs(ctx, b.store)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, c := range all {
		id := c.String()
		if b.cluster == id {
			return c, nil
		}
		ids = append(ids, id)
	}
	switch {
	case b.cluster != "" && len(all) > 0:
		return nil, fmt.Errorf("%s has no backup of the cluster %s, only of %s",
			b.store, b.cluster, strings.Join(ids, ", "))
	case len(all) == 0:
		return nil, fmt.Errorf("%w in %s: a cluster writes one there if its members are started with --backup=%s",
			backup.ErrNoBackup, b.store, b.url)
	}
	c := backup.ChooseLife(all, b.target)
	if c == nil {
		return nil, fmt.Errorf("%s has %d backups, of several clusters or of one that was founded again "+
			"or went back: choose one with --cluster, of %s; \"keelson backup list %s\" shows their times",
			b.store, len(all), strings.Join(ids, ", "), b.url)
	}
	if len(all) > 1 {
		// Remember the choice, because --before later replaces the target time on which it was based.
		b.cluster = c.String()
	}
	return c, nil
}

// restore creates the data directory of a member of the new cluster f.
func (b *backupTarget) restore(
	ctx context.Context, o etcdimport.Options, f state.InitialState, bumpRevision int64,
) (done etcdimport.RestoreResult, err error) {
	began := time.Now()
	c, err := b.catalog(ctx)
	if err != nil {
		return done, err
	}
	var r backup.Reached
	err = o.CreateDataDir(func() error {
		r, err = c.Restore(ctx, b.store, b.target, backup.RestoreOptions{
			FS: o.FS, StateDir: o.Dir().StateDir(), LogDir: o.Dir().LogDir(), Founder: f, BumpRevision: bumpRevision,
			Progress: o.Progress, Logger: o.Log,
		})
		return err
	})
	b.reached = r
	return etcdimport.RestoreResult{
		Revision: int64(r.Revision) + bumpRevision,
		Bytes:    r.Bytes,
		Took:     time.Since(began),
	}, err
}

// backupCommand returns the commands for continuous backups.
func backupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "backup",
		Short: "Show, verify and prune continuous backups",
		Long: "A server that is started with --backup=URL backs its cluster up all the time. " +
			"\"keelson restore --from URL\"\n" +
			"restores it to any moment.",
		Args: cmdline.RejectUnknownCommand,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	cmdline.EncryptionKeyFlag(c.PersistentFlags())
	c.AddCommand(backupListCommand(), backupNowCommand(), backupVerifyCommand(), backupPruneCommand())
	return c
}

func backupListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list URL",
		Aliases: []string{"ls"},
		Short:   "Print the periods that can be restored",
		Long: "Print the periods that can be restored, and the gaps that missing objects leave, " +
			"or damaged ones that \"keelson backup\n" +
			"verify\" or the cluster has found. " +
			"With --encryption-key, print only what can be restored with these keys.",
		Example: "  keelson backup list file:///var/backups/keelson",
		Args:    cmdline.ArgumentCount(1, 1),
	}
	return cmdline.PrintingCommand(c, func(out *cmdline.Printer, args []string) error {
		keys, err := cmdline.EncryptionKeys(c)
		if err != nil {
			return err
		}
		store, err := blob.Parse(args[0], keys)
		if err != nil {
			return cmdline.UsageErrorf("%w", err)
		}
		all, err := backup.ReadCatalogs(c.Context(), store)
		if err == nil && len(all) == 0 {
			err = fmt.Errorf("%w in %s", backup.ErrNoBackup, store)
		}
		if err != nil {
			return err
		}
		if keys != nil {
			for i, catalog := range all {
				all[i], err = catalog.Readable(c.Context(), store)
				if err != nil {
					return err
				}
			}
		}
		return printBackups(out, all)
	})
}

func printBackups(p *cmdline.Printer, all []*backup.Catalog) error {
	if p.IsJSON() {
		return printBackupsJSON(p, all)
	}
	var b strings.Builder
	t := cmdline.Table(&b)
	fmt.Fprintln(t, "CLUSTER\tFROM\tTO\tRESTORABLE\tSIZE")
	for _, c := range all {
		spans := c.Spans()
		if len(spans) == 0 {
			fmt.Fprintf(t, "%s\t\t\tnothing\t\n", c)
		}
		for i := 0; i < len(spans); i++ {
			s, moments := spans[i], 1
			// A retention rule leaves a series of single moments. They are summarized in one line.
			for ; s.From.Equal(spans[i].To) && i+1 < len(spans) && spans[i+1].From.Equal(spans[i+1].To); i++ {
				s.To = spans[i+1].To
				s.Bytes += spans[i+1].Bytes
				moments++
			}
			what := "every moment"
			switch {
			case moments > 1:
				what = fmt.Sprintf("%d moments", moments)
			case s.From.Equal(s.To):
				what = "1 moment"
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", c, s.From.Local().Format(time.DateTime),
				s.To.Local().Format(time.DateTime), what, cmdline.HumanBytes(s.Bytes))
		}
	}
	err := t.Flush()
	for _, c := range all {
		for _, text := range backupWarnings(c) {
			fmt.Fprintf(&b, "Warning: cluster %s: %s.\n", c, text)
		}
	}
	return errors.Join(err, p.Text(b.String()))
}

// backupWarnings describes the parts of a backup that cannot be restored: damaged objects, missing keys and gaps.
func backupWarnings(c *backup.Catalog) (all []string) {
	for _, name := range c.Damaged() {
		all = append(all, name+" is damaged")
	}
	if c.MissingKey != nil {
		return append(all, "objects are left out: "+c.MissingKey.Error())
	}
	for _, g := range append(c.Gaps(), c.OpenGap()) {
		if g != nil {
			all = append(all, g.Error())
		}
	}
	return all
}

// jsonPeriod is a period that can be restored.
type jsonPeriod struct {
	Cluster string `json:"cluster_id"`
	From    string `json:"from"`
	To      string `json:"to"`
	Bytes   int64  `json:"bytes"`
	// Warnings apply to the whole backup, and are attached to its last period.
	Warnings []string `json:"warnings,omitempty"`
}

func jsonPeriods(c *backup.Catalog) (out []jsonPeriod) {
	for _, s := range c.Spans() {
		out = append(out, jsonPeriod{
			Cluster: c.String(),
			From:    cmdline.FormatTime(s.From),
			To:      cmdline.FormatTime(s.To),
			Bytes:   s.Bytes,
		})
	}
	if len(out) > 0 {
		out[len(out)-1].Warnings = backupWarnings(c)
	}
	return out
}

func printBackupsJSON(p *cmdline.Printer, all []*backup.Catalog) error {
	for _, c := range all {
		for _, one := range jsonPeriods(c) {
			if err := p.JSON(one); err != nil {
				return err
			}
		}
	}
	return nil
}
