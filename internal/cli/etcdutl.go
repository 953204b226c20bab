package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/dustin/go-humanize"
	"github.com/olekukonko/tablewriter"
	"github.com/olekukonko/tablewriter/tw"
	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/version"

	"github.com/keelson-db/keelson/internal/cli/backupcmd"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

// exitFormat is etcdutl's exit code for an unsupported output format.
const exitFormat = 4

// Etcdutl runs a command of etcdutl and returns its exit code. args does not include the program's name.
func Etcdutl(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	c := etcdutlCommand()
	c.SilenceErrors, c.SilenceUsage = true, true
	return cmdline.Execute(c, args, stdin, stdout, stderr)
}

func etcdutlCommand() *cobra.Command {
	var format string
	c := &cobra.Command{
		Use:   "etcdutl",
		Short: "Check and restore snapshot files with the commands of etcdutl",
		Args:  cmdline.RejectUnknownCommand,
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.PersistentFlags().StringVarP(&format, "write-out", "w", "simple", "output format: "+strings.Join(databaseFormats(), ", "))
	cmdline.CompleteFlag(c, "write-out", databaseFormats()...)
	c.PersistentFlags().Duration("timeout", 0, "ignored; accepted for scripts that are written for etcdutl")
	snapshot := &cobra.Command{
		Use:   "snapshot",
		Short: "Check and restore snapshot files",
		Args:  cmdline.RejectUnknownCommand,
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	snapshot.AddCommand(snapshotStatusCommand(&format), snapshotRestoreCommand())
	snapshot.AddCommand(hashKVCommand(&format)) // etcdutl 3.7 has hashkv only without "snapshot"
	c.AddCommand(snapshot, hashKVCommand(&format), defragCommand(), migrateCommand(), &cobra.Command{
		Use:   "version",
		Short: "Print the version of etcdutl that these commands correspond to",
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(c.OutOrStdout(), "etcdutl version: %s\nAPI version: %s\n", version.Version, version.APIVersion)
			return err
		},
	})
	return c
}

func snapshotStatusCommand(format *string) *cobra.Command {
	return &cobra.Command{
		Use:   "status FILE",
		Short: "Check a snapshot and print its hash, revision, number of keys, size and version",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cmdline.UsageErrorf("snapshot status requires exactly one argument")
			}
			return printDatabaseReport(c.OutOrStdout(), args[0], *format, func(d *etcddir.Database) (*databaseReport, error) {
				s, err := d.Status()
				return &databaseReport{
					json:   s,
					header: []string{"hash", "revision", "total keys", "total size", "version"},
					row:    []string{fmt.Sprintf("%x", s.Hash), fmt.Sprint(s.Revision), fmt.Sprint(s.TotalKey), humanize.Bytes(uint64(s.TotalSize)), s.Version},
					fields: fmt.Sprintf("\"Hash\" : %d\n\"Revision\" : %d\n\"Keys\" : %d\n\"Size\" : %d\n\"Version\" : %s\n", s.Hash, s.Revision, s.TotalKey, s.TotalSize, s.Version),
				}, err
			})
		},
	}
}

func hashKVCommand(format *string) *cobra.Command {
	var rev int64
	c := &cobra.Command{
		Use:   "hashkv FILE",
		Short: "Print the hash of the keys in a snapshot, computed as by \"etcdctl endpoint hashkv\"",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return printDatabaseReport(c.OutOrStdout(), args[0], *format, func(d *etcddir.Database) (*databaseReport, error) {
				h, err := d.HashKV(rev)
				return &databaseReport{
					json:   h,
					header: []string{"hash", "hash revision", "compact revision"},
					row:    []string{fmt.Sprint(h.Hash), fmt.Sprint(h.Revision), fmt.Sprint(h.Compact)},
					fields: fmt.Sprintf("\"Hash\" : %d\n\"Hash revision\" : %d\n\"Compact revision\" : %d\n", h.Hash, h.Revision, h.Compact),
				}, err
			})
		},
	}
	cmdline.RevisionVar(c.Flags(), &rev, "rev", "hash the keys up to this revision (default the newest)")
	return c
}

// snapshotRestoreCommand returns "keelson restore" with etcd's default for the data directory.
func snapshotRestoreCommand() *cobra.Command {
	c := backupcmd.RestoreCommand(etcdName)
	c.Example = ""
	c.Flags().Uint64("initial-memory-map-size", 0, "ignored; accepted for scripts that are written for etcdutl")
	return c
}

// defragCommand returns a command for scripts that defragment a stopped member. It changes nothing.
func defragCommand() *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use:   "defrag --data-dir DIR",
		Short: "Explain why a data directory needs no defragmentation; nothing is changed",
		Args:  cmdline.ArgumentCount(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			if dir == "" {
				return cmdline.UsageErrorf("--data-dir is missing")
			}
			answer := "Nothing to do: Keelson frees the space in %s itself after each compaction.\n"
			content, err := datadir.Dir{FS: vfs.Default, Path: dir}.Content()
			switch {
			case err != nil:
				return fmt.Errorf("read %s: %w", dir, err)
			case content == datadir.Empty:
				return fmt.Errorf("%s contains neither the data of Keelson nor that of an etcd: "+
					"name a member's data directory with --data-dir", dir)
			case content == datadir.Etcd:
				answer = "Nothing was done: %s contains the data of an etcd, which Keelson imports when a server is started on it.\n"
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), answer, dir)
			return err
		},
	}
	c.Flags().StringVar(&dir, "data-dir", "", "data directory of a stopped member")
	return c
}

// migrateCommand returns a command that accepts the flags of "etcdutl migrate" and says what to use instead.
func migrateCommand() *cobra.Command {
	return &cobra.Command{
		Use:                "migrate",
		Short:              "Not supported; prints the alternatives",
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return errors.New("nothing was migrated: " +
				"Keelson starts on the data of etcd 3.5 to 3.8 without a migration. To go back to " +
				"an older etcd, write its data directory with \"keelson export --data-dir DIR --to NEW-DIR --version 3.6\"")
		},
	}
}

// databaseReport is the result of an etcdutl command, in the form that each output format needs.
type databaseReport struct {
	json        any
	header, row []string // of a table; the simple format prints the row only
	fields      string   // lines of the format "fields"
}

// databaseFormats returns the output formats of etcdutl.
func databaseFormats() []string { return []string{"simple", "fields", "json", "table"} }

// printDatabaseReport opens a database file and prints the result of read in the given format.
func printDatabaseReport(w io.Writer, file, format string, read func(*etcddir.Database) (*databaseReport, error)) (err error) {
	if !slices.Contains(databaseFormats(), format) {
		return cmdline.WithExitCode(fmt.Errorf("unsupported output format: it is one of %s",
			strings.Join(databaseFormats(), ", ")), exitFormat)
	}
	d, err := etcddir.OpenDatabase(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	f, err := read(d)
	if err != nil {
		return err
	}
	switch format {
	case "json":
		return json.NewEncoder(w).Encode(f.json)
	case "table":
		t := tablewriter.NewTable(w, tablewriter.WithRowAlignment(tw.AlignRight))
		t.Header(f.header)
		if err := t.Append(f.row); err != nil {
			return err
		}
		return t.Render()
	case "fields":
		_, err = io.WriteString(w, f.fields)
	default:
		_, err = fmt.Fprintln(w, strings.Join(f.row, ", "))
	}
	return err
}
