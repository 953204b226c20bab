package keycmd

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// notePath returns the path of a note in the user's cache directory, which holds the revision at which the file was
// last imported. The note lets the next import of the file tell its own earlier changes from those of other clients.
// Losing it only makes an import more cautious.
func (im *importer) notePath() (string, error) {
	if info, err := os.Stat(im.path); im.path == "-" || err != nil || !info.Mode().IsRegular() {
		return "", errors.New("it is not a regular file")
	}
	path, err := filepath.Abs(im.path)
	if err != nil {
		return "", err
	}
	dir, err := os.UserCacheDir()
	name := sha256.Sum256(fmt.Appendf(nil, "%s %d %s", im.file.Cluster, im.file.Revision, path))
	return filepath.Join(dir, "keelson", "imports", fmt.Sprintf("%x", name)), err
}

// baseRevision returns the last revision at which the store is known to have agreed with the file.
func (im *importer) baseRevision(s *snapshot) int64 {
	path, err := im.notePath()
	if err != nil {
		return im.file.Revision
	}
	note, _ := os.ReadFile(path)
	if noted, err := strconv.ParseInt(string(note), 10, 64); err == nil && noted <= s.revision {
		return max(noted, im.file.Revision)
	}
	return im.file.Revision
}

// noteImport writes the note of notePath, with the revision since which the store has agreed with the file. applied is
// the revision of the import's last write, or 0 if it wrote nothing.
func (im *importer) noteImport(ctx context.Context, x *cmdline.Connection, base, applied int64) error {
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
	if revision <= base {
		return nil
	}
	path, err := im.notePath()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = os.WriteFile(path, strconv.AppendInt(nil, revision, 10), 0o600)
	}
	if err != nil {
		return fmt.Errorf("%w; set its revision to %d", err, revision)
	}
	return nil
}
