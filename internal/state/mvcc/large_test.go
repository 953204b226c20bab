package mvcc

import (
	"bytes"
	"crypto/rand"
	"maps"
	"testing"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/storage"
)

// eachStored yields the rows of a table as they are stored.
func eachStored(tb testing.TB, e *storage.Engine, table storage.Table, yield func(key, row []byte)) {
	tb.Helper()
	it, err := e.Iter(table.Bounds())
	mustSucceed(tb, err)
	for ok := it.First(); ok; ok = it.Next() {
		yield(it.Key(), it.Value())
	}
	mustSucceed(tb, it.Close())
}

func mustSucceed(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// checkLargeRecords checks that each large record belongs to either a version or an archived change, and returns their number.
func checkLargeRecords(tb testing.TB, e *storage.Engine) int {
	tb.Helper()
	stored, owners := map[Pos]int{}, map[Pos]int{}
	eachStored(tb, e, storage.LargeRecords, func(key, _ []byte) {
		rev, sub, _ := storage.ParseLargeKey(key)
		stored[Pos{Rev(rev), sub}]++
	})
	eachStored(tb, e, storage.Records, func(key, row []byte) {
		if _, rev, sub, _ := storage.SplitRecordKey(key); storage.IsReference(row) {
			owners[Pos{Rev(rev), sub}]++
		}
	})
	history, err := archive.NewView(e, 0)
	mustSucceed(tb, err)
	mustSucceed(tb, history.Changes(0, 1<<40, func(c archive.Change) error {
		if c.Holds {
			owners[Pos{Rev(c.PrevRev), c.PrevSub}]++
		}
		return nil
	}))
	if !maps.Equal(stored, owners) {
		tb.Fatalf("the large records are %v, the references %v", stored, owners)
	}
	return len(stored)
}

func (d *fixture) putAt(time int64, key string, value []byte) {
	d.group(func(w *Writer) {
		w.SetAuthor(time, 0)
		tx := w.NewTx()
		tx.Put([]byte(key), value, 0)
		tx.End()
	})
}

func (d *fixture) compactEverything() {
	d.group(func(w *Writer) { mustSucceed(d.t, w.Compact(w.Rev())) })
	for done := false; !done; {
		var err error
		_, done, err = d.store.GC(d.t.Context(), 1000)
		mustSucceed(d.t, err)
	}
}

// archivedSecret returns a store whose archive holds a large version of the key k, and the value of that version.
func archivedSecret(t *testing.T) (*fixture, []byte) {
	t.Helper()
	d, secret := newFixture(t, Options{Archive: testPolicy()}), bytes.Repeat([]byte(rand.Text()), 200)
	d.store.SeparateLargeRecords()
	d.putAt(1, "k", secret)
	d.putAt(2, "k", make([]byte, largeRecordBytes))
	mustSucceed(t, d.engine.Flush())
	d.compactEverything()
	if n := checkLargeRecords(t, d.engine); n != 2 || d.store.Stats().ArchiveBytes < int64(len(secret)) {
		t.Fatalf("%d large records, and %d bytes in the archive", n, d.store.Stats().ArchiveBytes)
	}
	return d, secret
}

func TestLargeRecordsLeaveWithTheArchive(t *testing.T) {
	for name, room := range map[string]int64{"one by one": 1, "at once": 0} {
		t.Run(name, func(t *testing.T) {
			d, _ := archivedSecret(t)
			d.store.SetHistoryRoom(room)
			_, err := d.store.ExpireHistory(archive.At(2), 10)
			mustSucceed(t, err)
			if n := checkLargeRecords(t, d.engine); n != 1 {
				t.Errorf("%d large records are left, want the current one", n)
			}
		})
	}
}

func TestPurgedLargeRecordLeavesTheFiles(t *testing.T) {
	d, secret := archivedSecret(t)
	mustSucceed(t, d.engine.Flush())
	list := archive.Purges{{Key: "k", Rev: 3}}
	_, _, err := d.store.PurgeHistory(list, archive.Position{}, 10)
	mustSucceed(t, err)
	for clean := false; !clean; {
		clean, err = d.engine.EraseVersions(t.Context(), func(key []byte, rev int64) bool { return list.Covers(string(key), rev) })
		mustSucceed(t, err)
	}
	mustSucceed(t, d.engine.ScanTables([]byte{0}, []byte{0xff}, func(key, row []byte) error {
		if bytes.Contains(row, secret) {
			t.Errorf("the row %q has the purged value", key)
		}
		return nil
	}))
	if n := checkLargeRecords(t, d.engine); n != 1 {
		t.Errorf("%d large records are left, want the current one", n)
	}
}

// TestStartAndGCReadNoLargeRecords removes the large records behind the store's back. Only Verify and reads may miss them.
func TestStartAndGCReadNoLargeRecords(t *testing.T) {
	d, _ := archivedSecret(t)
	d.putAt(3, "k", make([]byte, largeRecordBytes))
	b := d.engine.NewBatch()
	defer b.Close()
	b.Clear(storage.LargeRecords)
	mustSucceed(t, d.engine.Commit(b))
	var err error
	d.store, err = Open(d.engine, Options{Archive: testPolicy()})
	mustSucceed(t, err)
	d.compactEverything()
	v := d.store.View()
	defer v.Close()
	if it, ok := v.Get([]byte("k")); !ok || it.Create != 2 || it.Version != 3 {
		t.Errorf("the index has %+v", it)
	}
	if _, _, _, err := v.CurrentValue([]byte("k")); err == nil {
		t.Error("a missing record was read")
	}
	if _, _, _, err := d.store.Verify(Pos{}, v.Rev(), 1<<20); err == nil {
		t.Error("Verify overlooks a missing record")
	}
}

func TestCurrentValueBecomesThePreviousOne(t *testing.T) {
	d := newFixture(t, Options{})
	d.putAt(1, "k", []byte("old"))
	var err error
	d.store, err = Open(d.engine, Options{})
	mustSucceed(t, err)
	var read []byte
	d.group(func(w *Writer) {
		tx := w.NewTx()
		read, _, _, err = tx.CurrentValue([]byte("k"))
		tx.Put([]byte("k"), []byte("new"), 0)
		tx.End()
	})
	mustSucceed(t, err)
	events, _, err := d.store.EventsAfter(2, 1, nil)
	mustSucceed(t, err)
	kv, _, err := d.store.PrevKV(events[0])
	mustSucceed(t, err)
	if prev, _ := decodeRecord(kv); string(read) != "old" || &prev.value[0] != &read[0] {
		t.Errorf("the previous value %q is not the memory of the value %q that was read", prev.value, read)
	}
}
