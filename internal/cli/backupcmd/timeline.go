package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/datastore/sqlreplica"
	"github.com/keelson-db/keelson/internal/storage"
)

func newTimelineCommand() *cobra.Command {
	var url string
	c := &cobra.Command{
		Use:   "new-timeline --datastore URL",
		Short: "Make watchers start afresh after a SQL datastore has gone back unnoticed",
		Long: "Move the revision of a SQL datastore past all that it can have given out, and compact the past, " +
			"so that\n" +
			"every watcher and cache reads the keys again. Keys, leases and users stay. " +
			"Running servers pause and go on.\n\n" +
			"Servers do this by themselves when they have evidence that the database has lost writes. " +
			"Run the command\n" +
			"after you have put back a copy of the database's files, " +
			"if no server has its data directory or --backup.\n" +
			"It needs space for a copy of the state in the directory for temporary files.",
		Example: "  keelson new-timeline --datastore sqlite:/var/lib/keelson/log.db",
		Args:    cmdline.ArgumentCount(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			if url == "" {
				return cmdline.UsageErrorf("name the database with --datastore, as for a server")
			}
			t, err := newTimeline(c.Context(), url)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "A new timeline has begun: "+
				"the state of revision %d has revision %d now, and all earlier ones are compacted.\n",
				t.Kept.Revision, t.Revision)
			return err
		},
	}
	c.Flags().StringVar(&url, "datastore", "", "URL of the SQL datastore, as for a server")
	return c
}

// newTimeline seals the datastore's log and returns the next timeline, once this process or a server has begun it. Each
// round opens the log again and takes one step: seal the log, begin the timeline, or read the result.
func newTimeline(ctx context.Context, url string) (t sqlreplica.Timeline, err error) {
	for sealed := false; t.Revision == 0; {
		log, err := sqllog.Open(ctx, url, sqllog.Options{})
		if err != nil {
			return t, fmt.Errorf("--datastore: %w", err)
		}
		switch {
		case sqllog.Sealed(log.ID()):
			sealed = true
			err = beginTimeline(ctx, log)
			if err != nil {
				err = fmt.Errorf("%w; no request is served until this command or a server has begun the timeline", err)
			}
		case sealed:
			t, err = sqlreplica.ReadTimeline(ctx, log)
			if err == nil && t.Revision == 0 {
				err = errors.New("the database has gone back again: run the command once more")
			}
		default:
			err = sealUsed(ctx, log)
			sealed = err == nil
		}
		if errors.Is(err, sqllog.ErrDiverged) || errors.Is(err, sqllog.ErrAppended) {
			err = nil // the log has changed under this step, so the next round looks at it again
		}
		if err := errors.Join(err, log.Close()); err != nil {
			return t, err
		}
	}
	return t, nil
}

// sealUsed seals a log. It refuses an empty one, because the operator has then probably given the wrong URL.
func sealUsed(ctx context.Context, log sqllog.Log) error {
	err := sqlreplica.CheckEmpty(ctx, log)
	switch {
	case err == nil:
		return fmt.Errorf("no server has used the datastore %s: check its URL", log)
	case !errors.Is(err, sqlreplica.ErrNotEmpty):
		return err
	}
	return sqlreplica.Seal(ctx, log, sqlreplica.Cause{Evidence: sqlreplica.Operator})
}

// beginTimeline begins the next timeline of a sealed log in a temporary directory.
func beginTimeline(ctx context.Context, log sqllog.Log) (err error) {
	dir, err := os.MkdirTemp("", "keelson-timeline-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	logger := slog.New(slog.DiscardHandler)
	e, err := storage.Open(storage.Options{FS: vfs.Default, Dir: dir, Logger: logger})
	if err != nil {
		return err
	}
	return errors.Join(sqlreplica.BeginTimeline(ctx, log, e, logger), e.Close())
}
