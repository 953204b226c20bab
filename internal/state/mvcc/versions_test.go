package mvcc

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/testing/storagetest"
)

// msPerRev is the time between two revisions in the tests (milliseconds).
const msPerRev = 1000

// testPolicy keeps the last 100 revisions, only the last 30 of keys that begin with c, and nothing of those with b.
func testPolicy() archive.Policy {
	return archive.Policy{MaxBytes: 1 << 40, Retentions: []archive.Retention{
		{Keep: 100 * msPerRev}, {Prefix: "c", Keep: 30 * msPerRev}, {Prefix: "b"},
	}}
}

// keptSince returns the oldest revision whose state testPolicy has kept for a key.
func (w *modelFixture) keptSince(key string) Rev {
	switch {
	case strings.HasPrefix(key, "b"):
		return w.model.compact
	case strings.HasPrefix(key, "c"):
		return min(w.expired-30, w.model.compact)
	}
	return min(w.expired-100, w.model.compact)
}

// expire removes what is too old now, in small steps.
func (w *modelFixture) expire() {
	for done := false; !done; {
		var err error
		done, err = w.store.ExpireHistory(archive.At(int64(w.model.rev)*msPerRev), 10)
		w.must(err)
	}
	w.expired = w.model.rev
}

func decodeKV(t testing.TB, v Version) *mvccpb.KeyValue {
	t.Helper()
	if v.Record == nil {
		return nil
	}
	kv := new(mvccpb.KeyValue)
	if err := proto.Unmarshal(v.Record, kv); err != nil {
		t.Fatal(err)
	}
	return kv
}

// compareVersions compares all versions of a key. The oldest ones may be gone.
func (w *modelFixture) compareVersions(h *HistoryView, key string) {
	var want []change // the last change of each revision, newest first
	for _, c := range slices.Backward(w.model.changes) {
		if string(c.kv.Key) == key && (len(want) == 0 || want[len(want)-1].pos.Rev != c.pos.Rev) {
			want = append(want, c)
		}
	}
	var got []Version
	w.must(h.Versions([]byte(key), h.Rev+1, func(v Version) bool {
		if len(got) > 0 && got[len(got)-1].Pos.Rev == v.Pos.Rev {
			return true // replaced within its revision
		}
		if len(got) >= len(want) || want[len(got)].pos != v.Pos || want[len(got)].del != v.Delete ||
			!v.Delete && !proto.Equal(decodeKV(w.t, v), want[len(got)].kv) || v.Time != int64(v.Pos.Rev)*msPerRev || v.Author != 7 {
			w.t.Fatalf("version %d of %q is %+v, want %+v", len(got), key, v, want)
		}
		got = append(got, v)
		return true
	}))
	for i := len(got); i < len(want); i++ {
		removed := want[i].pos.Rev // a deletion expires with its own time, a value with that of the change that replaced it
		if !want[i].del && i > 0 {
			removed = want[i-1].pos.Rev
		}
		if i == 0 && !want[i].del || removed > w.keptSince(key) {
			w.t.Fatalf("%q has only %d versions, but that of revision %d was removed at %d", key, len(got), want[i].pos.Rev, removed)
		}
	}
}

// compareChanges compares what differs between two random revisions.
func (w *modelFixture) compareChanges(h *HistoryView) {
	key, end := w.keyRange()
	to := Rev(1 + w.rng.IntN(int(w.model.rev)))
	from := Rev(1 + w.rng.IntN(int(to)))
	changes, unknown, err := h.Changes(w.t.Context(), []byte(key), []byte(end), from, to)
	if errors.Is(err, ErrCompacted) {
		if from >= w.keptSince("") && from >= w.keptSince("b") && from >= w.keptSince("c") {
			w.t.Fatalf("changes of %q..%q from %d to %d are gone, although they were kept", key, end, from, to)
		}
		return
	}
	w.must(err)
	found := map[string]bool{}
	for _, c := range changes {
		found[c.Key] = true
		var before, after Version
		if c.First.Prev != (Pos{}) {
			before, err = h.Load(c.Key, c.First.Prev, c.First.Pos)
			w.must(err)
		}
		if !c.Last.Delete {
			after, err = h.Load(c.Key, c.Last.Pos, c.Next)
			w.must(err)
		}
		if was, is := w.model.states[from][c.Key], w.model.states[to][c.Key]; !proto.Equal(decodeKV(w.t, before), was) || !proto.Equal(decodeKV(w.t, after), is) {
			w.t.Fatalf("%q from %d to %d: %v, %v, want %v, %v", c.Key, from, to, before, after, was, is)
		}
	}
	for _, c := range w.model.changes {
		name := string(c.kv.Key)
		known := !slices.ContainsFunc(unknown, func(p string) bool { return strings.HasPrefix(name, p) })
		if c.pos.Rev > from && c.pos.Rev <= to && inRange(name, key, end) && known && !found[name] {
			w.t.Fatalf("%q changed at %v and is not among the changes from %d to %d; unknown: %q", name, c.pos, from, to, unknown)
		}
	}
}

func TestHistoryMatchesModel(t *testing.T) { storagetest.OnEachStore(t, testHistory) }

func testHistory(t *testing.T, disk storagetest.Disk) {
	for seed := range seeds(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := newModelFixture(t, disk, seed, Options{Archive: testPolicy()})
			for i := range 300 {
				w.applyGroup()
				if w.rng.IntN(4) == 0 {
					w.runGC()
				}
				if w.rng.IntN(20) == 0 {
					w.expire()
				}
				if i%67 == 66 {
					w.restart()
				}
				h, err := w.store.History()
				w.must(err)
				w.compareVersions(h, w.key())
				w.compareChanges(h)
				w.must(h.Close())
			}
			w.expireAll()
		})
	}
}

// expireAll removes the whole archive and checks that nothing of it is left.
func (w *modelFixture) expireAll() {
	for done := false; !done; {
		var err error
		done, err = w.store.ExpireHistory(archive.At(math.MaxInt64), 100)
		w.must(err)
	}
	for table, key := range map[string][]byte{
		"changes": storage.AppendChangeKey(nil, 0, 0), "replaced": storage.AppendReplacedKey(nil, 0, 0), "deletions": storage.AppendDeletionKey(nil, "", 0, 0),
	} {
		it, err := w.engine.Iter(key[:1], []byte{key[0] + 1})
		w.must(err)
		if it.First() {
			w.t.Errorf("%s has %x left", table, it.Key())
		}
		w.must(it.Close())
	}
	if n := w.store.Stats().ArchiveBytes; n != 0 {
		w.t.Errorf("an empty archive counts for %d bytes", n)
	}
}

func TestArchiveIsBounded(t *testing.T) {
	const limit = 20_000
	d := newFixture(t, Options{Archive: archive.Policy{Retentions: []archive.Retention{{Keep: math.MaxInt64 / 2}}, MaxBytes: limit}})
	for i := range 100 {
		d.group(func(w *Writer) {
			w.SetAuthor(1, 0)
			tx := w.NewTx()
			tx.Put([]byte("k"), fmt.Appendf(nil, "%01000d", i), 0)
			tx.End()
		})
	}
	d.compact(100)
	if _, done, err := d.store.GC(t.Context(), 1000); !done || err != nil {
		t.Fatal(done, err)
	}
	if n := d.store.Stats().ArchiveBytes; n < limit || n > 2*limit {
		t.Fatalf("the last of 98 versions count for %d bytes", n) // the others would not have fitted
	}
	for done := false; !done; {
		var err error
		if done, err = d.store.ExpireHistory(archive.At(2), 10); err != nil {
			t.Fatal(err)
		}
	}
	if n := d.store.Stats().ArchiveBytes; n > limit || n < limit-2000 {
		t.Errorf("%d bytes are left", n)
	}
	h, err := d.store.History()
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	for from, want := range map[Rev]error{99: nil, 90: nil, 50: ErrCompacted} {
		if _, _, err := h.Changes(t.Context(), []byte("k"), nil, from, 100); !errors.Is(err, want) {
			t.Errorf("changes since %d: %v", from, err)
		}
	}
}

// TestArchiveAfterSkippedRevisions compacts a store that was restored with a higher revision: the many revisions in between have no
// changes that could fill the archive.
func TestArchiveAfterSkippedRevisions(t *testing.T) {
	o := Options{Archive: archive.Policy{Retentions: []archive.Retention{{Keep: math.MaxInt64 / 2}}, MaxBytes: 1 << 30}}
	d := newFixture(t, o)
	const versions = 10
	for i := range versions {
		d.group(func(w *Writer) {
			w.SetAuthor(1, 0)
			tx := w.NewTx()
			tx.Put([]byte("k"), fmt.Append(nil, i), 0)
			tx.End()
		})
	}
	b := d.engine.NewBatch()
	defer b.Close()
	for _, name := range []string{storage.MetaRevision, storage.MetaCompact} { // as state.Refound does
		b.SetMetaInt(name, 1_000_000_000)
	}
	if err := d.engine.Commit(b); err != nil {
		t.Fatal(err)
	}
	s, err := Open(d.engine, o)
	if err != nil {
		t.Fatal(err)
	}
	if _, done, err := s.GC(t.Context(), 1000); !done || err != nil {
		t.Fatal(done, err)
	}
	h, err := s.History()
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	found := 0
	if err := h.Versions([]byte("k"), h.Rev+1, func(Version) bool { found++; return true }); err != nil || found != versions {
		t.Errorf("%d of %d versions are left, %v", found, versions, err)
	}
}

// TestArchiveIsInvisible applies the same random commands to a store with an archive and to one without, and compares what
// other members, the quota and clients see.
func TestArchiveIsInvisible(t *testing.T) { storagetest.OnEachStore(t, testInvisible) }

func testInvisible(t *testing.T, disk storagetest.Disk) {
	kept := int64(0)
	for seed := range seeds(5) {
		both := [2]*modelFixture{}
		for i, policy := range []archive.Policy{{}, testPolicy()} {
			both[i] = newModelFixture(t, disk, seed, Options{Archive: policy})
		}
		plain, archived := both[0], both[1]
		steps := rand.New(rand.NewPCG(seed, 2))
		for range 200 {
			gc, expire := steps.IntN(4) == 0, steps.IntN(10) == 0
			for _, w := range both {
				w.applyGroup()
				w.compareView()
				if gc {
					w.runGC()
				}
			}
			if expire {
				archived.expire()
			}
			rev := plain.model.rev
			for _, at := range []Rev{rev, max(plain.model.compact, 1)} {
				want, err := plain.store.HashAt(t.Context(), at)
				got, err2 := archived.store.HashAt(t.Context(), at)
				if err != nil || err2 != nil || got != want {
					t.Fatalf("the hashes at %d of %d are %v and %v: %v, %v", at, rev, want, got, err, err2)
				}
			}
			if a, b := plain.store.Bytes(), archived.store.Bytes(); a != b {
				t.Fatalf("the sizes are %d and %d", a, b)
			}
			kept = max(kept, archived.store.Stats().ArchiveBytes)
		}
	}
	if kept == 0 {
		t.Error("the archive was always empty")
	}
}
