package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/backupcmd"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/migrate/kine"
	"github.com/keelson-db/keelson/internal/storage"
)

// kineImport creates the data directory of a new member from the SQL database of a stopped kine.
type kineImport struct {
	*backupcmd.Restorer
	url    string
	stderr io.Writer // progress messages for the operator

	source *kine.Source
	read   kine.Content
}

func (i *kineImport) run(c *cobra.Command, out *cmdline.Printer) (err error) {
	o := i.Options()
	if err := o.CheckEmpty(); err != nil {
		return err
	}
	if i.source, err = kine.Open(c.Context(), i.url); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.source.Close()) }()
	f, err := createBeside(i.Member.DataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(f.Name())) }()
	i.read, err = i.source.Write(c.Context(), f)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	fmt.Fprintf(i.stderr, "Read %d keys at revision %d from %s.\n", i.read.Keys, i.read.Revision, i.source)
	i.File, i.SkipHashCheck, i.BeforeFinish = f.Name(), true, i.compare
	return i.Restorer.Run(c, out)
}

// compare checks that the copy is complete and that nothing was written to the database meanwhile.
func (i *kineImport) compare(ctx context.Context) error {
	i.EndProgress()
	o := i.Options()
	state := storage.Options{FS: o.FS, Dir: o.Dir().StateDir(), Logger: slog.New(slog.DiscardHandler)}
	if err := kine.CompareState(state, i.read); err != nil {
		return err
	}
	if err := i.source.CheckUnchanged(ctx, i.read); err != nil {
		return err
	}
	fmt.Fprintf(i.stderr, "The copy has the same %d keys.\n", i.read.Keys)
	for _, ttl := range i.read.Leases {
		fmt.Fprintf(i.stderr, "Keys with a TTL of %d s get the lease %x, which begins again when the server starts.\n", ttl, ttl)
	}
	return nil
}

// kineURL returns the URL if the values of --from are one of a SQL database, and "" otherwise. The flag splits its value at commas, which
// separate the hosts of a URL.
func kineURL(from []string) string {
	if len(from) == 0 || !kine.IsURL(from[0]) {
		return ""
	}
	return strings.Join(from, ",")
}
