package quorumloss

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// sampleDir is a member's data with entries that are applied, committed and neither.
func sampleDir() dirFixture {
	return dirFixture{local: 1, members: threeMembers(), entries: longLog(2, 30), applied: 20, commit: 22}
}

// TestInspectDoesNotWrite reads a directory on a disk that reports every write.
func TestInspectDoesNotWrite(t *testing.T) {
	fs := vfs.NewMem()
	sampleDir().create(t, fs, "d")
	guarded := errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && fs.PathBase(op.Path) != "LOCK" {
			t.Errorf("a look does %v to %s", op.Kind, op.Path)
		}
		return nil
	}))
	s := Inspect(DataDir{FS: guarded, Path: "d"})
	if s.Problem != nil || !s.LogKnown() {
		t.Fatal(s.Problem)
	}
	if s.Cluster != testClusterID || s.ID != 1 || s.Label() != "m1" || s.Applied != 21 || s.Commit != 23 || s.Last.Index != 31 || s.Last.Term != 2 ||
		s.Revision != 21 || s.Written.IsZero() || len(s.Members) != 3 || s.Learner || s.Removed {
		t.Errorf("%+v", s)
	}
}

// TestInspectReportsProblems reads directories with various defects and checks the reported problem.
func TestInspectReportsProblems(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(t *testing.T, fs vfs.FS, d DataDir)
		says  string
		known bool // the member can still be identified
	}{
		"nothing there": {func(t *testing.T, fs vfs.FS, d DataDir) { must(t, fs.RemoveAll(d.Path)) }, "no such directory", false},
		"empty": {func(t *testing.T, fs vfs.FS, d DataDir) {
			must(t, fs.RemoveAll(d.Path))
			must(t, fs.MkdirAll(d.Path, 0o700))
		}, "no data of a member", false},
		"etcd's": {func(t *testing.T, fs vfs.FS, d DataDir) {
			must(t, fs.RemoveAll(d.Path))
			must(t, fs.MkdirAll(fs.PathJoin(d.Path, "member", "snap"), 0o700))
			must(t, storage.WriteFile(fs, d.StateDir(), nil))
		}, "the data of an etcd", false},
		"no log": {func(t *testing.T, fs vfs.FS, d DataDir) { must(t, fs.RemoveAll(d.LogDir())) }, "--wal-dir", true},
		"another's log": {func(t *testing.T, fs vfs.FS, d DataDir) {
			other := dirFixture{local: 2, members: threeMembers(), entries: longLog(2, 30), applied: 20, commit: 22}.create(t, fs, "other")
			must(t, fs.RemoveAll(d.LogDir()))
			must(t, fs.Rename(other.LogDir(), d.LogDir()))
		}, "belongs to another member's state", true},
		"an old log": {func(t *testing.T, fs vfs.FS, d DataDir) {
			other := dirFixture{local: 1, members: threeMembers(), entries: longLog(2, 5), applied: 5, commit: 5}.create(t, fs, "other")
			must(t, fs.RemoveAll(d.LogDir()))
			must(t, fs.Rename(other.LogDir(), d.LogDir()))
		}, "do not belong together", true},
		"a damaged log": {func(t *testing.T, fs vfs.FS, d DataDir) {
			f, err := fs.OpenReadWrite(fs.PathJoin(d.LogDir(), "0000000000000001.log"), vfs.WriteCategoryUnspecified)
			must(t, err)
			_, err = f.WriteAt([]byte("damage"), 4400)
			must(t, errors.Join(err, f.Close()))
		}, "raft log is damaged", true},
		"in use": {func(t *testing.T, fs vfs.FS, d DataDir) {
			e, err := storage.Open(storage.Options{FS: fs, Dir: d.StateDir()})
			must(t, err)
			t.Cleanup(func() { must(t, e.Close()) })
		}, "stop the member", false},
		"a log in use": {func(t *testing.T, fs vfs.FS, d DataDir) {
			l, err := raftlog.Open(raftlog.Options{FS: fs, Dir: d.LogDir()})
			must(t, err)
			t.Cleanup(func() { must(t, l.Close()) })
		}, "stop the member", true},
		"a copy waits": {func(t *testing.T, fs vfs.FS, d DataDir) {
			copied := dirFixture{local: 1, members: threeMembers(), entries: longLog(2, 60), applied: 60, commit: 60}.create(t, fs, "copied")
			must(t, fs.Rename(copied.StateDir(), storage.SnapshotReadyDir(d.StateDir())))
		}, "start the member once", true},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			d := sampleDir().create(t, fs, "d")
			c.spoil(t, fs, d)
			s := Inspect(d)
			if s.Problem == nil || !strings.Contains(s.Problem.Error(), c.says) || s.LogKnown() {
				t.Errorf("the problem is %v", s.Problem)
			}
			if known := s.ID == 1 && s.Cluster == testClusterID && s.Name == "m1"; known != c.known {
				t.Errorf("%+v", s)
			}
			if name == "a copy waits" && s.Commit != 61 {
				t.Errorf("a copy that waits has entry 61 at its end, and the member is told to know of %d", s.Commit)
			}
			if _, err := Recover(d, s, 0, discardLogger()); err == nil {
				t.Error("it was rebuilt")
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestCopyDataDirEqualsOriginal copies a directory, also without hard links and over the remains of an
// interrupted copy, and then recovers from the original. The copy must equal the original before the recovery
// and be usable in its place.
func TestCopyDataDirEqualsOriginal(t *testing.T) {
	for name, wrap := range map[string]func(vfs.FS) vfs.FS{
		"with links":    func(fs vfs.FS) vfs.FS { return fs },
		"without links": func(fs vfs.FS) vfs.FS { return noLinkFS{fs} },
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			d := sampleDir().create(t, fs, "d")
			must(t, fs.Rename(d.LogDir(), "elsewhere"))
			d.WALDir = "elsewhere"
			must(t, fs.MkdirAll("b"+unfinishedSuffix+"/member/snap/db/old", 0o700))
			before := Inspect(d)
			d.FS = wrap(fs)
			must(t, CopyDataDir(d, "b", storage.DiskReserve))
			if err := CopyDataDir(d, "b", storage.DiskReserve); err == nil {
				t.Error("a backup was made over another one")
			}
			_, err := Recover(d, before, 0, discardLogger())
			must(t, err)
			copied := DataDir{FS: fs, Path: "b"}
			if got := Inspect(copied); !got.sameData(before) || got.Problem != nil {
				t.Fatalf("it was %+v and the copy is %+v", before, got)
			}
			_, err = Recover(copied, Inspect(copied), 0, discardLogger())
			must(t, err)
			if got, err := runMember(t, copied); err != nil || got != "cluster c1, member 1, 1 keys, revision 31, voter 1, voters [1], learners [], removed [2 3]" {
				t.Errorf("the copy holds %s, %v", got, err)
			}
			names, err := fs.List("b")
			must(t, err)
			if len(names) != 1 {
				t.Errorf("the copy has %v inside", names)
			}
		})
	}
}

// noLinkFS is a file system without hard links.
type noLinkFS struct{ vfs.FS }

func (noLinkFS) Link(string, string) error { return errors.New("not here") }

// fullDiskFS is a disk with 1 MiB of free space.
type fullDiskFS struct{ noLinkFS }

func (fullDiskFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 1 << 20}, nil
}

func TestCopyDataDirOnFullDiskLeavesNoFiles(t *testing.T) {
	fs := vfs.NewMem()
	d := sampleDir().create(t, fs, "d")
	d.FS = fullDiskFS{noLinkFS{fs}}
	if err := CopyDataDir(d, "b", storage.DiskReserve); !errors.Is(err, storage.ErrDiskSpace) {
		t.Errorf("a backup on a full disk: %v", err)
	}
	names, err := fs.List("")
	must(t, err)
	if len(names) != 1 {
		t.Errorf("it left %v", names)
	}
	if s := Inspect(d); s.ID != membership.ID(1) || s.Problem != nil {
		t.Errorf("afterwards the member is %+v", s)
	}
}
