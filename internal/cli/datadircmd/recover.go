package datadircmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/raft/quorumloss"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// maxBump is the highest --bump-revision. It leaves room in an int64 for the existing revisions and for later ones.
const maxBump = math.MaxInt64 / 4

// recoverer holds the flags and the environment of "keelson recover".
type recoverer struct {
	conn      cmdline.Connection
	from      cmdline.Directories
	use       string
	backupDir string
	yes       bool
	noBackup  bool
	bump      *int64 // nil unless --bump-revision is given

	fs vfs.FS
}

func recoverCommand() *cobra.Command {
	r := &recoverer{fs: vfs.Default}
	c := &cobra.Command{
		Use:   "recover --data-dir DIR",
		Short: "Recover a cluster that has lost its quorum",
		Long: "Recover a cluster that has lost its quorum: make one of the remaining members the only member.\n" +
			"The others join it again with empty data directories.\n\n" +
			"The command reads the data directories of stopped members and asks running ones, and shows which\n" +
			"member has the most up-to-date log and which writes may be lost. It changes nothing until you\n" +
			"confirm. Name all data directories and all running members that you can reach: the command can\n" +
			"only compare what it is given.\n\n" +
			"The member may be a read replica. The revision is then raised, so that clients which have seen\n" +
			"newer writes start over.",
		Example: "  keelson recover --data-dir /var/lib/keelson/n1.keelson\n" +
			"  keelson recover --data-dir n1.keelson --data-dir copied-from-n2.keelson --endpoints http://10.0.0.3:2379",
		Args: cmdline.ArgumentCount(0, 0),
	}
	r.conn.Flags(c)
	f := c.Flags()
	f.Lookup("endpoints").Usage = "client addresses of running members to include in the comparison, separated by commas (default none)"
	r.from.Flags(c)
	f.StringVar(&r.use, "use", "", "name, ID or directory of the member to recover from (default the one with the most up-to-date log)")
	f.BoolVar(&r.yes, "yes", false, "do not ask for confirmation")
	f.StringVar(&r.backupDir, "backup-dir", "", "directory for a backup of the data directory before it is changed (default next to it)")
	f.BoolVar(&r.noBackup, "no-backup", false, "do not make a backup")
	bump := f.Int64("bump-revision", 0,
		"add this number to the revision and mark all earlier ones as compacted, which ends old watches "+
			"(default 1000000000 for a read replica that may lack writes, otherwise 0)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if f.Changed("bump-revision") {
			r.bump = bump
		}
		if err := r.parseFlags(c); err != nil {
			return err
		}
		return r.run(c)
	}
	return c
}

func (r *recoverer) parseFlags(c *cobra.Command) error {
	if err := r.conn.ParseFlags(c); err != nil {
		return err
	}
	if !c.Flags().Changed("endpoints") {
		r.conn.Endpoints = nil // there is no default endpoint here
	}
	switch {
	case len(r.from.Data) == 0 && len(r.conn.Endpoints) == 0:
		return cmdline.UsageErrorf("give the data directories of stopped members with --data-dir, " +
			"and the addresses of running ones with --endpoints")
	case r.noBackup && r.backupDir != "":
		return cmdline.UsageErrorf("--no-backup and --backup-dir exclude each other")
	case r.bump != nil && (*r.bump < 0 || *r.bump > maxBump):
		return cmdline.UsageErrorf("--bump-revision %d is out of range: give a number from 0 to %d",
			*r.bump, int64(maxBump))
	}
	disk, err := cmdline.EncryptedDisk(c, r.fs)
	if err != nil {
		return err
	}
	r.fs = disk
	return r.from.Check()
}

// addAdvice adds to the reason why a directory cannot be used what the operator can do instead.
func addAdvice(problem error) error {
	switch {
	case errors.Is(problem, quorumloss.ErrInUse):
		return fmt.Errorf("%w, or include the running member with --endpoints", problem)
	case errors.Is(problem, quorumloss.ErrEtcd):
		return fmt.Errorf("%w: use etcd's own --force-new-cluster there", problem)
	}
	return problem
}

func (r *recoverer) run(c *cobra.Command) error {
	s := recoverySurvey{now: time.Now()}
	var found []*quorumloss.MemberStatus
	for _, p := range r.from.DataDirs(r.fs) {
		f := quorumloss.Inspect(p)
		f.Problem = addAdvice(f.Problem)
		found = append(found, f)
	}
	for _, endpoint := range r.conn.Endpoints {
		found = append(found, memberStatus(c.Context(), &r.conn, endpoint))
	}
	s.clusters, s.unusable = quorumloss.GroupByCluster(found)
	refused := r.choose(&s)
	if err := printSurvey(r.conn.Out, &s); err != nil {
		return err
	}
	if refused != nil {
		return refused
	}
	if err := r.confirm(c, s.chosen); err != nil {
		return err
	}
	return r.recoverCluster(&s)
}

// memberStatus collects the state of a running member.
func memberStatus(ctx context.Context, x *cmdline.Connection, endpoint string) *quorumloss.MemberStatus {
	f := &quorumloss.MemberStatus{Source: endpoint, Running: true}
	alone := x.At(endpoint)
	var err error
	alone.Client, err = alone.Dial(alone.Endpoints)
	if err != nil {
		f.Problem = err
		return f
	}
	defer alone.Client.Close()
	s, err := alone.StatusOf(ctx, endpoint)
	if err != nil {
		f.Problem = err
		return f
	}
	f.Cluster, f.ID, f.Leader, f.Learner = s.Header.GetClusterId(), membership.ID(s.Header.GetMemberId()), s.Leader, s.IsLearner
	f.Commit, f.Applied, f.Revision = s.RaftIndex, s.RaftAppliedIndex, mvcc.Rev(s.Header.GetRevision())
	list, err := alone.Members(ctx, true)
	f.Problem = alone.Explain(err)
	for _, m := range list {
		one := membership.Member{
			ID:         membership.ID(m.ID),
			Name:       m.Name,
			PeerURLs:   m.PeerURLs,
			ClientURLs: m.ClientURLs,
			Learner:    m.IsLearner,
			Replica:    keelsonpb.IsReplica(m),
		}
		f.Members = append(f.Members, one)
		if one.ID == f.ID {
			f.Name, f.Replica = m.Name, one.Replica
		}
	}
	return f
}

// choose selects the member to recover from, or returns why there is none.
func (r *recoverer) choose(s *recoverySurvey) error {
	switch {
	case r.use != "":
		if err := r.chooseNamed(s); err != nil {
			return err
		}
	case len(s.clusters) == 0:
		return errors.New("there is no member to recover from: give other directories with --data-dir")
	case len(s.clusters) > 1:
		return errors.New("the members belong to several clusters: choose one with --use, or give only directories of one cluster")
	default:
		s.cluster, s.chosen = s.clusters[0], s.clusters[0].Found[0]
	}
	s.assessment = s.cluster.Assess(s.chosen)
	if r.bump != nil {
		s.bump = mvcc.Rev(*r.bump)
	} else if s.chosen.Replica && !s.assessment.Safe {
		s.bump = quorumloss.DefaultBump
	}
	return r.checkChosen(s)
}

// chooseNamed selects the member that --use names.
func (r *recoverer) chooseNamed(s *recoverySurvey) error {
	means := func(f *quorumloss.MemberStatus) bool {
		return f.Label() == r.use || cmdline.Hex(uint64(f.ID)) == r.use ||
			filepath.Clean(f.Source) == filepath.Clean(r.use)
	}
	for _, c := range s.clusters {
		for _, f := range c.Found {
			if !means(f) {
				continue
			}
			if s.chosen != nil {
				return cmdline.UsageErrorf("--use %s matches both %s and %s: give the directory",
					r.use, s.chosen.Source, f.Source)
			}
			s.cluster, s.chosen = c, f
		}
	}
	if s.chosen != nil {
		return nil
	}
	if i := slices.IndexFunc(s.unusable, means); i >= 0 {
		return fmt.Errorf("%s cannot be used: %w", r.use, s.unusable[i].Problem)
	}
	return cmdline.UsageErrorf("--use %s matches no member that was found", r.use)
}

// checkChosen returns an error if recovering from the chosen member is impossible or would do harm.
func (r *recoverer) checkChosen(s *recoverySurvey) error {
	for _, f := range s.cluster.Found {
		if f.Leader != 0 {
			return fmt.Errorf("the cluster has a leader, as %s at %s reports, and needs no recovery: "+
				"replace the lost members with \"keelson member remove\" and \"keelson join\"", f.Label(), f.Source)
		}
	}
	f := s.chosen
	switch {
	case f.Problem != nil:
		return fmt.Errorf("%s, in %s, cannot be used: %w", f.Label(), f.Source, f.Problem)
	case f.Running:
		return fmt.Errorf("%s runs at %s: stop it and give its directory with --data-dir to recover from it", f.Label(), f.Source)
	case f.Removed:
		return fmt.Errorf("%s, in %s, cannot be used: %w", f.Label(), f.Source, quorumloss.ErrRemoved)
	}
	return nil
}

// confirm asks the operator for confirmation.
func (r *recoverer) confirm(c *cobra.Command, f *quorumloss.MemberStatus) error {
	if r.yes {
		return nil
	}
	return cmdline.Confirmation{
		Question: "Type " + f.Label() + " to make it the only member of the cluster: ",
		Answer:   f.Label(),
		Refused:  "nothing was changed",
		Action:   "recover the cluster from " + f.Label(),
	}.Ask(c)
}

// recoverCluster backs up the chosen directory and makes its member the only one of the cluster.
func (r *recoverer) recoverCluster(s *recoverySurvey) error {
	p := r.from.DataDirs(r.fs)[slices.Index(r.from.Data, s.chosen.Source)]
	done := recoveryResult{chosen: s.chosen, place: p}
	if !r.noBackup {
		done.backup = r.backupDir
		if done.backup == "" {
			done.backup = filepath.Clean(p.Path) + ".before-recover-" + s.now.Format("20060102-150405")
		}
		if err := quorumloss.CopyDataDir(p, done.backup, storage.DiskReserve); err != nil {
			hint := ""
			if errors.Is(err, storage.ErrDiskSpace) {
				hint = "; choose another directory with --backup-dir, or skip the backup with --no-backup"
			}
			return fmt.Errorf("nothing was changed: %w%s", err, hint)
		}
	}
	var err error
	done.Recovered, err = quorumloss.Recover(p, s.chosen, s.bump, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	return printRecovered(r.conn.Out, &done)
}
