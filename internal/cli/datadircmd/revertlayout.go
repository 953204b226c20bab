package datadircmd

import (
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

func revertLayoutCommand() *cobra.Command {
	var d datadir.Dir
	c := &cobra.Command{
		Use:   "revert-layout --data-dir DIR",
		Short: "Prepare the data directory of a stopped member for the rollback of an upgrade",
		Long: fmt.Sprintf("Builds up to feature level %d keep their files directly in the data directory, "+
			"and do not start after this\n"+
			"release has moved them into DIR/member. This command moves them back. It copies nothing, and can be\n"+
			"repeated after an interruption. The next start of this release moves them into DIR/member again.\n\n"+
			"An upgrade can be rolled back as long as one member of the cluster has never run this release.",
			datadir.FlatLevel),
		Example: "  keelson revert-layout --data-dir /var/lib/keelson/default.keelson",
		Args:    cmdline.ArgumentCount(0, 0),
	}
	c.Flags().StringVar(&d.Path, "data-dir", "", "data directory of a stopped member")
	c.Flags().StringVar(&d.WALDir, "wal-dir", "", "directory of the raft log, if the server has its own --wal-dir")
	cmdline.EncryptionKeyFlag(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		if d.Path == "" {
			return cmdline.UsageErrorf("--data-dir is missing")
		}
		d.FS, err = cmdline.EncryptedDisk(c, vfs.Default)
		if err != nil {
			return err
		}
		err = checkFlatLevel(d)
		if err == nil {
			err = d.Revert()
		}
		if err != nil {
			return fmt.Errorf("revert the layout of %s: %w", d.Path, err)
		}
		flag := ""
		if d.WALDir != "" && d.LogInMember() {
			flag = ", without --wal-dir"
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s has the layout of earlier builds: start one on it%s.\n", d.Path, flag)
		return err
	}
	return c
}

// checkFlatLevel returns an error if the member's cluster uses features that no build with the flat layout has.
func checkFlatLevel(d datadir.Dir) error {
	if content, err := d.Content(); err != nil || content != datadir.Member {
		return err
	}
	view, err := state.ReadDir(storage.Options{FS: d.FS, Dir: d.StateDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	if view.Level > datadir.FlatLevel {
		return fmt.Errorf("its cluster has reached feature level %d, "+
			"which builds with the earlier layout do not support, and nothing was changed: "+
			"to go back, save a snapshot with \"etcdctl snapshot save\" and restore it with the earlier build",
			view.Level)
	}
	return nil
}
