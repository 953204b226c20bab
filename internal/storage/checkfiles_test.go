package storage

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestCheckFilesFindsEveryDamagedBlock(t *testing.T) {
	disk := vfs.NewMem()
	e := mustOpen(t, Options{FS: disk, Dir: "db"})
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 100)
	err := commitBatch(e, func(b *Batch) {
		b.Clear(ArchivedChanges)
		for rev := range int64(300) {
			_, _ = random.Read(value)
			b.SetRecord(string(value[:8]), rev, 0, value)
		}
	})
	if err := errors.Join(err, e.Flush(), e.CheckFiles()); err != nil {
		t.Fatal(err)
	}
	names, err := disk.List("db")
	if err != nil {
		t.Fatal(err)
	}
	name := "db/" + names[slices.IndexFunc(names, func(name string) bool { return strings.HasSuffix(name, ".sst") })]
	sound, err := ReadFile(disk, name)
	if err != nil {
		t.Fatal(err)
	}
	const stride = 23 // shorter than any block
	for at := 0; at < len(sound); at += stride {
		damaged := slices.Clone(sound)
		damaged[at] ^= 0xff
		if err := WriteFile(disk, name, damaged); err != nil {
			t.Fatal(err)
		}
		if e.CheckFiles() == nil {
			t.Errorf("byte %d of %d was changed unnoticed", at, len(sound))
		}
		if at < len(sound)-2000 { // among the rows
			at += 3000
		}
	}
}
