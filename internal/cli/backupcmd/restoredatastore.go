package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/datastore/sqlreplica"
	"github.com/keelson-db/keelson/internal/storage"
)

// datastoreTarget is a SQL datastore that a restore fills. The data directory is then only a temporary one.
type datastoreTarget struct {
	url string // empty for a data directory
	log sqllog.Log
}

// DatastoreFlag adds --datastore.
func (r *Restorer) DatastoreFlag(c *cobra.Command) {
	c.Flags().StringVar(&r.datastore.url, "datastore", "",
		"URL of an empty SQL datastore to fill instead of a data directory, for servers with the same --datastore")
}

// open connects to the datastore and returns the configuration for a temporary data directory. The caller must call close.
func (d *datastoreTarget) open(c *cobra.Command) (*config.Config, error) {
	others := slices.DeleteFunc(serverFlags(), func(name string) bool { return name == "encryption-key" })
	const reason = "has no effect with --datastore: the servers rebuild their data directories"
	if err := cmdline.RefuseFlags(c, others, reason); err != nil {
		return nil, err
	}
	var err error
	if d.log, err = sqllog.Open(c.Context(), d.url, sqllog.Options{}); err != nil {
		return nil, fmt.Errorf("--datastore: %w", err)
	}
	if err := sqlreplica.CheckEmpty(c.Context(), d.log); err != nil {
		return nil, errors.Join(fmt.Errorf("restore into %s: %w", d.log, err), d.log.Close())
	}
	dir, err := os.MkdirTemp("", "keelson-restore-")
	if err != nil {
		return nil, errors.Join(err, d.log.Close())
	}
	args := []string{"--data-dir=" + filepath.Join(dir, "data")}
	if f := c.Flags().Lookup("encryption-key"); f.Changed {
		args = append(args, "--encryption-key="+f.Value.String())
	}
	member, err := config.Parse(args, nil, cmdline.ProductName)
	if err != nil {
		return nil, errors.Join(err, d.log.Close(), os.RemoveAll(dir))
	}
	return member, nil
}

// fill stores the restored state in the datastore.
func (d *datastoreTarget) fill(ctx context.Context, o storage.Options) (err error) {
	o.Logger = slog.New(slog.DiscardHandler)
	e, err := storage.Open(o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	if err := sqlreplica.Fill(ctx, d.log, e); err != nil {
		return fmt.Errorf("restore into %s: %w", d.log, err)
	}
	return nil
}

// close removes the temporary data directory and closes the connection.
func (d *datastoreTarget) close(member *config.Config) error {
	return errors.Join(os.RemoveAll(filepath.Dir(member.DataDir)), d.log.Close())
}
