// Package blobtest is the conformance suite of blob.Store: what a store guarantees, whatever holds the objects. It also
// has a Proxy that injects faults in front of an S3 server.
package blobtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// largeBytes is more than a part of an upload to a bucket.
const largeBytes = 16<<20 + 1

func create(t *testing.T, s blob.Store, name, content string) error {
	t.Helper()
	return s.Create(t.Context(), name, func(w io.Writer) error {
		_, err := io.WriteString(w, content)
		return err
	})
}

// TestStore tests what every Store must do. The store is empty.
func TestStore(t *testing.T, s blob.Store) {
	ctx := t.Context()
	if list, err := s.List(ctx, "", ""); len(list) != 0 || err != nil {
		t.Fatalf("an empty store has %v, %v", list, err)
	}
	for _, name := range []string{"a/2", "a/1", "b/c/d", "a/10"} {
		if err := create(t, s, name, "of "+name); err != nil {
			t.Fatal(err)
		}
	}
	if err := create(t, s, "a/1", "other"); !errors.Is(err, blob.ErrExists) {
		t.Errorf("create a second time: %v", err)
	}
	// A writer that copies from another object fails with the last two if that one is cut short.
	for _, broken := range []error{errors.New("broken"), io.EOF, fmt.Errorf("read another object: %w", io.ErrUnexpectedEOF)} {
		if err := s.Create(ctx, "a/3", func(w io.Writer) error { fmt.Fprint(w, "half"); return broken }); !errors.Is(err, broken) {
			t.Errorf("a write that failed with %v: %v", broken, err)
		}
	}
	for _, c := range []struct {
		prefix, after string
		want          []string
	}{
		{"", "", []string{"a/1", "a/10", "a/2", "b/c/d"}},
		{"a/", "", []string{"a/1", "a/10", "a/2"}},
		{"a/", "a/10", []string{"a/2"}},
		{"c/", "", nil},
	} {
		var names []string
		list, err := s.List(ctx, c.prefix, c.after)
		for _, o := range list {
			names = append(names, o.Name)
			if o.Size != int64(len("of "+o.Name)) {
				t.Errorf("%s has %d bytes", o.Name, o.Size)
			}
		}
		if !reflect.DeepEqual(names, c.want) || err != nil {
			t.Errorf("list %q after %q: %v, %v; want %v", c.prefix, c.after, names, err, c.want)
		}
	}
	if content, err := read(t, s, "a/1"); content != "of a/1" || err != nil {
		t.Errorf("%q, %v", content, err)
	}
	for range 2 {
		if err := s.Remove(ctx, "a/1"); err != nil {
			t.Error(err)
		}
	}
	if _, err := s.Open(ctx, "a/1"); !errors.Is(err, blob.ErrNotFound) {
		t.Errorf("open a removed object: %v", err)
	}
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	if list, err := s.List(canceled, "", ""); !errors.Is(err, context.Canceled) {
		t.Errorf("a list that was canceled: %v, %v", list, err)
	}
	for _, name := range []string{"", "/a", "../a", "a//b", "a/"} {
		if err := create(t, s, name, ""); err == nil {
			t.Errorf("the name %q was accepted", name)
		}
	}
	testLargeObject(t, s)
}

// testLargeObject stores an object that is larger than the pieces into which stores cut one.
func testLargeObject(t *testing.T, s blob.Store) {
	content := make([]byte, largeBytes)
	rng := rand.NewChaCha8([32]byte{})
	_, _ = rng.Read(content) // it never fails
	for i, want := range []error{nil, blob.ErrExists} {
		if err := create(t, s, "large", string(content)); !errors.Is(err, want) {
			t.Fatalf("create %d of a large object: %v", i+1, err)
		}
	}
	if stored, err := read(t, s, "large"); stored != string(content) || err != nil {
		t.Errorf("%d bytes of %d, %v", len(stored), len(content), err)
	}
	if err := s.Remove(t.Context(), "large"); err != nil {
		t.Error(err)
	}
}
