package quorumloss

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/testing/faultfs"
)

// TestRecoverWithDiskFaults checks that a member is unchanged or recovered, and that a second Recover succeeds.
func TestRecoverWithDiskFaults(t *testing.T) {
	disk := vfs.NewCrashableMem()
	c := recoveryCases()["a voter"]
	c.dir.create(t, disk, "d")
	faultfs.Enumerate(t, faultfs.Work{
		Disk: disk,
		Run: func(disk vfs.FS) error {
			d := DataDir{FS: disk, Path: "d"}
			_, err := Recover(d, Inspect(d), 0, discardLogger())
			return err
		},
		Check: func(disk *vfs.MemFS, err error) error {
			which, wrong := oldOrNew(t, c.dir, DataDir{FS: disk, Path: "d"}, c.want, false)
			if wrong == nil && err == nil && which != "new" {
				return errors.New("the member is not recovered")
			}
			return wrong
		},
		InOrder: true,
	})
}

// TestCopyDataDirWithDiskFaults checks that a copy is complete when it has its name, and that the original never changes.
func TestCopyDataDirWithDiskFaults(t *testing.T) {
	disk := vfs.NewCrashableMem()
	original := Inspect(sampleDir().create(t, disk, "d"))
	faultfs.Enumerate(t, faultfs.Work{
		Disk: disk,
		Run:  func(disk vfs.FS) error { return CopyDataDir(DataDir{FS: disk, Path: "d"}, "copy", 0) },
		Check: func(disk *vfs.MemFS, err error) error {
			there, serr := storage.Exists(disk, "copy")
			if serr == nil && !there {
				if err == nil {
					return errors.New("there is no copy")
				}
				serr = CopyDataDir(DataDir{FS: disk, Path: "d"}, "copy", 0)
			}
			if serr != nil {
				return serr
			}
			for _, path := range []string{"d", "copy"} {
				if got := Inspect(DataDir{FS: disk, Path: path}); got.Problem != nil || !got.sameData(original) {
					return fmt.Errorf("%s is %+v, and was %+v: %w", path, got, original, got.Problem)
				}
			}
			return nil
		},
		InOrder: true,
	})
}
