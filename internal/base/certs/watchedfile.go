package certs

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/textfile"
)

const (
	// maxFileBytes is the maximum size of a file in bytes. Revocation lists may be long.
	maxFileBytes = 32 << 20

	// stableAge is how old a modification time must be before an unchanged stamp means an unchanged file.
	// File systems store times with a limited resolution, so two writes in quick succession may have the same
	// time.
	stableAge = 2 * time.Second

	// failuresBeforeError is how many consecutive reads must fail before an error is logged. A
	// certificate and its key are two files, which do not match between the two writes.
	failuresBeforeError = 2
)

// stamp identifies a version of a file without reading it. It is taken from the target of links, so a
// replaced link, which Kubernetes uses to update mounted secrets, counts as a change.
type stamp struct{ info os.FileInfo }

func (s stamp) same(other stamp) bool {
	return s.info != nil && other.info != nil && os.SameFile(s.info, other.info) &&
		s.info.Size() == other.info.Size() && s.info.ModTime().Equal(other.info.ModTime())
}

func (s stamp) stable(now time.Time) bool {
	return s.info != nil && now.Sub(s.info.ModTime()) >= stableAge
}

// watchedFile is a value that is parsed from files and updated when they change. If the new files are invalid, the
// previous value stays in use. It is not safe for concurrent use.
type watchedFile[T any] struct {
	name  string // name in the log, such as "certificate"
	paths []string
	hint  string // what to do about an invalid file
	parse func(contents [][]byte) (T, error)

	value    T
	stamps   []stamp
	contents [][]byte
	stable   bool // all stamps are older than stableAge
	failures int  // consecutive reads that failed
}

// open reads the files for the first time. Its error ends the start of the server, so it names the files and
// a remedy.
func (f *watchedFile[T]) open() error {
	if _, err := f.read(time.Now()); err != nil {
		return fmt.Errorf("read the %s from %s: %w; %s", f.name, strings.Join(f.paths, " and "), err, f.hint)
	}
	return nil
}

// reload reads the files again if they have changed, and reports whether the value has changed.
func (f *watchedFile[T]) reload(log *slog.Logger) bool {
	now := time.Now()
	if f.failures == 0 && f.stable && f.unchanged() {
		return false
	}
	changed, err := f.read(now)
	if err != nil {
		if f.failures++; f.failures == failuresBeforeError {
			log.Error("could not read the new "+f.name+": the previous version stays in use", "files", f.paths, "error", err.Error(), "hint", f.hint)
		}
		return false
	}
	if changed || f.failures >= failuresBeforeError {
		log.Info("reloaded the "+f.name, "files", f.paths, "changed", changed)
	}
	f.failures = 0
	return changed
}

func (f *watchedFile[T]) unchanged() bool {
	for i, path := range f.paths {
		info, err := os.Stat(path)
		if err != nil || !f.stamps[i].same(stamp{info}) {
			return false
		}
	}
	return true
}

// read takes the stamps before it reads the contents. If a file is written in between, its stamp is out of
// date, and the next reload reads the file again.
func (f *watchedFile[T]) read(now time.Time) (changed bool, err error) {
	stamps, contents, stable := make([]stamp, len(f.paths)), make([][]byte, len(f.paths)), true
	same := f.contents != nil
	for i, path := range f.paths {
		if stamps[i], contents[i], err = readFile(path); err != nil {
			return false, err
		}
		stable = stable && stamps[i].stable(now)
		same = same && bytes.Equal(contents[i], f.contents[i])
	}
	if !same {
		value, err := f.parse(contents)
		if err != nil {
			return false, err
		}
		f.value = value
	}
	f.stamps, f.contents, f.stable = stamps, contents, stable
	return !same, nil
}

func readFile(path string) (stamp, []byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return stamp{}, nil, err
	}
	if !info.Mode().IsRegular() {
		return stamp{}, nil, fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return stamp{}, nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err != nil {
		return stamp{}, nil, err
	}
	if len(data) > maxFileBytes {
		return stamp{}, nil, fmt.Errorf("%s is larger than %d bytes", path, maxFileBytes)
	}
	data = textfile.DecodePEM(data)
	if truncatedPEM(data) {
		return stamp{}, nil, fmt.Errorf("%s ends in the middle of a PEM block", path)
	}
	return stamp{info}, data, nil
}

// truncatedPEM reports whether a PEM file ends within a block, which happens while it is being written. Parsing
// would ignore the incomplete block and return an incomplete bundle or list.
func truncatedPEM(data []byte) bool {
	begin := bytes.LastIndex(data, []byte("-----BEGIN "))
	if begin < 0 {
		return false
	}
	_, end, found := bytes.Cut(data[begin:], []byte("\n-----END "))
	return !found || !bytes.Contains(end, []byte("-----"))
}
