package mvcc

import (
	"crypto/rand"
	"slices"
	"testing"
)

// TestIndexIsLoadedInParts loads keys that have several versions, deletions and large records, with up to seven goroutines.
func TestIndexIsLoadedInParts(t *testing.T) {
	const keys = 3000
	d := newFixture(t, Options{LargeRecordBytes: 200})
	d.store.SeparateLargeRecords()
	for round := range 3 {
		d.group(func(w *Writer) {
			for n := range keys {
				tx := w.NewTx()
				if round == 2 && n%3 == 0 {
					tx.Delete(objectKey(n), nil)
				} else {
					tx.Put(objectKey(n), append([]byte(rand.Text()), make([]byte, n%250)...), 0)
				}
				tx.End()
			}
		})
		mustSucceed(t, d.engine.Flush())
	}
	type version struct {
		key   string
		at    Pos
		large bool
	}
	load := func(parts int) (all []version, keyBytes int64) {
		bounds, err := d.engine.SplitRecords(parts, 1)
		mustSucceed(t, err)
		if got := len(bounds) - 1; got > parts || got < min(parts, 2) {
			t.Fatalf("%d ranges for %d goroutines", got, parts)
		}
		b, err := loadRanges(d.engine, bounds)
		mustSucceed(t, err)
		for _, leaf := range b.tree.level {
			for _, it := range leaf.items {
				all = append(all, version{it.Key(), it.Pos(), it.large()})
			}
		}
		built := b.tree.finish()
		built.verify()
		return all, built.keyBytes
	}
	want, wantBytes := load(1)
	if len(want) != keys*2/3 {
		t.Fatalf("%d keys are live", len(want))
	}
	for parts := 2; parts < 8; parts++ {
		if got, keyBytes := load(parts); !slices.Equal(got, want) || keyBytes != wantBytes {
			t.Errorf("%d parts give %d keys of %d bytes, which differ from the %d of one", parts, len(got), keyBytes, len(want))
		}
	}
}
