package etcdimport

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

type row struct{ key, value []byte }

func sameRow(a, b row) bool { return bytes.Equal(a.key, b.key) && bytes.Equal(a.value, b.value) }

// rowsOf returns all rows of a table in the engine.
func rowsOf(t *testing.T, e *storage.Engine, lower, upper []byte) (rows []row) {
	t.Helper()
	it, err := e.Iter(lower, upper)
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		rows = append(rows, row{bytes.Clone(it.Key()), bytes.Clone(it.Value())})
	}
	return rows
}

// writeHistory fills a store with keys that are put, deleted and put again.
func writeHistory(t *testing.T, e *storage.Engine) {
	t.Helper()
	s, err := mvcc.Open(e, mvcc.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		b := e.NewBatch()
		w := s.Begin(b)
		tx := w.NewTx()
		tx.Put(fmt.Appendf(nil, "key\x00%d", i%7), fmt.Append(nil, "value ", i), 0)
		tx.Put([]byte("key\x00"), nil, int64(i))
		if i%9 == 0 {
			tx.Delete([]byte("key\x003"), []byte("key\x005"))
			tx.Put([]byte("key\x003"), []byte("again"), 0)
		}
		tx.End()
		w.Finish()
		if err := e.Commit(b); err != nil {
			t.Fatal(err)
		}
		w.Publish()
		b.Close()
	}
}

// TestEtcdRecordsConvertToSameRows converts a history into etcd's format and back, and compares the rows.
func TestEtcdRecordsConvertToSameRows(t *testing.T) {
	e := newEngine(t)
	writeHistory(t, e)
	m, err := mvcc.NewHistoryView(e)
	if err != nil {
		t.Fatal(err)
	}
	var records, index []row
	err = m.Rows(func(r mvcc.Row) error {
		value, err := m.Value(nil, r.Pos, r.Delete, r.Key, r.Value)
		if err != nil {
			return err
		}
		key, err := mvcc.AppendImportedKey(nil, r.Pos, r.Delete, value)
		if r.Delete {
			value = nil
		}
		records = append(records, row{key, value})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(records, func(a, b row) int { return bytes.Compare(a.key, b.key) })
	if want := rowsOf(t, e, storage.AppendRecordLower(nil, ""), storage.RecordUpper()); !slices.EqualFunc(records, want, sameRow) {
		t.Errorf("%d records became\n%q\nand are\n%q", len(want), records, want)
	}
	var link indexBuilder
	keep := func(key, value []byte) error {
		index = append(index, row{bytes.Clone(key), bytes.Clone(value)})
		return nil
	}
	for _, r := range records {
		if err := link.add(r.key, r.value, keep); err != nil {
			t.Fatal(err)
		}
	}
	if err := link.flush(keep); err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(index, func(a, b row) int { return bytes.Compare(a.key, b.key) })
	want := rowsOf(t, e, storage.AppendRevisionKey(nil, 0, 0), storage.AppendRevisionKey(nil, 1<<62, 0))
	if !slices.EqualFunc(index, want, sameRow) {
		t.Errorf("the index of %d revisions became\n%q\nand is\n%q", len(want), index, want)
	}
	if written, _, err := e.MetaInt(storage.MetaWritten); err != nil || link.written != written {
		t.Errorf("%d bytes were written, and count as %d: %v", written, link.written, err)
	}
}

func newEngine(t *testing.T) *storage.Engine {
	t.Helper()
	e, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	return e
}
