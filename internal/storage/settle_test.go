package storage

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// rewrittenBytes returns how much compactions write while a trickle of records joins many others, above a mass of large ones.
func rewrittenBytes(t *testing.T, settle bool) uint64 {
	t.Helper()
	e := mustOpen(t, Options{FS: vfs.NewMem(), Dir: "db"})
	random, rev := rand.NewChaCha8([32]byte{}), int64(0)
	flush := func(rows, size int, key func() []byte) {
		value := make([]byte, size)
		err := commitBatch(e, func(b *Batch) {
			for range rows {
				rev++
				_, _ = random.Read(value)
				b.Set(key(), value)
			}
		})
		if err == nil {
			err = e.Flush()
		}
		synctest.Wait()
		if err == nil && settle {
			err = e.Settle(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	large := func() []byte { return AppendLargeKey(nil, rev, 0) }
	scattered := func() []byte { return AppendRecordKey(nil, string(rune(random.Uint64()%0xd000)), rev, 0) }
	flush(100, 16, scattered)
	if err := e.Reclaim(t.Context(), Records); err != nil {
		t.Fatal(err)
	}
	flush(72, 1<<20, large) // enough for a second level below 0
	for range 8 {
		flush(200, 4<<10, scattered)
	}
	before := pebbleOf(e).Metrics().Total().TableBytesCompacted
	for range 120 {
		flush(100, 16, scattered)
	}
	return pebbleOf(e).Metrics().Total().TableBytesCompacted - before
}

func TestSettledRecordsAreNotRewritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if settled, left := rewrittenBytes(t, true), rewrittenBytes(t, false); settled > left/2 {
			t.Errorf("compactions wrote %d bytes with Settle, and %d without", settled, left)
		}
	})
}

func TestLargeRecordsLeaveLevel0Unchanged(t *testing.T) {
	e := mustOpen(t, Options{FS: vfs.NewMem(), Dir: "db"})
	for rev := range int64(settleFiles) {
		err := commitBatch(e, func(b *Batch) { b.Set(AppendLargeKey(nil, rev, 0), []byte("record")) })
		if err := errors.Join(err, e.Flush(), e.Settle(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	if m := pebbleOf(e).Metrics(); m.Levels[0].TablesCount > 0 || m.Total().TableBytesCompacted > 0 {
		t.Errorf("%d files are in level 0, and %d bytes were rewritten", m.Levels[0].TablesCount, m.Total().TableBytesCompacted)
	}
}
