package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

const (
	// defaultBackupWait is how long "keelson backup now" waits.
	defaultBackupWait = time.Minute
	// backupPollInterval is the time between two requests for the state of the backup.
	backupPollInterval = 500 * time.Millisecond
)

func backupNowCommand() *cobra.Command {
	var wait time.Duration
	c := &cobra.Command{
		Use:   "now [FILE]",
		Short: "Wait until everything is in the continuous backup, or save a copy to a file",
		Long: "Wait until everything that was written before this command is in all stores of the cluster's continuous backup,\n" +
			"for example before a dangerous change. With a file, save a copy of the state into it instead, as \"etcdctl snapshot\n" +
			"save\" does; \"keelson restore FILE\" restores it. Neither stops or slows the cluster.\n\n" +
			"The copy comes from a read replica that keeps up, unless --endpoints names a single member. " +
			"If no member can confirm\n" +
			"that it has all acknowledged writes, the file is saved and the command fails.",
		Example: "  keelson backup now\n" +
			"  keelson backup now before-upgrade.db",
		Args: cmdline.ArgumentCount(0, 1),
	}
	cmdline.DurationVar(c.Flags(), &wait, "wait", defaultBackupWait, "how long to wait")
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		if len(args) == 1 {
			return saveSnapshot(ctx, x, args[0])
		}
		if err := useOneEndpoint(ctx, x); err != nil {
			return err
		}
		return awaitBackup(ctx, x, wait)
	})
}

// useOneEndpoint makes all requests go to the first endpoint that answers.
func useOneEndpoint(ctx context.Context, x *cmdline.Connection) (err error) {
	for _, endpoint := range x.Endpoints {
		_, err = x.StatusOf(ctx, endpoint)
		if err == nil {
			x.Endpoints = []string{endpoint}
			x.Client.SetEndpoints(endpoint)
			return nil
		}
	}
	return err
}

func awaitBackup(ctx context.Context, x *cmdline.Connection, wait time.Duration) error {
	began := time.Now()
	// A linearizable request: afterwards, this member has applied everything that was written before.
	if _, err := x.Members(ctx, false); err != nil {
		return err
	}
	for target := uint64(0); ; {
		status, err := x.StatusOf(ctx, x.Endpoints[0])
		if err != nil {
			return err
		}
		if target == 0 {
			target = status.RaftAppliedIndex
		}
		stores := keelsonpb.BackupsOf((*pb.StatusResponse)(status))
		if len(stores) == 0 {
			return fmt.Errorf("%s writes no continuous backup: "+
				"start all members with --backup=URL, or save a copy with \"keelson backup now FILE\"", x.Endpoints[0])
		}
		var behind *keelsonpb.BackupStatus
		for _, b := range stores {
			seen := time.Duration(b.SeenMs) * time.Millisecond
			// The member must have checked the store since this command began, as objects may have been removed.
			if b.StoredIndex < target || b.Problem != "" || seen >= time.Since(began) {
				behind = b
			}
		}
		if behind == nil {
			text := fmt.Sprintf("Everything that was written before %s is in the backup.", began.Format(time.DateTime))
			return x.Out.Result(text, struct {
				Until   string       `json:"until"`
				Backups []JSONBackup `json:"backups"`
			}{cmdline.FormatTime(began), JSONBackups(stores)})
		}
		if time.Since(began) > wait {
			const advice = `"keelson doctor" says why. The first copy of a large store takes minutes: ` +
				"--wait sets a longer limit"
			return fmt.Errorf("the continuous backup in %s still lacks something after %v: %s",
				behind.Store, wait, cmp.Or(behind.Problem, advice))
		}
		if !ctxtime.Sleep(ctx, backupPollInterval) {
			return context.Cause(ctx)
		}
	}
}
