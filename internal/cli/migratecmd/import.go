package migratecmd

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/migrate/etcdimport"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

// etcd's defaults for the limits that an import checks.
const (
	defaultLeaseTTL    = 2 // seconds
	defaultMaxLearners = 1
)

func importCommand() *cobra.Command {
	var check bool
	var walDir, output string
	online := new(onlineImport)
	c := &cobra.Command{
		Use:   "import {--check DIR | --from URL}",
		Short: "Copy a running etcd or the database of kine, or check the data directory of an etcd",
		Long: "To move a stopped etcd to Keelson, no import command is needed: start keelson with the flags of\n" +
			"the etcd, and it imports the data directory.\n\n" +
			"With --check, read such a data directory completely and report what a server would import.\n" +
			"Nothing is changed. The check fails if data would be left out, such as keys of the v2 API.\n\n" +
			"With --from, copy a running etcd over its API, for example if its data directory is not\n" +
			"accessible. The command creates a new data directory from a snapshot and applies all further\n" +
			"writes until you stop the writers and press Enter. A server that is started on the directory\n" +
			"begins a new cluster of one member with the same keys, revisions, leases and users. Other\n" +
			"members can join it.\n\n" +
			"--from also accepts the SQL database of a stopped kine, which k3s uses instead of an etcd: sqlite:FILE\n" +
			"or postgres://USER@HOST/DATABASE.",
		Example: "  keelson import --check /var/lib/etcd\n" +
			"  keelson import --from sqlite:/var/lib/rancher/k3s/server/db/state.db --data-dir /var/lib/keelson\n" +
			"  keelson import --from https://10.0.0.1:2379 --user root:PASSWORD --cacert ca.pem --data-dir /var/lib/keelson",
		Args: cmdline.ArgumentCount(0, 1),
	}
	c.Flags().BoolVar(&check, "check", false, "check the data directory of a stopped etcd and change nothing")
	c.Flags().StringVar(&walDir, "wal-dir", "", "directory of the write-ahead log, if it is not in the data directory: of the stopped etcd, or with --from of the new member")
	online.flags(c)
	cmdline.FormatFlag(c, &output)
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(online.conn.Endpoints) > 0 {
			if check || len(args) > 0 {
				return cmdline.UsageErrorf("--from copies a running etcd, " +
					"and --check DIR checks the directory of a stopped one: use only one of them")
			}
			return online.run(c, output)
		}
		if len(args) == 0 {
			return cmdline.UsageErrorf("give the directory of a stopped etcd with --check, " +
				"or the URL of a running one with --from")
		}
		if !check {
			return cmdline.UsageErrorf("a server imports the directory when it is started on it: "+
				"run keelson --data-dir %s, or add --check to see first what it would import; "+
				"for a file of keys, use \"keelson keys import\"", args[0])
		}
		out, err := cmdline.PrinterFor(c, output)
		if err != nil {
			return err
		}
		content, err := datadir.Dir{FS: vfs.Default, Path: args[0], WALDir: walDir}.Content()
		if err != nil {
			return fmt.Errorf("%s cannot be imported: %w", args[0], err)
		}
		if content == datadir.Member || content == datadir.Flat {
			return cmdline.UsageErrorf("%s holds the data of Keelson, which needs no import: "+
				"run keelson --data-dir %[1]s", args[0])
		}
		s, err := etcdimport.Check(c.Context(), etcdimport.Options{
			FS: vfs.Default, DataDir: args[0], WALDir: walDir,
			Rules: etcdimport.Rules{MinLeaseTTL: defaultLeaseTTL, MaxLearners: defaultMaxLearners},
		})
		if err != nil {
			return fmt.Errorf("%s cannot be imported: %w", args[0], err)
		}
		return reportImportCheck(c.OutOrStdout(), out, s, online.partial)
	}
	return c
}
