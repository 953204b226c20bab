package quorumloss

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/testing/faultfs"
)

// TestRecoverFromReplicaRaisesRevision checks that after any fault the revision is raised, or the member still counts as a read
// replica, so that the next recovery raises it.
func TestRecoverFromReplicaRaisesRevision(t *testing.T) {
	disk := vfs.NewCrashableMem()
	members := append(threeMembers(), membership.Member{ID: 4, PeerURLs: []string{"http://m4:2380"}, Learner: true, Replica: true})
	dirFixture{local: 4, members: members, entries: slices.Concat(putEntries(2, "a", "b"), putEntries(3, "c")), applied: 1, commit: 2}.create(t, disk, "d")
	const want = "cluster c1, member 4, 3 keys, revision 1004, voter 4, voters [4], learners [], removed [1 2 3]"
	run := func(disk vfs.FS) error {
		d := DataDir{FS: disk, Path: "d"}
		_, err := Recover(d, Inspect(d), 1000, discardLogger())
		return err
	}
	faultfs.Enumerate(t, faultfs.Work{
		Disk: disk,
		Run:  run,
		Check: func(disk *vfs.MemFS, failed error) error {
			d := DataDir{FS: disk, Path: "d"}
			if Inspect(d).Replica {
				if failed == nil {
					return errors.New("the member is not recovered")
				}
				if err := run(disk); err != nil {
					return err
				}
			}
			got, err := runMember(t, d)
			if err == nil && got != want {
				err = fmt.Errorf("got %s, want %s", got, want)
			}
			return err
		},
		InOrder: true,
	})
}
