package mvcc

import (
	"fmt"
	"testing"
)

// scatter writes each of n keys once, in an order that depends on the round, with several changes in a revision. Some are deleted.
func (d *fixture) scatter(n, round int) {
	const perRevision = 3
	d.group(func(w *Writer) {
		for i := 0; i < n; i += perRevision {
			tx := w.NewTx()
			for k := i; k < min(i+perRevision, n); k++ {
				number := k * []int{1, 7919, 104729}[round] % n
				if key := fmt.Appendf(nil, "key%06d", number); round > 0 && (number+round)%10 == 0 {
					tx.Delete(key, nil)
				} else {
					tx.Put(key, make([]byte, (number+round)%50), 0)
				}
			}
			tx.End()
		}
	})
}

// stepsUntil runs GC until it is done or has removed enough versions. It returns how many that were.
func (d *fixture) stepsUntil(enough int) (removed int) {
	d.t.Helper()
	for done := false; !done && removed < enough; {
		n, end, err := d.store.GC(d.t.Context(), 100)
		mustSucceed(d.t, err)
		removed, done = removed+n, end
	}
	return removed
}

// The pass has several windows, which end within revisions. The replaced versions are in the same window, in an earlier one and
// before the pass. After a restart, it repeats changes whose versions it has already removed.
func TestGCRemovesScatteredVersionsAcrossWindows(t *testing.T) {
	const keys = minWindowRows + 3*lookAheadRows + 1
	for _, restartAfter := range []int{1, keys / 2, keys + 1, 10 * keys} {
		t.Run(fmt.Sprint(restartAfter), func(t *testing.T) {
			d := newFixture(t, Options{})
			d.scatter(keys, 0)
			d.compactEverything()
			d.scatter(keys, 1)
			d.scatter(keys, 2)
			d.put("last", "")
			d.compact(d.store.Stats().Rev)
			live := int(d.store.Stats().Keys)
			garbage := d.rows()/2 - live // a version has a record and a row in the revision index

			removed := d.stepsUntil(restartAfter)
			var err error
			d.store, err = Open(d.engine, Options{})
			mustSucceed(t, err)
			removed += d.stepsUntil(10 * keys)

			if left := d.rows() / 2; left != live || removed != garbage {
				t.Errorf("%d versions are left of %d keys, and %d of %d were reported as removed", left, live, removed, garbage)
			}
			if got, want := d.store.Bytes(), sizeOfRows(t, d.engine); got != want {
				t.Errorf("the store counts %d bytes, and its rows have %d", got, want)
			}
		})
	}
}

func TestLongPassRemovesVersionsInItsFirstStep(t *testing.T) {
	d := newFixture(t, Options{})
	d.scatter(minWindowRows, 0)
	d.compactEverything()
	d.scatter(minWindowRows, 1)
	d.compact(d.store.Stats().Rev)
	if removed, done, err := d.store.GC(t.Context(), 100); removed == 0 || done || err != nil {
		t.Errorf("the first step removed %d versions; done: %v, error: %v", removed, done, err)
	}
}
