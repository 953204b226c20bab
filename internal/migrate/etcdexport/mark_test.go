package etcdexport

import (
	"bytes"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/keelson-db/keelson/internal/raft/quorumloss"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

// newDataDirs returns two empty directories on a file system.
func newDataDirs(t *testing.T, disk vfs.FS) []quorumloss.DataDir {
	t.Helper()
	dirs := []quorumloss.DataDir{{FS: disk, Path: "/a"}, {FS: disk, Path: "/b"}}
	for _, d := range dirs {
		if err := d.Create(); err != nil {
			t.Fatal(err)
		}
	}
	return dirs
}

// TestMarksSurviveACrash marks two directories, twice, and loses everything that was not synced. Both exports are
// named, and removing the file makes the directory usable again.
func TestMarksSurviveACrash(t *testing.T) {
	disk := vfs.NewCrashableMem()
	dirs := newDataDirs(t, disk)
	if root, err := disk.OpenDir("/"); err != nil || root.Sync() != nil {
		t.Fatal("sync /")
	}
	for _, to := range []string{"/first", "/second"} {
		if _, err := markAll(dirs, to); err != nil {
			t.Fatal(err)
		}
	}
	after := disk.CrashClone(vfs.CrashCloneCfg{})
	for _, d := range dirs {
		err := CheckNotExported(datadir.Dir{FS: after, Path: d.Path})
		if err == nil || !strings.Contains(err.Error(), "to /first at 2") || !strings.Contains(err.Error(), "and to /second at 2") ||
			!strings.Contains(err.Error(), `"rm `+d.File(datadir.ExportMarker)+`"`) {
			t.Errorf("%s: %v", d.Path, err)
		}
		if err := after.Remove(d.File(datadir.ExportMarker)); err != nil {
			t.Fatal(err)
		}
		if err := CheckNotExported(datadir.Dir{FS: after, Path: d.Path}); err != nil {
			t.Error(err)
		}
	}
}

// TestUndoRestoresMarks lets each file operation fail in turn. Afterwards an earlier mark is unchanged, and a
// directory without one has none.
func TestUndoRestoresMarks(t *testing.T) {
	failures := 0
	for n := int32(0); ; n++ {
		disk := vfs.NewMem()
		dirs := newDataDirs(t, disk)
		if _, err := markAll(dirs[:1], "/first"); err != nil {
			t.Fatal(err)
		}
		before, err := storage.ReadFile(disk, "/a/member/"+datadir.ExportMarker)
		if err != nil {
			t.Fatal(err)
		}
		failing := errorfs.Wrap(disk, errorfs.ErrInjected.If(errorfs.OnIndex(n)))
		dirs[0].FS, dirs[1].FS = failing, failing
		marks, err := markAll(dirs, "/second")
		if err == nil {
			break
		}
		failures++
		if err := undo(marks); err != nil {
			t.Fatal(err)
		}
		if now, err := storage.ReadFile(disk, "/a/member/"+datadir.ExportMarker); err != nil || !bytes.Equal(now, before) {
			t.Errorf("after failure %d, the mark is %q and was %q: %v", n, now, before, err)
		}
		if names, err := disk.List("/b/member"); err != nil || len(names) != 2 { // snap and wal
			t.Errorf("after failure %d, there is %v: %v", n, names, err)
		}
	}
	if failures < 10 {
		t.Errorf("%d operations failed, want 10 or more", failures)
	}
}
