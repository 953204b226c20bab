package sqllog

import (
	"errors"
	"io"
	"path/filepath"
	"testing"

	"github.com/keelson-db/keelson/internal/storage/blob"
	"github.com/keelson-db/keelson/internal/testing/postgrestest"
)

// createEmpty returns a function that creates an empty object.
func createEmpty(t *testing.T, name string) func(blob.Store) error {
	t.Helper()
	return func(s blob.Store) error { return s.Create(t.Context(), name, func(io.Writer) error { return nil }) }
}

func TestTimeline(t *testing.T) {
	t.Parallel()
	t.Run("SQLite", func(t *testing.T) { testTimeline(t, sqliteFile(filepath.Join(t.TempDir(), "log.db"))) })
	t.Run("PostgreSQL", func(t *testing.T) { testTimeline(t, postgresSchema{postgrestest.Start(t), "keelson"}) })
}

// testTimeline lets two servers seal a log and begin the next timeline, beside one that runs.
func testTimeline(t *testing.T, db testDatabase) {
	ctx, running, first := t.Context(), open(t, db), open(t, db)
	old := running.ID()
	appendText(t, running, 1, "a")
	last := appendText(t, running, 2, "b")
	if err := errors.Join(createEmpty(t, "old")(running.Objects()), first.Seal(ctx)); err != nil {
		t.Fatal(err)
	}
	if _, err := running.Append(ctx, Batch{Sequence: 3}); !errors.Is(err, ErrDiverged) {
		t.Errorf("append to a sealed log: %v", err)
	}
	if version := db.query(t, "SELECT version FROM head"); version[0] != '-' {
		t.Errorf("releases without timelines can open the version %s", version)
	}
	second, next := open(t, db), NextID(old)
	if err := second.Seal(ctx); err != nil || !Sealed(second.ID()) || Unsealed(second.ID()) != old {
		t.Fatalf("log %x is sealed as %x: %v", old, second.ID(), err)
	}
	if err := second.BeginTimeline(ctx, next, last.Index-1, createEmpty(t, "incomplete")); !errors.Is(err, ErrAppended) {
		t.Errorf("begin without the last entry: %v", err)
	}
	if err := second.BeginTimeline(ctx, next, last.Index, createEmpty(t, "new")); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{first.BeginTimeline(ctx, NextID(old), last.Index, createEmpty(t, "late")), running.Seal(ctx)} {
		if !errors.Is(err, ErrDiverged) {
			t.Errorf("after another server was faster: %v", err)
		}
	}
	l := open(t, db)
	if list, err := l.Objects().List(ctx, "", ""); err != nil || len(list) != 1 || list[0].Name != "new" {
		t.Errorf("objects %v, %v", list, err)
	}
	if _, err := l.Read(ctx, Position{}, 1); !errors.Is(err, ErrTruncated) {
		t.Errorf("read the old timeline: %v", err)
	}
	appendText(t, l, 1, "c")
	if all := readAll(t, l, last); l.ID() != next || !Related(old, next) || len(all) != 1 {
		t.Errorf("log %x after %x has %v", l.ID(), old, all)
	}
}
