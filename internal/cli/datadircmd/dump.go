package datadircmd

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/dump"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

// defaultDataDir is the data directory of a server without --name and --data-dir.
const defaultDataDir = "default.keelson"

func dumpCommand() *cobra.Command {
	var dataDir, walDir string
	d := dump.Printer{FS: vfs.Default}
	c := &cobra.Command{
		Use:   "dump [log|state]",
		Short: "Print the content of a data directory: the raft log, the state, or both",
		Example: "  keelson dump --data-dir /var/lib/keelson\n" +
			"  keelson dump --data-dir /var/lib/keelson log",
		ValidArgs: []string{"log", "state"},
		Args:      cmdline.ArgumentCount(0, 1),
	}
	c.Flags().StringVar(&dataDir, "data-dir", defaultDataDir, "the member's data directory")
	c.Flags().StringVar(&walDir, "wal-dir", "", "directory of the raft log, if the server has its own --wal-dir")
	c.Flags().BoolVar(&d.Full, "full", false, "print keys and values in full; by default long ones are cut off")
	cmdline.EncryptionKeyFlag(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		d.FS, err = cmdline.EncryptedDisk(c, d.FS)
		if err != nil {
			return err
		}
		d.W = c.OutOrStdout()
		what := ""
		if len(args) == 1 {
			what = args[0]
		}
		return runDump(&d, what, dataDir, walDir)
	}
	return c
}

func runDump(d *dump.Printer, what, dataDir, walDir string) error {
	dir, content, err := datadir.Dir{FS: d.FS, Path: dataDir, WALDir: walDir}.Locate()
	if err != nil {
		return fmt.Errorf("read %s: %w", dataDir, err)
	}
	if content == datadir.Etcd {
		return fmt.Errorf("%s holds the data of an etcd: \"keelson import --check %[1]s\" describes it", dataDir)
	}
	state, walDir := dir.StateDir(), dir.LogDir()
	switch what {
	case "log":
		err = d.Log(walDir)
	case "state":
		err = d.State(state)
	case "":
		// The state of a running server is locked, but its log can be read. Print what can be printed.
		err = errors.Join(d.Log(walDir), d.State(state))
	default:
		return cmdline.UsageErrorf("unknown argument %q: use log or state, or no argument for both", what)
	}
	if errors.Is(err, dump.ErrNoData) {
		return cmdline.UsageErrorf("%w (the default is %s)", err, defaultDataDir)
	}
	return err
}
