package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/envelope"
)

// errDamagedFiles marks errors about the content of the engine's files that Pebble does not call corruption.
var errDamagedFiles = errors.New("a file of the state is damaged or missing")

// IsDamage reports whether an error says that the engine's files are not what was written. That is not so if the disk
// refuses an operation, if an encryption key is missing, or if a newer release has written the files.
func IsDamage(err error) bool {
	_, row := errors.AsType[*DamagedError](err)
	return row || errors.Is(err, errDamagedFiles) || errors.Is(err, pebble.ErrCorruption) || pebble.IsCorruptionError(err)
}

// explainOpenError marks an error with which Pebble has refused a directory as damage, unless it has another cause.
// Pebble has no common type for what it finds wrong with a MANIFEST, an OPTIONS file or a marker.
func explainOpenError(o Options, err error) error {
	if keys := envelope.FSOf(o.FS).CheckKeys(o.Dir); keys != nil {
		return keys
	}
	errno, fromSystem := errors.AsType[syscall.Errno](err)
	hasTables, _ := HasTables(o.FS, o.Dir)
	newer := strings.Contains(err.Error(), "unknown format major version")
	if fromSystem && errno != syscall.ENOENT || newer || !hasTables {
		return err
	}
	return fmt.Errorf("%w: %w", errDamagedFiles, err)
}

func isTable(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob")
}

// HasTables reports whether an engine's directory has files with rows.
func HasTables(disk vfs.FS, dir string) (bool, error) {
	names, err := disk.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return slices.ContainsFunc(names, isTable), err
}

// checkManifestMarker returns an error if a directory has tables, but no marker that names their MANIFEST. Pebble would
// begin an empty database and delete them.
func checkManifestMarker(disk vfs.FS, dir string) error {
	names, err := disk.List(dir)
	if err != nil {
		return err
	}
	isMarker := func(name string) bool { return strings.HasPrefix(name, "marker.manifest.") }
	if slices.ContainsFunc(names, isTable) && !slices.ContainsFunc(names, isMarker) {
		return fmt.Errorf("%w: %s has tables, but no file marker.manifest.*", errDamagedFiles, dir)
	}
	return nil
}

// tableCheckingFS stops the engine if a table has become shorter or cannot be decrypted. Pebble does that only for a
// wrong checksum, and would leave these errors to the one caller that meets them.
type tableCheckingFS struct {
	vfs.FS
	engine *Engine
}

// Unwrap implements vfs.FS.
func (t tableCheckingFS) Unwrap() vfs.FS { return t.FS }

// Open implements vfs.FS.
func (t tableCheckingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := t.FS.Open(name, opts...)
	if !isTable(name) {
		return f, err
	}
	if err != nil {
		return nil, t.engine.checkTableRead(name, err)
	}
	return checkedTable{f, name, t.engine}, nil
}

// checkedTable is a table of tableCheckingFS.
type checkedTable struct {
	vfs.File
	name   string
	engine *Engine
}

// ReadAt implements io.ReaderAt.
func (t checkedTable) ReadAt(b []byte, at int64) (int, error) {
	n, err := t.File.ReadAt(b, at)
	if err != nil && n < len(b) {
		err = t.engine.checkTableRead(t.name, err)
	}
	return n, err
}

// checkTableRead stops the engine if the error of a read from a table means damage. It returns the error for the
// reader.
func (e *Engine) checkTableRead(name string, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, envelope.ErrDamaged) {
		err = fmt.Errorf("%w: %s: %w", errDamagedFiles, name, err)
		e.fail(err)
	}
	return err
}
