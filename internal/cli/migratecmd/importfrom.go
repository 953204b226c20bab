package migratecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/backupcmd"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/migrate/liveimport"
)

// errStdinClosed ends an online import that could never finish.
var errStdinClosed = errors.New("standard input is closed, so Enter cannot finish the import: " +
	"add --finish-when-idle 10s, which finishes it when the etcd has had no writes for that time")

// onlineImport copies a running etcd over its API into the data directory of a new member.
type onlineImport struct {
	backupcmd.Restorer
	conn    cmdline.Connection
	idle    time.Duration // finish when the etcd took no writes for this long; 0 waits for Enter
	partial bool          // go on although data is left out
	in      io.Reader
	stderr  io.Writer // progress messages for the operator
}

func (i *onlineImport) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringSliceVar(&i.conn.Endpoints, "from", nil, "client URLs of the running etcd to copy, separated by commas, "+
		"or the URL of the SQL database of a stopped kine")
	cmdline.DurationVar(f, &i.conn.Timeout, "command-timeout", cmdline.DefaultTimeout,
		"time limit of one request to the etcd")
	cmdline.DurationVar(f, &i.idle, "finish-when-idle", 0,
		"finish when the etcd has had no writes for this time, such as 10s; 0 waits for Enter")
	f.BoolVar(&i.partial, partialFlag, false,
		"go on although the etcd has data that cannot be imported, such as keys of the v2 API")
	i.conn.Secure.Flags(c)
	i.DatastoreFlag(c)
	f.String("name", "default", "name of the new member")
	f.String("data-dir", "", "data directory to create; it must not exist or must be empty (default NAME.keelson)")
	f.Bool("encrypt-data", false, "encrypt the data directory with --encryption-key")
	cmdline.EncryptionKeyFlag(f)
	f.String("initial-cluster-token", "etcd-cluster", "token that is hashed into the cluster ID and the member IDs")
	f.String("initial-advertise-peer-urls", "http://localhost:2380", "URLs at which other members reach the new member, separated by commas")
}

func (i *onlineImport) run(c *cobra.Command, format string) (err error) {
	out, err := cmdline.PrinterFor(c, format)
	if err != nil {
		return err
	}
	done, err := i.ChooseTarget(c, c.Root().Name())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, done()) }()
	if url := kineURL(i.conn.Endpoints); url != "" {
		others := append(cmdline.EnvironmentFlags(), "finish-when-idle", "command-timeout", partialFlag)
		err := cmdline.RefuseFlags(c, others, "has no effect for a SQL database, whose settings are in its URL")
		if err != nil {
			return err
		}
		return (&kineImport{Restorer: &i.Restorer, url: url, stderr: c.ErrOrStderr()}).run(c, out)
	}
	i.in, i.stderr = c.InOrStdin(), c.ErrOrStderr()
	i.BeforeFinish = i.follow
	o := i.Options()
	if err := o.CheckEmpty(); err != nil {
		return err
	}
	if err := cmdline.ApplyEnvironment(c, os.Getenv); err != nil {
		return err
	}
	if err := i.conn.CheckReachable(); err != nil {
		return err
	}
	i.conn.Client, err = i.conn.Dial(i.conn.Endpoints)
	if err != nil {
		return err
	}
	defer i.conn.Client.Close()              // a failed close loses nothing
	defer func() { _ = os.Remove(i.File) }() // fails harmlessly if the file was never created
	fmt.Fprintln(i.stderr, "The import copies keys with their history since the last compaction, leases, users and roles, with their revisions.\n"+
		"It does not copy members, alarms and the remaining time of leases. Do not change users or roles until it has finished.")
	if err := i.fetch(c.Context()); err != nil {
		if strings.Contains(err.Error(), "snapshot is not supported") {
			return cmdline.ExplainedError("%w: this is most likely kine, not etcd; "+
				"stop it and name its database, such as --from postgres://… or --from sqlite:FILE", err)
		}
		return i.conn.Explain(fmt.Errorf("fetch a snapshot of the etcd: %w", err))
	}
	if err := i.checkComplete(c.Context()); err != nil {
		return err
	}
	return i.Restorer.Run(c, out)
}

// fetch saves a snapshot of the etcd in a new file next to the data directory.
func (i *onlineImport) fetch(ctx context.Context) (err error) {
	r, err := i.conn.Client.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	defer r.Snapshot.Close()
	f, err := createBeside(i.Member.DataDir)
	if err != nil {
		return err
	}
	i.File = f.Name()
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := io.Copy(f, r.Snapshot)
	if err != nil {
		return err
	}
	fmt.Fprintf(i.stderr, "Fetched a snapshot of %d bytes.\n", size)
	return nil
}

// createBeside creates a temporary file for a snapshot next to a data directory, where there is space for it.
func createBeside(dataDir string) (*os.File, error) {
	beside := filepath.Dir(dataDir)
	if err := os.MkdirAll(beside, 0o700); err != nil {
		return nil, err
	}
	return os.CreateTemp(beside, "keelson-import-*.db")
}

// follow copies what has been written to the etcd since the snapshot, until the operator or
// --finish-when-idle ends it.
func (i *onlineImport) follow(ctx context.Context) (err error) {
	i.EndProgress()
	o := i.Options()
	t, err := liveimport.Open(o.FS, o.Dir().StateDir(), o.Dir().LogDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.Close()) }()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	finish := make(chan struct{})
	f := finisher{idle: i.idle, finish: sync.OnceFunc(func() { close(finish) }), stderr: i.stderr}
	if i.idle > 0 {
		fmt.Fprintf(i.stderr, "Stop all clients that write to the etcd. The import finishes when there were no writes for %v.\n", i.idle)
	} else {
		fmt.Fprintln(i.stderr, "Stop all clients that write to the etcd, then press Enter.")
		go func() {
			if _, err := bufio.NewReader(i.in).ReadString('\n'); err != nil {
				cancel(errStdinClosed)
				return
			}
			f.finish()
		}()
	}
	done, err := liveimport.Run(ctx, t, liveimport.Options{
		Source:  i.conn.Client,
		Finish:  finish,
		Timeout: i.conn.Timeout,
		Report:  f.report,
	})
	if err != nil {
		return err
	}
	i.MirroredRevision = done.Revision
	fmt.Fprintf(i.stderr, "Copied all revisions of the etcd, up to %d, and %d leases.\n", done.Revision, done.Leases)
	if done.Compared {
		fmt.Fprintf(i.stderr, "The hash of all keys is the same on both sides: %d.\n", done.Hash)
	}
	return nil
}

// finisher reports the progress of an online import and finishes it when the etcd is idle.
type finisher struct {
	idle   time.Duration // 0 if the operator finishes the import
	finish func()
	stderr io.Writer

	source int64     // last reported revision of the etcd
	since  time.Time // when source last changed
}

func (f *finisher) report(p liveimport.Progress) {
	if p.Source != f.source {
		f.source, f.since = p.Source, time.Now()
		fmt.Fprintf(f.stderr, "revision %d of %d\n", p.Revision, p.Source)
		if p.Finishing {
			fmt.Fprintln(f.stderr, "Clients still write to the etcd: the import finishes when they have stopped.")
		}
	}
	if f.idle > 0 && time.Since(f.since) >= f.idle {
		f.finish()
	}
}
