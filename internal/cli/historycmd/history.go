package historycmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// defaultVersions is how many versions of a key "keelson history" prints without --limit.
const defaultVersions = 20

func historyCommand() *cobra.Command {
	var limit int64
	var prefix bool
	c := &cobra.Command{
		Use:   "history KEY",
		Short: "Print who changed a key, when and how",
		Long: "Print the versions of a key, newest first, with time, author and what changed: " +
			"fields of JSON and YAML,\n" +
			"lines of other text. Versions that were compacted are kept for the server's --history-retention, seven\n" +
			"days by default.",
		Example: "  keelson history app/config\n" +
			"  keelson history --prefix /registry/deployments/\n" +
			"  keelson history app/config --limit 1 -o json",
		Args: cmdline.ArgumentCount(1, 1),
	}
	c.Flags().Int64Var(&limit, "limit", defaultVersions, "maximum number of versions; 0 prints all")
	c.Flags().BoolVar(&prefix, "prefix", false,
		"print the changes of all keys that begin with KEY, also of deleted ones")
	c.AddCommand(purgeCommand())
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		if limit < 0 {
			return cmdline.UsageErrorf("--limit must not be negative")
		}
		if prefix {
			return printPrefixHistory(ctx, x, args[0], limit)
		}
		return printHistory(ctx, x, args[0], limit)
	})
}

// printHistory prints the newest versions of a key, or all for the limit 0.
func printHistory(ctx context.Context, x *cmdline.Connection, key string, limit int64) error {
	r := &keelsonpb.VersionsRequest{Key: []byte(key)}
	out := new(keelsonpb.VersionsResponse)
	for more := true; more; {
		if limit > 0 {
			// One more version than is printed is needed to show what the oldest printed one changed.
			r.Limit = limit + 1 - int64(len(out.Versions))
		}
		page, err := callHistory(ctx, x, r, keelsonpb.HistoryClient.Versions)
		if err != nil {
			return err
		}
		out.Header, out.More = page.Header, page.More
		out.Versions = append(out.Versions, page.Versions...)
		more = page.More && (limit == 0 || int64(len(out.Versions)) <= limit)
		if more {
			r.Before = page.Versions[len(page.Versions)-1].Kv.ModRevision
		}
	}
	if len(out.Versions) == 0 {
		return fmt.Errorf("the key %q has no history: "+
			"it never existed, or the server did not keep its changes (--history-retention), or they were purged; "+
			"a folder needs --prefix", key)
	}
	return printVersions(x.Out, out, limit)
}

// errNotKept is returned for revisions whose history the server has removed.
var errNotKept = errors.New("the history of these keys does not reach back that far: " +
	"the server keeps it for --history-retention and up to " +
	"--history-max-bytes, but not after a purge and by default not for Kubernetes secrets; " +
	"\"keelson history KEY\" prints what is left")

// historyMethod is a method of the History service, such as keelsonpb.HistoryClient.Versions.
type historyMethod[In, Out any] = func(keelsonpb.HistoryClient, context.Context, In, ...grpc.CallOption) (Out, error)

// callHistory calls a method of the History service, and rewords its errors for the user.
func callHistory[In, Out any](
	ctx context.Context, x *cmdline.Connection, in In, method historyMethod[In, Out],
) (out Out, err error) {
	ctx, cancel, err := x.Request(ctx)
	if err != nil {
		return out, err
	}
	defer cancel()
	return callHistoryConnected(ctx, x, in, method)
}

// callHistoryConnected is like callHistory, but neither probes the endpoints nor sets a timeout. It is for a client
// whose connection has just served another request.
func callHistoryConnected[In, Out any](
	ctx context.Context, x *cmdline.Connection, in In, method historyMethod[In, Out],
) (out Out, err error) {
	out, err = method(keelsonpb.NewHistoryClient(x.Client.ActiveConnection()), ctx, in)
	err = rpctypes.Error(err)
	switch {
	case errors.Is(err, rpctypes.ErrCompacted):
		return out, errNotKept
	case errors.Is(err, rpctypes.ErrFutureRev):
		return out, errors.New("this revision does not exist yet: \"keelson status\" prints the current one")
	}
	switch status.Code(err) { // etcd's own errors have the code Unknown here, and are left to x.Explain
	case codes.Unimplemented:
		if strings.HasPrefix(rpctypes.ErrorDesc(err), "unknown service") {
			err = errors.New("this server keeps no history: it is an etcd, or an older release of Keelson")
		} else if strings.HasPrefix(rpctypes.ErrorDesc(err), "unknown method") {
			err = errors.New("this server runs a release of Keelson without this command: upgrade all members")
		}
	case codes.InvalidArgument, codes.ResourceExhausted, codes.Aborted, codes.FailedPrecondition:
		// The History service writes these messages for people.
		return out, errors.New(rpctypes.ErrorDesc(err))
	}
	return out, err
}

func diffCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "diff TIME|REVISION [REVISION] [PREFIX]",
		Short: "Print what differs between two revisions, or since a time",
		Long: "Print the keys that differ between two revisions, or between a revision and now, " +
			"with the author of the last\n" +
			"change. The first revision may also be a time, such as '2026-12-25 18:00', or 10m or 7d before now. " +
			"With a prefix,\n" +
			"only keys that begin with it are compared.",
		Example: "  keelson diff 24h app/\n" +
			"  keelson diff 1200\n" +
			"  keelson diff 1200 1300 app/",
		Args: cmdline.ArgumentCount(1, 3),
	}
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		r := new(keelsonpb.ChangesRequest)
		var since time.Time
		var err error
		r.From, err = units.Revision(args[0])
		if err != nil {
			since, err = units.Time(args[0], time.Now())
			if err != nil {
				return cmdline.UsageErrorf("%q is not a revision, and %w", args[0], err)
			}
			cmdline.EchoTime(c, args[0], since)
		}
		args = args[1:]
		if len(args) > 1 || len(args) == 1 && !strings.Contains(args[0], ".") { // 192.168.100 is a prefix
			r.To, err = parseRevision(args[0])
			if err == nil {
				args = args[1:]
			} else if len(args) > 1 {
				return err
			}
		}
		r.Key, r.RangeEnd = PrefixRange(args)
		if !since.IsZero() {
			r.From, err = RevisionBefore(ctx, x, r.Key, r.RangeEnd, since)
			if err != nil {
				return err
			}
		}
		out := new(keelsonpb.ChangesResponse)
		for more := true; more; {
			page, err := callHistory(ctx, x, r, keelsonpb.HistoryClient.Changes)
			if err != nil {
				return err
			}
			page.Changes = append(out.Changes, page.Changes...)
			out, more = page, page.More
			if more {
				r.Key = append(page.Changes[len(page.Changes)-1].Key, 0)
				r.To = page.To // later pages compare with the same revision
			}
		}
		return printChanges(x.Out, out)
	})
}

// RevisionBefore returns a revision at which the given keys were as they were just before a time.
func RevisionBefore(ctx context.Context, x *cmdline.Connection, key, end []byte, at time.Time) (int64, error) {
	if at.After(time.Now().Add(time.Second)) {
		return 0, cmdline.UsageErrorf("%s is in the future: check the date and the time zone", units.FormatTime(at))
	}
	// Among all keys, there is a change at every revision. Users without permission for all have to look at theirs.
	all, allEnd := PrefixRange(nil)
	rev, err := revisionAt(ctx, x, all, allEnd, at.UnixMilli())
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		return revisionAt(ctx, x, key, end, at.UnixMilli())
	}
	return rev, err
}

// revisionAt returns the revision before the first change of the given keys at or after a time, in milliseconds since
// 1970. It may be a little earlier if there are revisions that did not change these keys.
func revisionAt(ctx context.Context, x *cmdline.Connection, key, end []byte, at int64) (int64, error) {
	list, cancel, err := x.Request(ctx)
	if err != nil {
		return 0, err
	}
	defer cancel()
	now, err := x.Client.Get(list, string(key), clientv3.WithRange(string(end)), clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	return searchTime(at, now.Header.Revision, func(rev int64) (int64, error) {
		return changeAfter(ctx, x, key, end, rev, now.Header.Revision)
	})
}

// changeAfter returns the time of a change soon after a revision, in milliseconds since 1970, or math.MaxInt64 if there
// is none up to the newest revision.
func changeAfter(ctx context.Context, x *cmdline.Connection, key, end []byte, rev, newest int64) (int64, error) {
	for window := int64(1); ; window *= 8 {
		to := min(rev+window, newest)
		r := &keelsonpb.ChangesRequest{Key: key, RangeEnd: end, From: rev, To: to, Limit: 1, KeysOnly: true}
		page, err := callHistory(ctx, x, r, keelsonpb.HistoryClient.Changes)
		switch {
		case err != nil:
			return 0, err
		case len(page.Changes) > 0 && page.Changes[0].After.GetTimeMs() != 0:
			return page.Changes[0].After.TimeMs, nil
		case to == newest:
			return math.MaxInt64, nil
		}
	}
}

func parseRevision(text string) (int64, error) {
	n, err := units.Revision(text)
	if err != nil {
		return 0, cmdline.UsageErrorf("%q is not a revision: \"keelson history KEY\" and \"keelson status\" print some",
			text)
	}
	return n, nil
}

// PrefixRange returns the range of the keys with the prefix in args, or of all keys.
func PrefixRange(args []string) (key, end []byte) {
	if len(args) == 0 || args[0] == "" {
		return []byte{0}, []byte{0}
	}
	return []byte(args[0]), []byte(clientv3.GetPrefixRangeEnd(args[0]))
}

func undoCommand() *cobra.Command {
	var u UndoFlags
	r := new(keelsonpb.UndoRequest)
	c := &cobra.Command{
		Use:   "undo KEY | REVISION[-REVISION] [PREFIX]",
		Short: "Undo the last change of a key, or what a revision changed",
		Long: "Restore the keys that a revision changed, or several revisions such as 7-9, " +
			"to what they were before. The\n" +
			"command prints what it is going to change and asks for confirmation. All keys are restored in one\n" +
			"transaction. If one of them was changed again since, nothing happens. " +
			"With a key, its last change is undone.",
		Example: "  keelson undo app/config\n" +
			"  keelson undo 1234\n" +
			"  keelson undo 1234-1240 app/ --yes",
		Args: cmdline.ArgumentCount(1, 2),
	}
	f := c.Flags()
	f.BoolVar(&u.Yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&u.Preview, "preview", false, "only print what would change")
	f.BoolVar(&u.SkipChanged, "skip-changed", false, "leave alone the keys that were changed again since")
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) (err error) {
		if err := selectUndone(ctx, x, r, args); err != nil {
			return err
		}
		r.DryRun, r.SkipChanged = true, u.SkipChanged
		plan, err := callHistory(ctx, x, r, keelsonpb.HistoryClient.Undo)
		if errors.Is(err, rpctypes.ErrPermissionDenied) && len(r.Key) == 0 {
			return cmdline.ExplainedError("%w: nothing was changed, "+
				"because you may not read and write all keys of these revisions; "+
				"\"keelson undo %s PREFIX\" undoes only your part", err, args[0])
		}
		if err != nil {
			return err
		}
		if ok, err := u.Confirm(c, x.Out, &Undone{UndoResponse: plan}); !ok || err != nil {
			return err
		}
		r.DryRun = false
		response, err := callHistory(ctx, x, r, keelsonpb.HistoryClient.Undo)
		if err != nil {
			return err
		}
		done := &Undone{UndoResponse: response}
		if err := CheckUndo(done, r.SkipChanged); err != nil {
			return err
		}
		return PrintUndo(x.Out, done)
	})
}

// UndoFlags say how a command asks before it restores keys.
type UndoFlags struct{ Yes, Preview, SkipChanged bool }

// Confirm prints the plan and asks for confirmation, as far as the flags call for that. It returns true if the caller
// should carry the plan out.
func (u *UndoFlags) Confirm(c *cobra.Command, out *cmdline.Printer, plan *Undone) (bool, error) {
	if !u.Yes || u.Preview || len(plan.Keys) == 0 {
		if err := PrintUndo(out, plan); err != nil {
			return false, err
		}
	}
	if u.Preview || len(plan.Keys) == 0 {
		return false, nil
	}
	if err := CheckUndo(plan, u.SkipChanged); err != nil {
		return false, err
	}
	if !u.Yes {
		q := cmdline.Confirmation{
			Question: "Type yes to restore these keys: ", Answer: "yes",
			Refused: "nothing was changed", Action: "restore these keys",
		}
		if err := q.Ask(c); err != nil {
			return false, err
		}
	}
	return true, nil
}

// CheckUndo returns an error if keys of the plan have been changed again in the meantime. With skip, that is an error
// only if it is true of all keys.
func CheckUndo(plan *Undone, skip bool) error {
	last, changed := int64(math.MinInt64), 0
	for _, k := range plan.Keys {
		if k.ChangedSince {
			last = max(last, k.Current.Kv.ModRevision)
			changed++
		}
	}
	if changed == 0 || skip && changed < len(plan.Keys) {
		return nil
	}
	if plan.From != nil {
		result := "nothing was changed"
		if plan.Done {
			result = "the other keys were restored"
		}
		return fmt.Errorf("%s: %d of the %d keys to restore changed again since they were compared, "+
			"the last one at revision %d; %s to compare them with the backup anew",
			result, changed, len(plan.Keys), last, plan.From.Again)
	}
	advice := "undo the later revisions too"
	if changed < len(plan.Keys) {
		advice += ", or leave these keys alone with --skip-changed"
	}
	return fmt.Errorf("nothing was changed: %d of the %d keys to restore changed again since, "+
		"the last one at revision %d; %s", changed, len(plan.Keys), last, advice)
}
