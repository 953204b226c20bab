package archive

import (
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/storage"
)

// TestChangesFromTheFutureExpireWithLaterOnes has more changes with wrong times in a row than one step examines.
func TestChangesFromTheFutureExpireWithLaterOnes(t *testing.T) {
	e, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "db"})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	a := changes(t, e, Policy{Retentions: []Retention{{Keep: 100}}, MaxBytes: math.MaxInt64}, 1)
	b, size := e.NewBatch(), int64(0)
	defer b.Close()
	for i, at := range []int64{10, 9001, 9002, 9003, 50, 60} {
		size += a.Add(b, Position{Rev: int64(i + 1)}, storage.Revision{User: "k", Time: at}, nil)
	}
	if err := a.Commit(b, size); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		now  int64
		want string
	}{{20, "1 2 3 4 5 6 "}, {149, "2 3 4 5 6 "}, {160, ""}} {
		expire(t, a, step.now)
		if got := describe(t, e); got != step.want {
			t.Errorf("at %d the archive has %q, want %q", step.now, got, step.want)
		}
	}
}
