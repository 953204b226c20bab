package raftlog

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Open reads the log and prepares it for appends. It cuts off an unfinished batch that a crash has left at the end
// and refuses a log that is damaged anywhere else; docs/internals/crash-safety.md explains how it distinguishes the
// two. It does not change a log that it refuses. It locks the directory until Close, and returns ErrLocked if the log
// is already open.
func Open(o Options) (*Log, error) { return openExisting(o, false) }

// OpenReadOnly opens the log read-only: it changes no byte, even if a crash has left an unfinished batch at the end.
// It does not return such a batch, which Open would cut off. Like Open, it returns an error for a log that is damaged
// elsewhere and ErrLocked for one that is open, and it holds the lock until Close.
func OpenReadOnly(o Options) (*Log, error) { return openExisting(o, true) }

func openExisting(o Options, readOnly bool) (*Log, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	exists, err := Exists(o.FS, o.Dir)
	if err == nil && !exists {
		// Check this before taking the lock, which would create a file in a directory without a log.
		err = ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("open raft log in %s: %w", o.Dir, err)
	}
	l, err := openLocked(o, func() (*Log, error) { return open(o, readOnly) })
	if err != nil {
		return nil, fmt.Errorf("open raft log in %s: %w", o.Dir, err)
	}
	return l, nil
}

// open opens the log. The caller holds the directory's lock.
func open(o Options, readOnly bool) (_ *Log, err error) {
	if readOnly {
		o.FS = readOnlyFS{o.FS}
	}
	found, err := list(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	if len(found.segments) == 0 {
		return nil, ErrNotFound
	}
	r := &recovery{opts: o}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.close())
		}
	}()
	if err := r.load(found.segments); err != nil {
		return nil, err
	}
	if err := r.run(); err != nil {
		return nil, err
	}
	d := &directory{opts: o, logID: r.logID}
	if readOnly {
		l := r.newLog(d)
		l.failed = ErrReadOnly // a log that has failed refuses all writes, and Close writes nothing to it
		return l, nil
	}
	if err := r.repair(); err != nil {
		return nil, err
	}
	if err := d.collectSpares(found); err != nil {
		return nil, fmt.Errorf("collect spare segments: %w", err)
	}
	return r.newLog(d), nil
}

// readOnlyFS opens files for reading even if they are to be opened for writing.
type readOnlyFS struct{ vfs.FS }

// OpenReadWrite implements vfs.FS.
func (f readOnlyFS) OpenReadWrite(name string, _ vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.Open(name, opts...)
}

// listing holds the names in a directory by type.
type listing struct {
	segments []uint64 // numbers, ascending
	spares   []uint64 // IDs
	temps    []string // names
}

func list(fs vfs.FS, dir string) (listing, error) {
	var found listing
	names, err := fs.List(dir)
	if err != nil {
		return found, err
	}
	slices.Sort(names)
	for _, name := range names {
		if n, ok := parseNumber(name, "", segmentSuffix); ok {
			found.segments = append(found.segments, n)
		} else if id, ok := parseNumber(name, sparePrefix, ""); ok {
			found.spares = append(found.spares, id)
		} else if strings.HasPrefix(name, sparePrefix) && strings.HasSuffix(name, tempSuffix) {
			found.temps = append(found.temps, name)
		}
	}
	return found, nil
}

// exposes reports whether a spare may still have entries that are not encrypted, although new ones are.
func (d *directory) exposes(name string) (bool, error) {
	if !d.opts.files.Encrypts() {
		return false, nil
	}
	f, err := d.opts.FS.Open(d.path(name))
	if err != nil {
		return false, err
	}
	w := window{file: f, size: segmentHeaderBytes}
	b, err := w.read(0, segmentHeaderBytes)
	head, why := parseSegmentHeader(b)
	return why == "" && head.version == segmentVersion, errors.Join(err, f.Close())
}

// collectSpares adds existing spares of a suitable size to the pool and removes the others.
func (d *directory) collectSpares(found listing) error {
	remove := found.temps
	for _, id := range found.spares {
		d.lastID = max(d.lastID, id)
		name := spareName(id)
		info, err := d.opts.FS.Stat(d.path(name))
		if err != nil {
			return err
		}
		exposed, err := d.exposes(name)
		if err != nil {
			return err
		}
		if exposed || len(d.spares) >= MaxSpares || info.Size() > d.opts.SegmentSize || info.Size() < headerBlock {
			remove = append(remove, name)
			continue
		}
		d.spares = append(d.spares, spare{name: name, size: info.Size()})
	}
	for _, name := range remove {
		if err := d.opts.FS.Remove(d.path(name)); err != nil {
			return err
		}
	}
	// A crash may have prevented the new name of a recycled segment from becoming durable. The directory sync
	// in repair has made sure of it.
	return nil
}

// recoveredSegment is a segment during recovery.
type recoveredSegment struct {
	*segment
	begin        beginRecord
	beginProblem string // why the begin record cannot be read; empty if it can
}

func (s *recoveredSegment) reader() *recordReader { return newRecordReader(s.file, s.size, s.base) }

// load opens the segments with consecutive numbers up to the last. Older ones before a gap are obsolete; if the
// log does need them, run reports the missing entries.
func (r *recovery) load(numbers []uint64) error {
	first := len(numbers) - 1
	for first > 0 && numbers[first-1]+1 == numbers[first] {
		first--
	}
	for _, n := range numbers[:first] {
		info, err := r.opts.FS.Stat(r.path(segmentName(n)))
		if err != nil {
			return err
		}
		r.older = append(r.older, &segment{number: n, name: segmentName(n), size: info.Size()})
	}
	for _, n := range numbers[first:] {
		if err := r.loadSegment(n); err != nil {
			return err
		}
	}
	return r.checkOlder()
}

func (r *recovery) loadSegment(number uint64) error {
	s := &recoveredSegment{segment: &segment{number: number, name: segmentName(number)}}
	var err error
	if s.file, err = r.opts.FS.OpenReadWrite(r.path(s.name), category); err != nil {
		return err
	}
	r.segments = append(r.segments, s)
	info, err := s.file.Stat()
	if err != nil {
		return err
	}
	s.size = info.Size()
	w := window{file: s.file, size: s.size}
	b, err := w.read(0, segmentHeaderBytes)
	if err != nil {
		return err
	}
	head, why := parseSegmentHeader(b)
	if why == "" && head.version != segmentVersion && head.version != encryptedVersion {
		return fmt.Errorf("segment %s has version %d, this release supports versions up to %d: %w", s.name, head.version, encryptedVersion, ErrVersion)
	}
	if why == "" && head.number != number {
		why = fmt.Sprintf("the header is that of segment %d", head.number)
	}
	if why == "" && len(r.segments) > 1 && head.logID != r.logID {
		why = "the segment belongs to another log than the previous one"
	}
	if why == "" {
		if s.cipher, why, err = readCipher(r.opts.files, &w, head); err != nil {
			return err
		}
	}
	if why != "" {
		return r.damaged(s, 0, why)
	}
	r.logID, s.base = head.logID, head.base
	rec, why, err := s.reader().next()
	switch {
	case err != nil:
		return err
	case why != "":
		s.beginProblem = why
	case rec.kind != KindBegin:
		s.beginProblem = "the first record does not begin a segment"
	default:
		s.begin = parseBeginRecord(rec.payload)
	}
	return nil
}
