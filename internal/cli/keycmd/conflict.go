package keycmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// maxNamedConflicts is the number of keys that the error of a conflict names.
const maxNamedConflicts = 20

// checkConflicts returns an error if an import would undo writes or deletions after a revision.
func checkConflicts(
	ctx context.Context, x *cmdline.Connection, changes []*change, s *snapshot, revision int64,
) (err error) {
	var conflicts []string
	for _, c := range changes {
		key := string(c.writes[0].KeyBytes())
		what, newer := "written", s.keys[key].GetModRevision() > revision
		if s.keys[key] == nil && s.revision > revision {
			what = "deleted"
			newer, err = deletedAfter(ctx, x, key, revision)
			if err != nil {
				return err
			}
		}
		if newer {
			conflicts = append(conflicts, fmt.Sprintf("%q was %s", key, what))
		}
	}
	if len(conflicts) == 0 {
		return nil
	}
	if more := len(conflicts) - maxNamedConflicts; more > 0 {
		conflicts = append(conflicts[:maxNamedConflicts], fmt.Sprintf("and %d more", more))
	}
	return fmt.Errorf("nothing was changed, because the file would undo changes after revision %d:\n  %s\n"+
		"\"keelson history KEY\" shows by whom. "+
		"Repeat your edits in a new export, or merge those changes into the file and set its revision to %d",
		revision, strings.Join(conflicts, "\n  "), s.revision)
}

// deletedAfter reports whether a key that is missing now is known to have been deleted after a revision. It reads the
// key at that revision, and falls back on the history if the revision has been compacted.
func deletedAfter(ctx context.Context, x *cmdline.Connection, key string, revision int64) (bool, error) {
	then, err := get(ctx, x, key, clientv3.WithRev(revision), clientv3.WithCountOnly())
	if err == nil {
		return then.Count > 0, nil
	}
	if !errors.Is(err, rpctypes.ErrCompacted) {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, x.Timeout)
	defer cancel()
	last, err := keelsonpb.NewHistoryClient(x.Client.ActiveConnection()).Versions(ctx,
		&keelsonpb.VersionsRequest{Key: []byte(key), Limit: 1, KeysOnly: true})
	if status.Code(err) == codes.Unimplemented { // etcd keeps no history
		return false, nil
	}
	return len(last.GetVersions()) > 0 && last.Versions[0].Kv.ModRevision > revision, rpctypes.Error(err)
}
