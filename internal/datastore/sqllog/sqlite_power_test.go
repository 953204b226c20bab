package sqllog

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/ncruces/go-sqlite3/vfs"
)

// syncedFiles is a file system that remembers what a power failure would leave: the content of each file at its last sync.
type syncedFiles struct {
	vfs.VFSFilename
	mu     sync.Mutex
	synced map[string][]byte // by the file's name
}

// OpenFilename implements vfs.VFSFilename.
func (s *syncedFiles) OpenFilename(name *vfs.Filename, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	f, flags, err := s.VFSFilename.OpenFilename(name, flags)
	if err != nil {
		return nil, flags, err
	}
	return syncedFile{File: f, name: name.String(), all: s}, flags, nil
}

// Delete implements vfs.VFS.
func (s *syncedFiles) Delete(name string, syncDir bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.synced, filepath.Base(name))
	return s.VFSFilename.Delete(name, syncDir)
}

type syncedFile struct {
	vfs.File
	name string
	all  *syncedFiles
}

// Sync implements vfs.File.
func (f syncedFile) Sync(flags vfs.SyncFlag) error {
	if err := f.File.Sync(flags); err != nil {
		return err
	}
	content, err := os.ReadFile(f.name)
	f.all.mu.Lock()
	defer f.all.mu.Unlock()
	f.all.synced[filepath.Base(f.name)] = content
	return err
}

// SharedMemory implements vfs.FileSharedMemory, which the write-ahead log needs.
func (f syncedFile) SharedMemory() vfs.SharedMemory {
	return f.File.(vfs.FileSharedMemory).SharedMemory()
}

// TestSQLitePowerFailure cuts the power after appends, before SQLite writes a checkpoint.
func TestSQLitePowerFailure(t *testing.T) {
	t.Parallel()
	fs := &syncedFiles{VFSFilename: vfs.Find("os").(vfs.VFSFilename), synced: map[string][]byte{}}
	vfs.Register(t.Name(), fs)
	defer vfs.Unregister(t.Name())
	l, err := openSQLite(t.Context(), filepath.Join(t.TempDir(), "a?b#c%20.db"), t.Name())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for n := range uint64(5) {
		appendText(t, l, n+1, "")
		left := t.TempDir()
		for name, content := range fs.synced {
			if err := os.WriteFile(filepath.Join(left, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if all := readAll(t, open(t, sqliteFile(filepath.Join(left, "a?b#c%20.db"))), Position{}); len(all) != int(n)+1 {
			t.Fatalf("%d of %d entries are left", len(all), n+1)
		}
	}
}
