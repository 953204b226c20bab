package blobtest

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// Providers returns the habits of several providers, keyed by a name for a subtest.
func Providers() map[string]Habits {
	return map[string]Habits{
		"plain":              {},
		"refuses-conditions": {RefusesConditions: true},
		"ignores-conditions": {IgnoresConditions: true},
		"404-on-delete":      {NotFoundOnDelete: true},
		"object-lock":        {RequiresChecksums: true},
	}
}

// TestFault tests that a client of the proxy can store, list, read and remove an object of the given size, although the
// first request of each operation suffers the fault. The store must be empty, and is left empty.
func TestFault(t *testing.T, p *Proxy, s blob.Store, fault Fault, size int) {
	failed := map[Operation]bool{}
	p.Inject(func(r Request) Fault {
		if failed[r.Operation] {
			return NoFault
		}
		failed[r.Operation] = true
		return fault
	})
	defer p.Inject(nil)
	content := strings.Repeat("0123456", size/7+1)[:size]
	// If the response was lost, the next attempt finds the object of the first one.
	tookEffect := fault == LoseResponse || fault == CutBody || fault == StallBody
	if err := create(t, s, "a/1", content); err != nil && !(tookEffect && errors.Is(err, blob.ErrExists)) {
		t.Fatal(err)
	}
	list, err := s.List(t.Context(), "a/", "")
	if err != nil || len(list) != 1 || list[0] != (blob.Object{Name: "a/1", Size: int64(size)}) {
		t.Errorf("list: %v, %v", list, err)
	}
	if got, err := read(t, s, "a/1"); err != nil || got != content {
		t.Errorf("read %d bytes of %d: %v", len(got), size, err)
	}
	if err := s.Remove(t.Context(), "a/1"); err != nil {
		t.Error(err)
	}
	if _, err := read(t, s, "a/1"); !errors.Is(err, blob.ErrNotFound) {
		t.Errorf("read a removed object: %v", err)
	}
}

func read(t *testing.T, s blob.Store, name string) (string, error) {
	t.Helper()
	r, err := s.Open(t.Context(), name)
	if err != nil {
		return "", err
	}
	content, err := io.ReadAll(r)
	return string(content), errors.Join(err, r.Close())
}
