package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestTableDamagedWhileOpen changes a table that the engine has written and not read yet. The read must stop the
// engine.
func TestTableDamagedWhileOpen(t *testing.T) {
	for name, damage := range map[string]func(path string) error{
		"missing":   os.Remove,
		"truncated": func(path string) error { return os.Truncate(path, 20) },
	} {
		dir := t.TempDir()
		e, err := Open(Options{FS: vfs.Default, Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		b := e.NewBatch()
		b.Set([]byte("key"), []byte("value"))
		if err := errors.Join(e.Commit(b), e.Flush()); err != nil {
			t.Fatal(err)
		}
		b.Close()
		tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
		if err := damage(tables[0]); err != nil {
			t.Fatal(err)
		}
		// A table that is open already stays readable without its name.
		if _, _, err := e.Get([]byte("key"), nil); (err != nil || name != "missing") && !IsDamage(e.Err()) {
			t.Errorf("%s: the read fails with %v, and the engine with %v", name, err, e.Err())
		}
		e.Close()
	}
}
