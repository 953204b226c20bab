package cmdline

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/raft/quorumloss"
)

// Directories are the --data-dir and --wal-dir flags of a command that works on stopped members.
type Directories struct{ Data, wal []string }

// Flags adds the flags, and --encryption-key.
func (d *Directories) Flags(c *cobra.Command) {
	c.Flags().StringArrayVar(&d.Data, "data-dir", nil,
		"data directory of a stopped member; repeat the flag to name several members")
	EncryptionKeyFlag(c.Flags())
	c.Flags().StringArrayVar(&d.wal, "wal-dir", nil, "directory of that member's raft log, "+
		"if it is not in the data directory; repeat the flag in the order of --data-dir")
}

// EncryptedDisk returns a file system that decrypts data directories with the keys of --encryption-key. If the flag is
// given, the files that a command writes are encrypted too.
func EncryptedDisk(c *cobra.Command, disk vfs.FS) (vfs.FS, error) {
	keys, err := EncryptionKeys(c)
	return envelope.NewFS(disk, keys, keys != nil), err
}

// Check returns an error if the flags cannot be paired.
func (d *Directories) Check() error {
	if len(d.wal) > len(d.Data) {
		return UsageErrorf("more --wal-dir than --data-dir flags: " +
			"the first --wal-dir belongs to the first --data-dir, and so on")
	}
	return nil
}

// DataDirs pairs each data directory with its WAL directory, in the order of the flags.
func (d *Directories) DataDirs(disk vfs.FS) (all []quorumloss.DataDir) {
	for i, dir := range d.Data {
		p := quorumloss.DataDir{FS: disk, Path: dir}
		if i < len(d.wal) {
			p.WALDir = d.wal[i]
		}
		all = append(all, p)
	}
	return all
}
