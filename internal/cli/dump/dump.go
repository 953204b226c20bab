package dump

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/storage"
)

// maxShownBytes limits the printed part of a key or value, in bytes.
const maxShownBytes = 60

// ErrNoData reports that a directory does not exist.
var ErrNoData = errors.New("name the data directory with --data-dir")

// Printer prints the files of a server to W.
type Printer struct {
	FS   vfs.FS
	W    io.Writer
	Full bool // print keys and values completely

	err error // of the first write that has failed
}

// checkExists returns an error that wraps ErrNoData if the directory does not exist.
func (p *Printer) checkExists(dir, what string) error {
	there, err := storage.Exists(p.FS, dir)
	if err != nil {
		return fmt.Errorf("look for the %s: %w", what, err)
	}
	if !there {
		return fmt.Errorf("there is no %s in %s: %w", what, dir, ErrNoData)
	}
	return nil
}

// printf prints unless an earlier write has failed.
func (p *Printer) printf(format string, args ...any) {
	if p.err != nil {
		return
	}
	if _, err := fmt.Fprintf(p.W, format, args...); err != nil {
		p.err = fmt.Errorf("print: %w", err)
	}
}

// formatTime formats milliseconds since 1970.
func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// quote returns quoted bytes, cut after maxShownBytes unless Full is set.
func (p *Printer) quote(b []byte) string {
	if p.Full || len(b) <= maxShownBytes {
		return fmt.Sprintf("%q", b)
	}
	return fmt.Sprintf("%q... (%d bytes)", b[:maxShownBytes], len(b))
}
