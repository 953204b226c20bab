package backup

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

// moment is what a member had at a revision.
type moment struct {
	at   int64 // time of the entry in milliseconds since 1970
	hash mvcc.Hash
}

// waitStored waits until the store has everything that is applied, and a base that leads there.
func (m *testMember) waitStored(t testing.TB, store blob.Store) *Catalog {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); time.Sleep(interval) {
		c, err := readCatalog(t.Context(), store, History{testCluster, m.Founded()})
		if errors.Is(err, errStore) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if len(c.bases) == 0 {
			continue
		}
		last := c.bases[len(c.bases)-1].pos
		if chain := c.chain(last); len(chain) > 0 {
			last = chain[len(chain)-1].last
		}
		if last == m.Applied() {
			return c
		}
	}
	t.Fatal("the store does not catch up")
	return nil
}

// TestRestoreToRandomMoments writes random history while it is stored, and restores random revisions and times. The result
// must be equal to a member that was stopped there.
func TestRestoreToRandomMoments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 1), newMemoryStore()
		m.commit(t, &pb.PutRequest{Key: []byte("first")})
		start(t, m.archiver(store, 0))
		m.waitStored(t, store)
		moments := []moment{{m.at, hash(t, m.Machine)}}
		for range 300 {
			before := m.KV().Stats().Rev
			m.commit(t, m.randomOp())
			if m.KV().Stats().Rev > before {
				moments = append(moments, moment{m.at, hash(t, m.Machine)})
			}
		}
		c := m.waitStored(t, store)
		for range 30 {
			want := moments[m.rng.IntN(len(moments))]
			byRevision, r := restored(t, c, store, Target{Revision: want.hash.Rev}, 0)
			if got := hash(t, byRevision); got != want.hash || r.Revision != want.hash.Rev {
				t.Errorf("revision %d: %+v, want %+v; reached %+v", want.hash.Rev, got, want.hash, r)
			}
			// Half a second later nothing else had happened. A compaction may have followed without a new revision.
			byTime, r := restored(t, c, store, Target{Time: time.UnixMilli(want.at + 500)}, 0)
			if got := hash(t, byTime); got != want.hash || r.Time.UnixMilli() != want.at {
				t.Errorf("time %d: %+v, want %+v; reached %+v", want.at, got, want.hash, r)
			}
		}
	})
}

// TestRestoreStopsWithinEntry restores revisions in the middle of an entry with many commands.
func TestRestoreStopsWithinEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 2), newMemoryStore()
		start(t, m.archiver(store, 0))
		m.waitStored(t, store)
		var ops []command.Op
		for _, key := range "abcdef" {
			ops = append(ops, &pb.PutRequest{Key: []byte{byte(key)}})
		}
		m.commit(t, ops...)
		c := m.waitStored(t, store)
		for rev := m.KV().Stats().Rev; rev >= 1; rev-- {
			got, _ := restored(t, c, store, Target{Revision: rev}, 0)
			if s := got.KV().Stats(); s.Rev != rev || s.Keys != int64(rev)-1 {
				t.Errorf("revision %d: revision %d with %d keys", rev, s.Rev, s.Keys)
			}
		}
	})
}

// TestRestoredClusterIsNew checks the identity of a restored member, and that a raised revision compacts everything before.
func TestRestoredClusterIsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 3), newMemoryStore()
		m.commit(t, &pb.PutRequest{Key: []byte("k")}, &pb.LeaseGrantRequest{ID: 5, TTL: 60}, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: pb.AlarmType_NOSPACE})
		start(t, m.archiver(store, 0))
		c := m.waitStored(t, store)
		got, r := restored(t, c, store, Target{}, 1000)
		members := got.Members()
		if members.ClusterID() != 0xc2 || members.LocalID() != 22 || len(members.List()) != 2 || !slices.Equal(got.ConfState().GetVoters(), []uint64{21, 22}) {
			t.Errorf("cluster %x, member %x, members %v, voters %v", members.ClusterID(), members.LocalID(), members.List(), got.ConfState())
		}
		if got.Applied() != (state.Position{Index: 2, Term: 1}) || got.LogID() != 9 || len(got.Leases().List()) != 1 || len(got.Alarms()) != 0 {
			t.Errorf("applied %+v, log %d, leases %v, alarms %v", got.Applied(), got.LogID(), got.Leases().List(), got.Alarms())
		}
		if s := got.KV().Stats(); s.Rev != r.Revision+1000 || s.CompactRev != s.Rev || s.Keys != 1 {
			t.Errorf("%+v after revision %d", s, r.Revision)
		}
	})
}

// TestFoundedAgain founds a cluster a second time with the same settings, so that its ID, indexes and terms are those of the first
// one, and backs it up to the same place. Both can be restored, and neither has anything of the other.
func TestFoundedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemoryStore()
		var want []mvcc.Hash
		for i := range 2 {
			m := newTestMember(t, uint64(11+i))
			stop := start(t, m.archiver(store, 0))
			for range 30 - 10*i { // the second one has fewer entries
				m.commit(t, m.randomOp())
				time.Sleep(interval)
			}
			m.waitStored(t, store)
			stop()
			want = append(want, hash(t, m.Machine))
		}
		all, err := ReadCatalogs(t.Context(), store)
		if err != nil || len(all) != len(want) {
			t.Fatalf("%d backups, %v", len(all), err)
		}
		for i, c := range all {
			got, _ := restored(t, c, store, Target{}, 0)
			if hash(t, got) != want[i] {
				t.Errorf("the restored state of %s differs", c)
			}
			if got.Founded() != 0 {
				t.Errorf("the restored cluster continues the history of %s", c)
			}
		}
	})
}

// TestStoreIsEmptied removes all objects while a member writes. It must begin again, although it could store each new entry.
func TestStoreIsEmptied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 13), newMemoryStore()
		start(t, m.archiver(store, 0))
		m.commit(t, m.randomOp())
		m.waitStored(t, store)
		store.mu.Lock()
		clear(store.objects)
		store.mu.Unlock()
		m.commit(t, m.randomOp())
		if got, _ := restored(t, m.waitStored(t, store), store, Target{}, 0); hash(t, got) != hash(t, m.Machine) {
			t.Error("the restored state differs")
		}
	})
}

// TestExpiryAfterRecovery recovers a cluster from a member that was behind, so that the new history begins at a smaller index
// than the old one had reached. What leads to the present must remain when both are older than the retention.
func TestExpiryAfterRecovery(t *testing.T) {
	day := func(n int) time.Time { return time.UnixMilli(testStart).AddDate(0, 0, n) }
	old, recovered := base{pos: state.Position{Index: 900, Term: 1}, time: day(1)}, base{pos: state.Position{Index: 501, Term: 2}, time: day(2)}
	stale := segment{first: 901, prevTerm: 1, last: state.Position{Index: 950, Term: 1}, time: day(1)}
	needed := segment{first: 502, prevTerm: 2, last: state.Position{Index: 800, Term: 2}, time: day(3)}
	c := Catalog{bases: []base{recovered, old}, segments: []segment{needed, stale}}
	if got, want := c.expired(Retention{{Age: time.Hour}}, stoppedAt(day(10))), []string{old.name(), stale.name()}; !slices.Equal(got, want) {
		t.Errorf("expired are %v, want %v", got, want)
	}
	if got := c.expired(Retention{{Age: time.Hour}}, stoppedAt(day(0))); len(got) != 0 {
		t.Errorf("expired are %v before the first base", got)
	}
}

// TestAnotherMemberTakesOver stops the active member; the next one continues without a new base, and the backup has no gap.
func TestAnotherMemberTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 4), newMemoryStore()
		stop := start(t, m.archiver(store, 0))
		m.commit(t, m.randomOp())
		m.waitStored(t, store)
		start(t, m.archiver(store, 1))
		for range 20 {
			m.commit(t, m.randomOp())
		}
		m.waitStored(t, store)
		stop()
		for range 20 {
			m.commit(t, m.randomOp())
		}
		c := m.waitStored(t, store)
		if len(c.bases) != 1 || len(c.Spans()) != 1 {
			t.Errorf("%d bases, %v", len(c.bases), c.Spans())
		}
		got, _ := restored(t, c, store, Target{}, 0)
		if hash(t, got) != hash(t, m.Machine) {
			t.Error("the restored state differs")
		}
	})
}

// TestStoreFailsAtAnyTime lets random requests fail, while two members want to write.
func TestStoreFailsAtAnyTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 5), newMemoryStore()
		rng := rand.New(rand.NewPCG(5, 5))
		store.fail = func(int) bool { return rng.IntN(3) == 0 }
		for turn := range 2 {
			start(t, m.archiver(store, turn))
		}
		for range 100 {
			m.commit(t, m.randomOp())
			time.Sleep(interval / 10)
		}
		m.waitStored(t, store)
		store.mu.Lock()
		store.fail = nil
		store.mu.Unlock()
		got, _ := restored(t, m.waitStored(t, store), store, Target{}, 0)
		if hash(t, got) != hash(t, m.Machine) {
			t.Error("the restored state differs")
		}
	})
}

// TestTruncatedLogBeginsNewBase stores nothing until the log was truncated.
func TestTruncatedLogBeginsNewBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 6), newMemoryStore()
		stop := start(t, m.archiver(store, 0))
		m.commit(t, m.randomOp())
		m.waitStored(t, store)
		stop()
		for range 10 {
			m.commit(t, m.randomOp())
		}
		if err := m.log.Compact(m.Applied().Index - 2); err != nil {
			t.Fatal(err)
		}
		a := m.archiver(store, 0)
		start(t, a)
		m.commit(t, m.randomOp())
		c := m.waitStored(t, store)
		spans := c.Spans()
		if len(spans) != 2 || !spans[0].To.Before(spans[1].From) {
			t.Errorf("%v", spans)
		}
		time.Sleep(tidyInterval)
		if s := a.Status(); !s.GapFrom.Equal(spans[0].To) || !s.GapTo.Equal(spans[1].From) {
			t.Errorf("the status is %+v, the gap lies between %v", s, spans)
		}
		if got, _ := restored(t, c, store, Target{}, 0); hash(t, got) != hash(t, m.Machine) {
			t.Error("the restored state differs")
		}
	})
}

// TestDamagedObjectIsNamed damages each byte range of each object in turn.
func TestDamagedObjectIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 7), newMemoryStore()
		m.commit(t, m.randomOp())
		stop := start(t, m.archiver(store, 0))
		m.waitStored(t, store)
		m.commit(t, &pb.PutRequest{Key: []byte("k"), Value: []byte("some value")})
		c := m.waitStored(t, store)
		stop()
		for name, whole := range store.objects {
			for i := 0; i < len(whole); i += 7 {
				flipped := slices.Clone(whole)
				flipped[i] ^= 1 << (i % 8)
				for _, bad := range [][]byte{flipped, whole[:i]} {
					store.objects[name] = bad
					_, err := c.Restore(t.Context(), store, Target{}, restoreOptions(vfs.NewMem(), 0))
					if err == nil || !strings.Contains(err.Error(), name) {
						t.Fatalf("%s, damaged at byte %d of %d: %v", name, i, len(whole), err)
					}
				}
			}
			store.objects[name] = whole
		}
	})
}

// TestNothingToRestore asks for what a store does not have.
func TestNothingToRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 8), newMemoryStore()
		if all, err := ReadCatalogs(t.Context(), store); len(all) != 0 || err != nil {
			t.Errorf("%v, %v", all, err)
		}
		m.commit(t, m.randomOp())
		start(t, m.archiver(store, 0))
		c := m.waitStored(t, store)
		_, err := c.Restore(t.Context(), store, Target{Time: time.UnixMilli(testStart - 1000)}, restoreOptions(vfs.NewMem(), 0))
		if !errors.Is(err, ErrNoBackup) || !strings.Contains(err.Error(), "the oldest one is of") {
			t.Error(err)
		}
		newest := m.KV().Stats().Rev
		_, err = c.Restore(t.Context(), store, Target{Revision: newest + 1}, restoreOptions(vfs.NewMem(), 0))
		if !errors.Is(err, ErrNoBackup) || !strings.HasSuffix(err.Error(), fmt.Sprintf(", revision %d", newest)) {
			t.Error(err)
		}
	})
}

// TestStoreThatHangs lets a store accept nothing, without an error, for some minutes.
func TestStoreThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 9), newMemoryStore()
		store.hang = make(chan struct{})
		time.AfterFunc(5*storeTimeout, func() { close(store.hang) })
		m.commit(t, m.randomOp())
		a := m.archiver(store, 0)
		start(t, a)
		time.Sleep(interval)
		m.commit(t, m.randomOp())
		time.Sleep(4 * storeTimeout)
		if lag := a.Status().Lag(); lag < 3*storeTimeout {
			t.Errorf("the store lacks something for %v only", lag)
		}
		m.waitStored(t, store)
		time.Sleep(interval)
		if lag := a.Status().Lag(); lag != 0 {
			t.Errorf("the store has everything, but the lag is %v", lag)
		}
	})
}

// TestLogLosesEntries stores entries that the cluster loses afterwards, because the database with its log is restored from a backup.
// What it writes then is not in the backup before it has a new base.
func TestLogLosesEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost, now, store := newTestMember(t, 15), newTestMember(t, 15), newMemoryStore()
		stop := start(t, lost.archiver(store, 0))
		for range 10 {
			lost.commit(t, lost.randomOp())
		}
		lost.waitStored(t, store)
		stop()
		now.term = 2
		now.commit(t, &pb.PutRequest{Key: []byte("new")})
		a := now.archiver(store, 3)
		start(t, a)
		synctest.Wait()
		if s := a.Status(); s.Stored >= now.Applied().Index {
			t.Errorf("before anything is stored: %+v", s)
		}
		time.Sleep(time.Minute)
		if s := a.Status(); s.Stored != now.Applied().Index || s.Lag() != 0 {
			t.Errorf("after a minute: %+v", s)
		}
		c, err := readCatalog(t.Context(), store, a.life())
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := restored(t, c, store, Target{}, 0); hash(t, got) != hash(t, now.Machine) {
			t.Error("the restored state differs")
		}
	})
}

// TestStatusWhileStoreFails lets every request fail, of the member that writes and of one that does not. Both must say for how
// long something is missing, and that nothing is when the store works again.
func TestStatusWhileStoreFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 14), newMemoryStore()
		writer, other := m.archiver(store, 0), m.archiver(store, 9)
		start(t, writer)
		start(t, other)
		m.commit(t, m.randomOp())
		m.waitStored(t, store)
		time.Sleep(time.Minute)
		w, o := writer.Status(), other.Status()
		if w.Seen, o.Seen = (time.Time{}), (time.Time{}); w != (Status{Writing: true, Stored: m.Applied().Index}) || o != (Status{Stored: m.Applied().Index}) {
			t.Errorf("with everything in the store, the status is %+v and %+v", w, o)
		}
		store.mu.Lock()
		store.fail = func(int) bool { return true }
		store.mu.Unlock()
		time.Sleep(time.Minute)
		m.commit(t, m.randomOp())
		time.Sleep(10 * time.Minute)
		for _, a := range []*Archiver{writer, other} {
			if s := a.Status(); s.Writing || s.Lag() < 8*time.Minute || s.Lag() > 10*time.Minute+sampleInterval {
				t.Errorf("after ten minutes without the store: %+v, lag %v", s, s.Lag())
			}
		}
		store.mu.Lock()
		store.fail = nil
		store.mu.Unlock()
		time.Sleep(5 * time.Minute)
		if writer.Status().Lag() != 0 || other.Status().Lag() != 0 {
			t.Errorf("with everything in the store, the lag is %v and %v", writer.Status().Lag(), other.Status().Lag())
		}
	})
}

// TestOldObjectsAreMergedAndRemoved writes for two days. The number of objects must stay small, every moment within the
// retention must remain, and nothing much older. The clock was years ahead when the cluster was founded.
func TestOldObjectsAreMergedAndRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 10), newMemoryStore()
		a := m.archiver(store, 0)
		a.o.Retention = Retention{{Age: baseInterval / 4}}
		start(t, a)
		var moments []moment
		for range 2 * 24 * 12 {
			m.at = time.Now().UnixMilli()
			m.commit(t, m.randomOp(), m.randomOp())
			moments = append(moments, moment{m.at, hash(t, m.Machine)})
			time.Sleep(5 * time.Minute)
		}
		c := m.waitStored(t, store)
		if span := c.Spans(); len(c.segments)+len(c.bases) > 100 || len(span) != 1 || time.Since(span[0].From) > a.o.Retention[0].Age+baseInterval+tidyInterval {
			t.Errorf("%d segments, %d bases, %v", len(c.segments), len(c.bases), span)
		}
		for range 10 {
			want := moments[len(moments)-1-m.rng.IntN(6*12)]
			got, r := restored(t, c, store, Target{Time: time.UnixMilli(want.at)}, 0)
			if h := hash(t, got); h != want.hash {
				t.Errorf("time %d: %+v, want %+v; reached %+v", want.at, h, want.hash, r)
			}
		}
	})
}

// TestEncryptionIsSwitchedOn continues a backup with encryption. The whole of it can be restored with the key, and nothing that was
// written since can be read without it.
func TestEncryptionIsSwitchedOn(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := envelope.Parse("file://" + key)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		m, memory := newTestMember(t, 14), newMemoryStore()
		stop := start(t, m.archiver(memory, 0))
		m.commit(t, m.randomOp())
		m.waitStored(t, memory)
		stop()
		before, store := hash(t, m.Machine), blob.Encrypted(memory, keys)
		start(t, m.archiver(store, 0))
		m.commit(t, &pb.PutRequest{Key: []byte("k"), Value: []byte("secret")})
		c := m.waitStored(t, store)
		if len(c.Spans()) != 1 {
			t.Errorf("%v: the backup has begun again", c.Spans())
		}
		if got, _ := restored(t, c, store, Target{}, 0); hash(t, got) != hash(t, m.Machine) {
			t.Error("the restored state differs")
		}
		plain := blob.Encrypted(memory, nil)
		if _, err := c.Restore(t.Context(), plain, Target{}, restoreOptions(vfs.NewMem(), 0)); !envelope.IsNoKey(err) {
			t.Errorf("restore without the key: %v", err)
		}
		if got, _ := restored(t, c, plain, Target{Revision: before.Rev}, 0); hash(t, got) != before {
			t.Error("what was written before cannot be restored without the key")
		}
	})
}
