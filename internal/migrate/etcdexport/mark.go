package etcdexport

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/raft/quorumloss"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

// CheckNotExported returns an error if the data directory is marked as exported, that is, if it has the file
// datadir.ExportMarker in either the current or the flat layout. Each line of the file names the target and the time of
// one export, worded as the error message shows it. The caller must hold the lock on the directory's state, so that no
// export can mark it after the check.
func CheckNotExported(d datadir.Dir) error {
	if err := checkMark(d.FS, d.File(datadir.ExportMarker)); err != nil {
		return err
	}
	return checkMark(d.FS, d.Flat().File(datadir.ExportMarker))
}

func checkMark(disk vfs.FS, path string) error {
	text, err := storage.ReadFile(disk, path)
	if err != nil || len(text) == 0 {
		return err
	}
	exports := strings.ReplaceAll(strings.TrimSpace(string(text)), "\n", ", and to ")
	return fmt.Errorf("this member's data was exported for etcd to %s; writes that etcd has accepted since are missing here, so this member does not start. "+
		"To continue with etcd's data, stop the etcd and start Keelson on the etcd's data directory. "+
		"If no client has written to etcd, continue here: run \"rm %s\" and start Keelson again", exports, path)
}

// mark is the mark of one data directory, and its content before this export.
type mark struct {
	fs     vfs.FS
	path   string
	before []byte
}

// markAll marks data directories as exported, durably. It returns the marks also if there is an error.
func markAll(from []quorumloss.DataDir, to string) (marks []mark, err error) {
	if to, err = filepath.Abs(to); err != nil {
		return nil, err
	}
	line := fmt.Sprintf("%s at %s\n", to, time.Now().UTC().Format(time.RFC3339))
	for _, p := range from {
		if p, _, err = p.Locate(); err != nil {
			return marks, err
		}
		m := mark{fs: p.FS, path: p.File(datadir.ExportMarker)}
		if m.before, err = storage.ReadFile(m.fs, m.path); err != nil {
			return marks, err
		}
		marks = append(marks, m)
		if err := storage.ReplaceFile(m.fs, m.path, slices.Concat(m.before, []byte(line))); err != nil {
			return marks, fmt.Errorf("mark %s as exported: %w", p.Path, err)
		}
	}
	return marks, nil
}

// undo durably restores what the marks were before.
func undo(marks []mark) (err error) {
	for _, m := range marks {
		if len(m.before) > 0 {
			err = errors.Join(err, storage.ReplaceFile(m.fs, m.path, m.before))
			continue
		}
		if e := m.fs.Remove(m.path); !errors.Is(e, fs.ErrNotExist) {
			err = errors.Join(err, e, storage.SyncDir(m.fs, m.fs.PathDir(m.path)))
		}
	}
	return err
}
