package blob

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/moby/sys/mountinfo"

	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

var errUnmounted = errors.New("the file system of the backup is not mounted")

// mount identifies a mounted file system in a way that survives a remount. The zero value is the root file system,
// which cannot disappear.
type mount struct{ fsType, point string }

// mountGuard detects that the file system of a directory has been unmounted. Writes would still succeed then, but would
// land on the disk below the mount point. It does not object to a directory that was merely removed.
type mountGuard struct {
	dir    string
	record string // the file that keeps the mount across restarts; empty if there is none

	mu            sync.Mutex // guards the following
	seen          mount
	loaded, saved bool
}

// rememberIn makes the guard store the mount in a file in stateDir, so that it survives a restart.
func (g *mountGuard) rememberIn(stateDir string) {
	sum := sha256.Sum256([]byte(g.dir))
	g.record = filepath.Join(stateDir, fmt.Sprintf("backup-mount-%x", sum[:8]))
}

// check returns an error if the recorded file system is no longer mounted. Otherwise it records the file system that
// holds the directory now.
func (g *mountGuard) check() error {
	dir := datadir.RealPath(g.dir)
	_, _ = os.Stat(dir + "/.") // makes an automounter mount it
	table, tableErr := mountinfo.GetMounts(nil)
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.load(); err != nil {
		return err
	}
	isSeen := func(m *mountinfo.Info) bool { return g.seen == mount{m.FSType, m.Mountpoint} }
	if g.seen != (mount{}) && !slices.ContainsFunc(table, isSeen) {
		advice := "mount it again"
		if g.record != "" {
			advice += fmt.Sprintf(", or, if the backup has moved on purpose, remove %s and restart", g.record)
		}
		return errors.Join(fmt.Errorf("%w: %s was on the %s file system at %s; %s", errUnmounted, g.dir, g.seen.fsType,
			g.seen.point, advice), tableErr)
	}
	if now := mountOf(dir, table); now != g.seen {
		g.seen, g.saved = now, false
	}
	if !g.saved && g.record != "" {
		g.saved = g.save(table) == nil // a full data disk must not stop the backup: the next call tries again
	}
	return nil
}

func (g *mountGuard) load() error {
	if g.loaded || g.record == "" {
		return nil
	}
	text, err := os.ReadFile(g.record)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil {
		fsType, point, _ := strings.Cut(strings.TrimSuffix(string(text), "\n"), " ")
		if !filepath.IsAbs(point) {
			return fmt.Errorf("%s is damaged: make sure that the file system of %s is mounted, and remove this file",
				g.record, g.dir)
		}
		g.seen = mount{fsType, point}
	}
	g.loaded, g.saved = true, true
	return nil
}

// save replaces the record. A file system that also holds stateDir needs no record, since the record would be unmounted
// with it.
func (g *mountGuard) save(table []*mountinfo.Info) error {
	stateDir := filepath.Dir(g.record)
	if g.seen == (mount{}) || g.seen == mountOf(datadir.RealPath(stateDir), table) {
		return os.RemoveAll(g.record)
	}
	return storage.ReplaceFile(vfs.Default, g.record, fmt.Appendln(nil, g.seen.fsType, g.seen.point))
}

// mountOf returns the mount that contains path, which must have no symbolic links. If several share a mount point, the
// last one hides the others.
func mountOf(path string, table []*mountinfo.Info) (found mount) {
	for _, m := range table {
		if m.Mountpoint != "/" && strings.HasPrefix(path+"/", m.Mountpoint+"/") &&
			len(m.Mountpoint) >= len(found.point) {
			found = mount{m.FSType, m.Mountpoint}
		}
	}
	return found
}
