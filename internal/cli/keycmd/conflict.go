package keycmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/keyfile"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// checkConflicts returns an error if an import would undo a write or a deletion after the revision of its file.
func checkConflicts(ctx context.Context, x *cmdline.Connection, changes []*change, s *snapshot, revision int64) (err error) {
	for _, c := range changes {
		key := string(c.writes[0].KeyBytes())
		what, newer := "written", s.keys[key].GetModRevision() > revision
		if s.keys[key] == nil && s.revision > revision {
			what = "deleted"
			if newer, err = deletedAfter(ctx, x, key, revision); err != nil {
				return err
			}
		}
		if newer {
			return fmt.Errorf("nothing was changed: the key %q was %s after the file's revision %d, and \"keelson history\" shows by whom; "+
				"export to a new file and repeat your edits there, or see \"keelson keys import --help\"", key, what, revision)
		}
	}
	return nil
}

// deletedAfter reports whether a key that does not exist is known to have been deleted after a revision.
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
	last, err := keelsonpb.NewHistoryClient(x.Client.ActiveConnection()).Versions(ctx, &keelsonpb.VersionsRequest{Key: []byte(key), Limit: 1, KeysOnly: true})
	if status.Code(err) == codes.Unimplemented { // etcd keeps no history
		return false, nil
	}
	return len(last.GetVersions()) > 0 && last.Versions[0].Kv.ModRevision > revision, rpctypes.Error(err)
}

// advance gives an imported file the revision since which its keys are those of the store. applied is 0 if nothing was written.
func (im *importer) advance(ctx context.Context, x *cmdline.Connection, applied int64) error {
	s, err := current(ctx, x, im.file)
	if err != nil {
		return err
	}
	revision := applied
	for key, value := range im.file.Keys {
		kv := s.keys[key]
		if kv == nil || string(kv.Value) != value {
			return fmt.Errorf("the key %q has changed meanwhile", key)
		}
		revision = max(revision, kv.ModRevision)
	}
	if revision <= im.file.Revision {
		return nil
	}
	if info, err := os.Stat(im.path); im.path == "-" || err != nil || !info.Mode().IsRegular() {
		return fmt.Errorf("it is no regular file; set its revision to %d", revision)
	}
	data, err := keyfile.WithRevision(im.data, revision)
	if err == nil {
		err = replaceFile(im.path, im.data, data)
	}
	if err != nil {
		return fmt.Errorf("%w; set its revision to %d", err, revision)
	}
	return nil
}

// replaceFile changes the content of a file from old to data in one step.
func replaceFile(path string, old, data []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Mode().Perm()&0o200 == 0 {
		return errors.New("it is read-only")
	}
	if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, old) {
		return errors.Join(errors.New("it was edited meanwhile"), err)
	}
	next, err := os.CreateTemp(filepath.Dir(path), ".keelson-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(next.Name()) }() // it is gone after the rename
	_, err = next.Write(data)
	if err := errors.Join(err, next.Chmod(info.Mode().Perm()), next.Sync(), next.Close()); err != nil {
		return err
	}
	return os.Rename(next.Name(), path)
}
