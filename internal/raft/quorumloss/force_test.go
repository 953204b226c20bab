package quorumloss

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
	"github.com/keelson-db/keelson/internal/testing/testseed"
)

// recoveryCases returns members that are left of a cluster, and the state that each must have after Recover.
func recoveryCases() map[string]struct {
	dir  dirFixture
	want string
} {
	learner := append(threeMembers(), membership.Member{ID: 4, PeerURLs: []string{"http://m4:2380"}, Learner: true})
	lines := slices.Concat(putEntries(2, "a", "b", "c"), putEntries(3, "d", "e"))
	type scenario = struct {
		dir  dirFixture
		want string
	}
	return map[string]scenario{
		"a voter": {
			dirFixture{local: 1, members: threeMembers(), entries: lines, applied: 2, commit: 3},
			"cluster c1, member 1, 5 keys, revision 6, voter 1, voters [1], learners [], removed [2 3]",
		},
		"a voter whose state has everything": {
			dirFixture{local: 1, members: threeMembers(), entries: lines, applied: 5, commit: 5, compacted: 3},
			"cluster c1, member 1, 5 keys, revision 6, voter 1, voters [1], learners [], removed [2 3]",
		},
		"a learner": {
			dirFixture{local: 4, members: learner, entries: lines, applied: 1, commit: 2},
			"cluster c1, member 4, 5 keys, revision 6, voter 4, voters [4], learners [], removed [1 2 3]",
		},
		"changes in the log": {
			dirFixture{local: 1, members: threeMembers(), applied: 1, commit: 2, entries: slices.Concat(
				putEntries(2, "a"), []testEntry{changeEntry(2, command.AddLearner, 5), changeEntry(2, command.RemoveMember, 3), changeEntry(2, command.AddVoter, 2)}, putEntries(2, "b"))},
			"cluster c1, member 1, 2 keys, revision 3, voter 1, voters [1], learners [], removed [2 3 5]",
		},
		"removed by entries that it has not applied": {
			dirFixture{local: 1, members: threeMembers(), applied: 1, commit: 2, entries: slices.Concat(
				putEntries(2, "a"), []testEntry{changeEntry(2, command.RemoveMember, 1)}, putEntries(2, "b"), []testEntry{changeEntry(3, command.RemoveMember, 1)}, putEntries(3, "c"))},
			"cluster c1, member 1, 3 keys, revision 4, voter 1, voters [1], learners [], removed [2 3]",
		},
		"promoted in the log": {
			dirFixture{local: 4, members: learner, applied: 1, commit: 1, entries: slices.Concat(
				putEntries(2, "a"), []testEntry{changeEntry(2, command.PromoteMember, 4), changeEntry(2, command.RemoveMember, 2)})},
			"cluster c1, member 4, 1 keys, revision 2, voter 4, voters [4], learners [], removed [1 2 3]",
		},
		"the others removed, but not for certain": {
			dirFixture{local: 1, members: threeMembers(), applied: 1, commit: 1, entries: slices.Concat(
				putEntries(2, "a"), []testEntry{changeEntry(2, command.RemoveMember, 3), changeEntry(2, command.RemoveMember, 2)})},
			"cluster c1, member 1, 1 keys, revision 2, voter 1, voters [1], learners [], removed [2 3]",
		},
	}
}

// TestRecoveredMemberServesAllLogEntries recovers a cluster from each kind of survivor and starts it: it must serve
// everything that its log held. A second Recover must change nothing.
func TestRecoveredMemberServesAllLogEntries(t *testing.T) {
	for name, s := range recoveryCases() {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			d := s.dir.create(t, fs, "d")
			before := Inspect(d)
			r, err := Recover(d, before, 0, discardLogger())
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(name, "for certain") && len(r.Removed)+1 != len(before.Members) {
				t.Errorf("removed %v of %v", r.Removed, before.Members)
			}
			once := Inspect(d)
			if once.Last.Index > before.Last.Index && once.Last.Term <= before.Last.Term {
				t.Errorf("its own entries have term %d, and a leader's had term %d", once.Last.Term, before.Last.Term)
			}
			if again, err := Recover(d, once, 0, discardLogger()); err != nil || len(again.Removed) > 0 {
				t.Fatalf("once more it removes %v: %v", again, err)
			}
			if twice := Inspect(d); twice.Last != once.Last || twice.Commit != once.Commit || once.Commit != once.Last.Index || once.Applied != once.Commit {
				t.Errorf("it was %+v, and once more made it %+v", once, twice)
			}
			for range 2 { // the second start is an ordinary one
				if got, err := runMember(t, d); err != nil || got != s.want {
					t.Fatalf("got  %s, %v\nwant %s", got, err, s.want)
				}
			}
		})
	}
}

// TestRecoverIsAtomicAcrossCrashes simulates a crash before each disk operation of Recover. The
// crash must leave either the unchanged member or the recovered one with all data, and another Recover must
// succeed on both.
func TestRecoverIsAtomicAcrossCrashes(t *testing.T) {
	for name, s := range recoveryCases() {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // the cases mostly wait for elections
			seen := crashDuringRecovery(t, s.dir, s.want)
			if seen["old"] < 2 || seen["new"] < 2 {
				t.Errorf("crashes left %v: they were not where they matter", seen)
			}
		})
	}
}

func crashDuringRecovery(t *testing.T, d dirFixture, want string) map[string]int {
	mem := vfs.NewCrashableMem()
	var mu sync.Mutex // the storage engine writes from other goroutines too
	rng := rand.New(rand.NewPCG(testseed.New(t), 1))
	seen := map[string]int{}
	begun := false
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsRead || !begun || t.Failed() {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		// Keep all unsynced data or none of it: the storage engine relies on a disk that keeps the order of
		// new names.
		p := DataDir{FS: mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100 * rng.IntN(2), RNG: rng}), Path: "d"}
		which, err := oldOrNew(t, d, p, want, rng.IntN(4) == 0)
		if err != nil {
			t.Error(err)
		}
		seen[which]++
		return nil
	}))
	p := d.create(t, fs, "d")
	before := Inspect(p)
	begun = true
	if _, err := Recover(p, before, 0, discardLogger()); err != nil {
		t.Fatal(err)
	}
	mu.Lock()
	defer mu.Unlock()
	return seen
}

// oldOrNew reports whether a crash has left the old or the new state, and fails on anything else. With start
// it also runs the member, which is much slower than reading its directory.
func oldOrNew(t *testing.T, d dirFixture, p DataDir, want string, start bool) (which string, err error) {
	t.Helper()
	s := Inspect(p)
	if s.Problem != nil {
		return "", fmt.Errorf("a crash left a directory that cannot be read: %w", s.Problem)
	}
	which = "new"
	if s.Commit < s.Last.Index || describeMembers(s.Members) != fmt.Sprintf("voter %d", d.local) {
		which = "old"
		if s.Last != (state.Position{Index: uint64(len(d.entries)) + 1, Term: d.entries[len(d.entries)-1].term}) || s.Commit > max(uint64(d.commit), uint64(d.applied))+1 {
			return "", fmt.Errorf("a crash left neither the old nor the new: %+v", s)
		}
		if _, err := Recover(p, s, 0, discardLogger()); err != nil {
			return "", fmt.Errorf("a second try: %w", err)
		}
	}
	if !start {
		return which, nil
	}
	if got, err := runMember(t, p); err != nil || got != want {
		return "", fmt.Errorf("a crash that left the %s led to\n%s, %w\nwant\n%s", which, got, err, want)
	}
	return which, nil
}

// TestRecoverRefusesUnusableMembers checks that Recover refuses members that it cannot use and does not change
// them.
func TestRecoverRefusesUnusableMembers(t *testing.T) {
	fs := vfs.NewMem()
	gone := dirFixture{local: 1, members: threeMembers(), applied: 2, commit: 2, entries: append(putEntries(2, "a"), changeEntry(2, command.RemoveMember, 1))}.create(t, fs, "gone")
	s := Inspect(gone)
	if !s.Removed {
		t.Errorf("a removed member is shown as %+v", s)
	}
	if _, err := Recover(gone, s, 0, discardLogger()); !errors.Is(err, ErrRemoved) {
		t.Errorf("a removed member: %v", err)
	}
	if got := Inspect(gone); !got.sameData(s) {
		t.Errorf("a removed member was changed: %+v", got)
	}
	busy := dirFixture{local: 1, members: threeMembers(), applied: 1, commit: 1, entries: putEntries(2, "a")}.create(t, fs, "busy")
	s = Inspect(busy)
	l, err := raftlog.Open(raftlog.Options{FS: fs, Dir: busy.LogDir()})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Recover(busy, s, 0, discardLogger()); err == nil || !strings.Contains(err.Error(), "stop the member") {
		t.Errorf("a member that runs: %v", err)
	}
	appendTo(t, l, []*raftpb.Entry{putEntries(2, "x")[0].encode(t, 3)}, nil)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Recover(busy, s, 0, discardLogger()); !errors.Is(err, ErrChanged) {
		t.Errorf("a member that ran meanwhile: %v", err)
	}
}
