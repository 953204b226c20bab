package archive

import (
	"fmt"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/storage"
)

// changes adds one change for each key, at consecutive revisions. The time of a change is its revision.
func changes(t *testing.T, e *storage.Engine, p Policy, from int64, keys ...string) *Archive {
	t.Helper()
	a, err := Open(e, p, 0)
	if err != nil {
		t.Fatal(err)
	}
	b, size := e.NewBatch(), int64(0)
	defer b.Close()
	for i, key := range keys {
		if rev := from + int64(i); a.Keeps(key, rev, rev, 0) {
			size += a.Add(b, Position{Rev: rev}, storage.Revision{User: key, Time: rev}, nil)
		}
	}
	if err := a.Commit(b, size); err != nil {
		t.Fatal(err)
	}
	return a
}

func expire(t *testing.T, a *Archive, now int64) {
	t.Helper()
	for done := false; !done; {
		var err error
		if done, err = a.Expire(At(now), 2); err != nil {
			t.Fatal(err)
		}
	}
}

// describe returns the revisions of all changes, and for which keys the state at each revision is known.
func describe(t *testing.T, e *storage.Engine, keys ...string) (text string) {
	t.Helper()
	v, err := NewView(e, 0)
	if err != nil {
		t.Fatal(err)
	}
	err = v.Changes(0, math.MaxInt64-1, func(c Change) error {
		text += fmt.Sprint(c.At.Rev, " ")
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		from := int64(0)
		for !v.Complete(key, from) {
			from++
		}
		text += fmt.Sprintf("%s>%d ", key, from)
	}
	return text
}

// TestPolicyMayChange opens the archive again with other retentions.
func TestPolicyMayChange(t *testing.T) {
	e, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "db"})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	keep := func(list ...Retention) Policy { return Policy{Retentions: list, MaxBytes: math.MaxInt64} }
	for _, step := range []struct {
		policy Policy
		keys   []string // changed at the last revisions before now
		now    int64
		want   string
	}{
		{Policy{}, []string{"a"}, 1, "a>0 b>0 "}, // nothing was ever kept, so nothing is written
		{keep(Retention{Keep: 100}), []string{"a", "b"}, 3, "2 3 a>0 b>0 "},
		{keep(Retention{Keep: 100}, Retention{Prefix: "b"}), []string{"a", "b"}, 5, "2 4 a>0 b>5 "}, // b is removed, and not kept any more
		{keep(Retention{Keep: 100}), []string{"b", "a"}, 7, "2 4 6 7 a>0 b>5 "},                     // its floor stays
		{keep(Retention{Keep: 2}, Retention{Prefix: "a", Keep: 4}), nil, 9, "7 a>4 b>6 "},
		{Policy{}, nil, 10, "a>7 b>6 "},
	} {
		a := changes(t, e, step.policy, step.now-int64(len(step.keys))+1, step.keys...)
		expire(t, a, step.now)
		if got := describe(t, e, "a", "b"); got != step.want {
			t.Errorf("%+v at %d:\n got %s\nwant %s", step.policy, step.now, got, step.want)
		}
	}
}

func TestIncompletePrefixes(t *testing.T) {
	v := &View{floors: []keeper{
		{Retention: Retention{Prefix: "app/x/"}, floor: 9}, {Retention: Retention{Prefix: "app/"}, floor: 5}, {floor: 3},
	}}
	for _, c := range []struct {
		lo, hi string
		from   int64
		want   string
	}{
		{"", "", 9, "false []"},
		{"", "", 4, "false [app/x/ app/]"},
		{"", "", 2, "true [app/x/ app/]"},
		{"app/", "app0", 5, "false [app/x/]"},
		{"app/", "app0", 4, "true [app/x/]"},
		{"app/x/1", "app/x/1\x00", 8, "true []"},
		{"b", "c", 4, "false []"},
		{"app/y", "app/z", 5, "false []"},
		{"app/y", "b", 5, "false []"},
		{"a", "app/x/5", 8, "false [app/x/]"},
	} {
		all, prefixes := v.Incomplete(c.lo, c.hi, c.from)
		if got := fmt.Sprint(all, prefixes); got != c.want {
			t.Errorf("from %q to %q since %d: %s, want %s", c.lo, c.hi, c.from, got, c.want)
		}
	}
}

// TestRepeatedChangeExpiresAgain adds a change once more after it has expired, as a compaction does after a restart.
func TestRepeatedChangeExpiresAgain(t *testing.T) {
	e, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	a := changes(t, e, Policy{Retentions: []Retention{{Keep: 10}}, MaxBytes: 1 << 20}, 1, "a", "b", "c")
	for range 2 {
		expire(t, a, 100)
		if left := describe(t, e); left != "" || a.Bytes() != 0 {
			t.Fatalf("the changes %sand %d bytes are left", left, a.Bytes())
		}
		b := e.NewBatch()
		size := a.Add(b, Position{Rev: 2}, storage.Revision{User: "b", Time: 2}, nil)
		if err := a.Commit(b, size); err != nil {
			t.Fatal(err)
		}
		b.Close()
	}
}
