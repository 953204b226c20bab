package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/historycmd"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/migrate/etcdimport"
	"github.com/keelson-db/keelson/internal/server/bootstrap"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage"
)

// restoreGCPercent is how much the memory may grow between two garbage collections of a restore (percent). Most of it is the index of all
// keys, which causes little garbage.
const restoreGCPercent = 40

// Restorer restores a snapshot file into a data directory.
type Restorer struct {
	File             string
	Member           *config.Config // name, URLs and directories of the member, from the flags of a server
	SkipHashCheck    bool
	bumpRevision     uint64
	backup           *backupTarget               // what to restore instead of File; nil for File
	BeforeFinish     func(context.Context) error // see etcdimport.RestoreOptions
	MirroredRevision int64                       // newest revision that BeforeFinish has added; 0 if none
	datastore        datastoreTarget
	EndProgress      func() // ends the progress display; BeforeFinish calls it before it prints
}

// serverFlags returns the flags that a restore shares with a server, with the same meaning.
func serverFlags() []string {
	return []string{"name", "data-dir", "wal-dir", "initial-cluster", "initial-cluster-token", "initial-advertise-peer-urls", "encryption-key", "encrypt-data"}
}

// RestoreCommand returns the restore command. server is the name of the server's binary, which is the
// suffix of the default data directory.
func RestoreCommand(server string) *cobra.Command {
	r := new(Restorer)
	c := &cobra.Command{
		Use:   "restore FILE | restore --from URL [--prefix PREFIX]",
		Short: "Restore a snapshot file or any moment of a continuous backup",
		Long: "Create a data directory from a snapshot file that \"etcdctl snapshot save\" has saved from Keelson\n" +
			"or etcd, or with --from from the continuous backup that a cluster writes with --backup. A server\n" +
			"that is started on the directory begins a new cluster with the keys, leases, users and roles, at\n" +
			"the same revisions.\n\n" +
			"For a cluster of several members, restore the same on each machine, with the same\n" +
			"--initial-cluster and --initial-cluster-token, and with the member's own --name and\n" +
			"--initial-advertise-peer-urls. Then start all members.\n\n" +
			"With --from and --prefix, nothing is stopped: the keys that begin with the prefix become what they were,\n" +
			"in the running cluster at --endpoints; keys that were created since are deleted. The command prints what\n" +
			"it is going to change and asks for confirmation. It overwrites nothing that changes meanwhile.",
		Example: "  keelson restore backup.db --data-dir /var/lib/keelson\n" +
			"  keelson restore --from file:///var/backups/keelson --at '2026-12-17 03:12:05' --data-dir /var/lib/keelson\n" +
			"  keelson restore --from file:///var/backups/keelson --prefix /app/ --before 'delete of /app/*'\n" +
			"  keelson restore backup.db --name a --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380 \\\n" +
			"    --initial-advertise-peer-urls http://10.0.0.1:2380 --data-dir /var/lib/keelson",
		Args: cmdline.ArgumentCount(0, 1),
	}
	r.flags(c, server)
	r.DatastoreFlag(c)
	compacted := c.Flags().Bool("mark-compacted", false, "mark all revisions of the snapshot as compacted, which ends old watches; needs --bump-revision")
	var from backupTarget
	from.flags(c)
	keys := keyRestorer{from: &from}
	keys.flags(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		switch {
		case *compacted != (r.bumpRevision > 0):
			return cmdline.UsageErrorf("--bump-revision and --mark-compacted must be used together")
		case r.bumpRevision > math.MaxInt64/2:
			return cmdline.UsageErrorf("--bump-revision %d is too large: the highest revision is %d",
				r.bumpRevision, int64(math.MaxInt64))
		}
		out, err := cmdline.PrinterFor(c, keys.Format)
		if err != nil {
			return err
		}
		if err := keys.checkFlags(c); err != nil {
			return err
		}
		if err := r.chooseSource(c, args, &from, keys.Preview); err != nil {
			return err
		}
		if c.Flags().Changed("prefix") {
			return keys.run(c)
		}
		if keys.Preview {
			return from.explore(c, out)
		}
		done, err := r.ChooseTarget(c, server)
		if err != nil {
			return err
		}
		return errors.Join(r.Run(c, out), done())
	}
	return c
}

// chooseSource sets what is restored: the snapshot file that the arguments name, or else the continuous
// backup from.
func (r *Restorer) chooseSource(c *cobra.Command, args []string, from *backupTarget, preview bool) error {
	switch {
	case len(args) == 1 && (from.given(c) || preview || c.Flags().Changed("prefix")):
		return cmdline.UsageErrorf("restore either a file or, with --from, a continuous backup")
	case len(args) == 1 && isDirectory(args[0]):
		return cmdline.UsageErrorf("%s is a directory, and not a snapshot file; "+
			"if it holds a continuous backup, restore it with --from file://PATH", args[0])
	case len(args) == 1:
		r.File = args[0]
		return nil
	case !from.given(c):
		return cmdline.UsageErrorf("name the snapshot file to restore, or a continuous backup with --from")
	}
	r.backup = from
	return from.parse(c)
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// flags adds the flags for the data directory and the snapshot.
func (r *Restorer) flags(c *cobra.Command, server string) {
	f := c.Flags()
	f.String("name", "default", "name of this member")
	f.String("data-dir", "", "data directory to create; it must not exist or must be empty (default NAME."+server+")")
	f.String("wal-dir", "", "directory for the raft log (default inside the data directory)")
	f.String("initial-cluster", "", "all members of the new cluster, as NAME=URL,... (default only this member)")
	f.String("initial-cluster-token", "etcd-cluster", "token that is hashed into the cluster ID and the member IDs; must be the same on all members")
	f.String("initial-advertise-peer-urls", "http://localhost:2380", "URLs at which the other members reach this member, separated by commas")
	f.BoolVar(&r.SkipHashCheck, "skip-hash-check", false,
		"accept a file without a valid checksum, such as a copy of etcd's member/snap/db")
	f.Bool("encrypt-data", false, "encrypt the data directory with --encryption-key")
	f.Uint64Var(&r.bumpRevision, "bump-revision", 0, "add this number to the newest revision, so that clients never see revisions go back; needs --mark-compacted")
}

// serverConfig parses the flags that are shared with a server as a server does.
func serverConfig(f *pflag.FlagSet, binary string) (*config.Config, error) {
	var args []string
	for _, name := range serverFlags() {
		if f.Changed(name) {
			args = append(args, "--"+name+"="+f.Lookup(name).Value.String())
		}
	}
	return config.Parse(args, nil, binary)
}

// ChooseTarget creates the configuration of the member whose data directory is created. The caller must call done
// afterwards.
func (r *Restorer) ChooseTarget(c *cobra.Command, server string) (done func() error, err error) {
	if r.datastore.url == "" {
		r.Member, err = serverConfig(c.Flags(), server)
		if err != nil {
			return nil, cmdline.UsageErrorf("%w", err)
		}
		return func() error { return nil }, nil
	}
	r.Member, err = r.datastore.open(c)
	if err != nil {
		return nil, err
	}
	return func() error { return r.datastore.close(r.Member) }, nil
}

// Run restores the source into the target and prints the result.
func (r *Restorer) Run(c *cobra.Command, out *cmdline.Printer) error {
	if r.backup != nil {
		// Before the backup is read, which may take minutes.
		o := r.Options()
		if err := o.CheckEmpty(); err != nil {
			return fmt.Errorf("restore into %s: %w", o.DataDir, err)
		}
		if err := r.backup.resolve(c, out); err != nil {
			return err
		}
	}
	debug.SetGCPercent(restoreGCPercent)
	var progress *etcdimport.Progress
	progress, r.EndProgress = cmdline.StartProgress(c, out)
	plan, done, err := r.restore(c.Context(), progress)
	r.EndProgress()
	done.Revision = max(done.Revision, r.MirroredRevision)
	switch {
	case errors.Is(err, context.Canceled):
		return fmt.Errorf("interrupted: nothing was restored, and %s is unchanged", r.target())
	case errors.Is(err, etcddir.ErrNoChecksum):
		return fmt.Errorf("%w; if you trust the file, add --skip-hash-check", err)
	case err != nil:
		return err
	}
	return r.print(out, plan, done)
}

// restored is the result of a restore, in JSON. It has either a datastore or the facts about a member.
type restored struct {
	Datastore string  `json:"datastore,omitempty"`
	Dir       string  `json:"data_dir,omitempty"`
	Cluster   string  `json:"cluster_id,omitempty"`
	Member    string  `json:"member_id,omitempty"`
	Members   int     `json:"members,omitempty"`
	Revision  int64   `json:"revision"`
	Bytes     *int64  `json:"bytes,omitempty"`
	Quotas    int     `json:"quotas,omitempty"` // of a snapshot file
	Seconds   float64 `json:"seconds"`
	Until     string  `json:"last_write,omitempty"` // if a continuous backup was restored

	Before *historycmd.ChangeEntry `json:"before,omitempty"`
}

func (r *Restorer) print(out *cmdline.Printer, plan bootstrap.Plan, done etcdimport.RestoreResult) error {
	var until time.Time
	if r.backup != nil {
		until = r.backup.reached.Time
	}
	facts := restored{
		Revision: done.Revision,
		Seconds:  done.Took.Seconds(),
		Until:    cmdline.FormatTime(until),
		Quotas:   done.Quotas,
		Before:   r.backup.changeEntry(),
	}
	took := done.Took.Round(time.Millisecond)
	text := fmt.Sprintf("Restored revision %d%s into %s", done.Revision, cmdline.WrittenAt(until), r.target())
	if done.Quotas > 0 {
		text = fmt.Sprintf("Quotas restored: %d.\n%s", done.Quotas, text)
	}
	if r.datastore.log != nil {
		facts.Datastore = r.target()
		text = fmt.Sprintf("%s, in %s.\nStart servers on it with: %s", text, took, r.startCommand())
		return out.Result(text, facts)
	}
	facts.Dir, facts.Bytes = r.target(), &done.Bytes
	facts.Cluster, facts.Member = cmdline.Hex(plan.Cluster), cmdline.Hex(uint64(plan.Local))
	facts.Members = len(plan.Members)
	return out.Result(fmt.Sprintf("%s, as member %s of cluster %s, in %s.\nStart a server on it with: %s",
		text, facts.Member, facts.Cluster, took, r.startCommand()), facts)
}

// target returns the name of what is restored: the data directory or the datastore.
func (r *Restorer) target() string {
	if r.datastore.log != nil {
		return r.datastore.log.String()
	}
	return r.Member.DataDir
}

// startCommand returns the command that starts a server on the target.
func (r *Restorer) startCommand() string {
	if r.datastore.log != nil {
		return cmdline.ProductName + " --datastore='" + r.datastore.log.String() + "'"
	}
	line := []string{cmdline.ProductName, "--data-dir", r.Member.DataDir}
	if r.Member.WALDir != "" {
		line = append(line, "--wal-dir", r.Member.WALDir)
	}
	if r.Member.Name != "default" {
		line = append(line, "--name", r.Member.Name)
	}
	if r.Member.EncryptData {
		line = append(line, "--encrypt-data", "--encryption-key", "'"+r.Member.EncryptionKeys.String()+"'")
	}
	return strings.Join(line, " ")
}

// restore creates the data directory from the snapshot file, and fills the datastore if there is one.
func (r *Restorer) restore(
	ctx context.Context, p *etcdimport.Progress,
) (plan bootstrap.Plan, done etcdimport.RestoreResult, err error) {
	if plan, done, err = r.createDirectory(ctx, p); err == nil && r.datastore.log != nil {
		o := r.Options()
		err = r.datastore.fill(ctx, storage.Options{FS: o.FS, Dir: o.Dir().StateDir()})
	}
	return plan, done, err
}

// createDirectory creates the data directory.
func (r *Restorer) createDirectory(
	ctx context.Context, p *etcdimport.Progress,
) (plan bootstrap.Plan, done etcdimport.RestoreResult, err error) {
	log := slog.New(slog.DiscardHandler)
	plan, err = bootstrap.PlanNewCluster(ctx, r.Member, bootstrap.Options{Log: log})
	if err != nil {
		return plan, done, err
	}
	o := r.Options()
	o.Log, o.Progress = log, p
	if r.backup != nil {
		done, err = r.backup.restore(ctx, o, state.InitialState{LogID: o.LogID, Cluster: plan.Cluster, Local: plan.Local, Members: plan.Members}, int64(r.bumpRevision))
		return plan, done, err
	}
	done, err = etcdimport.Restore(ctx, o, etcdimport.RestoreOptions{
		File: r.File, SkipHashCheck: r.SkipHashCheck, Cluster: plan.Cluster, Local: plan.Local, Members: plan.Members,
		BumpRevision: int64(r.bumpRevision), BeforeFinish: r.BeforeFinish,
	})
	return plan, done, err
}

// Options returns where the state and the raft log are created.
func (r *Restorer) Options() etcdimport.Options {
	return etcdimport.Options{
		FS:      envelope.NewFS(vfs.Default, r.Member.EncryptionKeys, r.Member.EncryptData),
		DataDir: r.Member.DataDir,
		WALDir:  r.Member.WALDir,
		LogID:   rand.Uint64(),
	}
}
