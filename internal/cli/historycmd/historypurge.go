package historycmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/terminal"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

const (
	// defaultPurgeWait is how long "keelson history purge" waits for the members without --wait.
	defaultPurgeWait = 5 * time.Minute
	// purgePollInterval is how often the command asks whether the members have finished. A shorter one reports the end
	// sooner and sends more requests.
	purgePollInterval = 250 * time.Millisecond
)

// purger removes past versions of keys.
type purger struct {
	prefix, yes, preview bool
	wait                 time.Duration
}

// purgeResult is the plan or the result of a purge.
type purgeResult struct {
	Done            bool     `json:"done"`
	Revision        int64    `json:"revision"`
	CompactRevision int64    `json:"compact_revision,omitempty"`
	PastVersions    int64    `json:"past_versions"`
	CurrentKeys     int64    `json:"current_keys"`
	Finished        []string `json:"finished,omitempty"`
	Unfinished      []string `json:"unfinished,omitempty"`
	Remains         []string `json:"remains,omitempty"` // where the versions may still be

	keys string // names the purged keys in messages
}

func purgeCommand() *cobra.Command {
	var p purger
	var limit int64
	c := &cobra.Command{
		Use:   "purge KEY",
		Short: "Remove the past versions of keys from all members",
		Long: "Remove the past versions of a key from the history and from the files of all members. " +
			"The current value stays.\n" +
			"If etcd's API still serves a past version, all keys are compacted up to the revision that replaced it. " +
			"The command\n" +
			"asks for confirmation, waits for every member, and names what may still hold the versions, " +
			"such as backups.",
		Example: "  keelson history purge app/password\n" +
			"  keelson history purge --prefix /registry/secrets/ --yes",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) == 0 && !p.prefix && !p.yes && !p.preview {
				return nil // the history of the key "purge"
			}
			return cmdline.ArgumentCount(1, 1)(c, args)
		},
	}
	f := c.Flags()
	f.BoolVar(&p.prefix, "prefix", false, "purge all keys that begin with KEY")
	f.BoolVar(&p.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&p.preview, "preview", false, "only print what would be removed")
	cmdline.DurationVar(f, &p.wait, "wait", defaultPurgeWait, "how long to wait for the members; they go on afterwards")
	f.Int64Var(&limit, "limit", defaultVersions, "")
	f.Lookup("limit").Hidden = true
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		switch {
		case len(args) == 0:
			if err := x.Explain(printHistory(ctx, x, c.Name(), limit)); err != nil {
				return fmt.Errorf("%w\nTo purge a key, name it: %s", err, c.UseLine())
			}
			return nil
		case f.Changed("limit"):
			return cmdline.UsageErrorf("--limit has no effect on a purge, which removes all past versions")
		}
		return p.run(c, x, args[0])
	})
}

func (p *purger) run(c *cobra.Command, x *cmdline.Connection, key string) error {
	r := &keelsonpb.PurgeRequest{Key: []byte(key), Prefix: p.prefix, DryRun: true}
	plan, err := callHistory(c.Context(), x, r, keelsonpb.HistoryClient.Purge)
	if err != nil {
		return err
	}
	result := &purgeResult{
		Revision:        plan.Revision,
		CompactRevision: plan.CompactRevision,
		PastVersions:    plan.PastVersions,
		CurrentKeys:     plan.CurrentKeys,
		keys:            fmt.Sprintf("the key %q", key),
	}
	if p.prefix {
		result.keys = fmt.Sprintf("the keys that begin with %q", key)
	}
	if p.preview || !p.yes || !x.Out.IsJSON() {
		if err := x.Out.Result(result.plan(), result); err != nil || p.preview {
			return err
		}
	}
	if !p.yes {
		q := cmdline.Confirmation{
			Question: "This cannot be undone. Type yes to purge: ", Answer: "yes",
			Refused: "nothing was purged", Action: "purge these versions",
		}
		if err := q.Ask(c); err != nil {
			return err
		}
	}
	// Fixing the revision keeps the purge from removing or compacting more than the user has confirmed.
	r.DryRun, r.Revision = false, plan.Revision
	started, err := callHistory(c.Context(), x, r, keelsonpb.HistoryClient.Purge)
	if err != nil {
		return err
	}
	if err := p.await(c.Context(), x, started.Purge, result); err != nil {
		return fmt.Errorf("the purge has started, but it is not known whether it has finished; "+
			"run the command again: %w", x.Explain(err))
	}
	if err := x.Out.Result(result.outcome(), result); err != nil || result.Done {
		return err
	}
	return cmdline.ExplainedError("the purge has not finished within %v (--wait), "+
		"so the versions may still be held by: %s. It goes on by itself, on a stopped member when that starts; "+
		"a member's log says what it waits for. Run the command again to see it finish",
		p.wait, strings.Join(result.Unfinished, ", "))
}

// await polls the progress of a purge into result, until the purge is done or --wait has passed. It returns only the
// error of the last poll, because a member does not answer while it elects a leader or installs a snapshot.
func (p *purger) await(ctx context.Context, x *cmdline.Connection, purge uint64, result *purgeResult) error {
	end := time.Now().Add(p.wait)
	for range ctxtime.Rounds(ctx, purgePollInterval) {
		request := &keelsonpb.PurgeStatusRequest{Purge: purge}
		status, err := callHistory(ctx, x, request, keelsonpb.HistoryClient.PurgeStatus)
		if err == nil {
			result.record(status)
		}
		if result.Done || time.Now().After(end) {
			return err
		}
	}
	return cmdline.ExplainedError("interrupted")
}

func (r *purgeResult) record(status *keelsonpb.PurgeStatusResponse) {
	r.Finished, r.Unfinished, r.Remains = nil, nil, nil
	for _, p := range status.Progress {
		name := "member " + terminal.Escape(cmp.Or(p.Name, cmdline.Hex(p.MemberId)))
		if p.MemberId == 0 {
			name = "the datastore"
			r.Remains = append(r.Remains, "the database's own files, write-ahead log, replicas and backups, "+
				"which keep deleted rows: rewrite its files "+
				"with VACUUM FULL (PostgreSQL) or with VACUUM and PRAGMA wal_checkpoint(TRUNCATE) (SQLite)",
				"the table history of --datastore-tables, until a leader with that flag has removed the compacted rows")
		}
		if p.Done {
			r.Finished = append(r.Finished, name)
		} else {
			r.Unfinished = append(r.Unfinished, name)
		}
		for _, dir := range p.Copies {
			r.Remains = append(r.Remains, fmt.Sprintf("%s on %s: an earlier copy of the data",
				terminal.Escape(dir), name))
		}
	}
	for _, store := range status.Backups {
		r.Remains = append(r.Remains,
			fmt.Sprintf("the continuous backup in %s, until --backup-retention has passed", store))
	}
	r.Remains = append(r.Remains,
		"every backup, snapshot and export from before the purge, and the data directories of former members")
	r.Done = len(r.Unfinished) == 0
}

func (r *purgeResult) plan() string {
	text := fmt.Sprintf("Purge of %s up to revision %d:\n"+
		"  past versions to remove   %d, and any that are left in files\n"+
		"  current values that stay  %d",
		r.keys, r.Revision, r.PastVersions, r.CurrentKeys)
	if r.CompactRevision > 0 {
		text += fmt.Sprintf("\nIt compacts ALL keys at revision %d: "+
			"reads and watches of earlier revisions fail, as after \"etcdctl compact\".", r.CompactRevision)
	}
	return text
}

func (r *purgeResult) outcome() string {
	text := "Purged from: " + cmp.Or(strings.Join(r.Finished, ", "), "no member") + "."
	if !r.Done {
		text = "NOT purged yet from: " + strings.Join(r.Unfinished, ", ") + ".\n" + text
	}
	return text + "\nThe versions may still be in:\n  - " + strings.Join(r.Remains, "\n  - ")
}
