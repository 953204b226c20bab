package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// FileFormat is the version of the engine's files. An engine can open a copy of files that have this version.
const FileFormat = uint64(formatVersion)

// engineFile matches the names of the files that make up a checkpoint.
var engineFile = regexp.MustCompile(`^(\d+\.(sst|blob)|(MANIFEST|OPTIONS)-\d+|marker\.[a-z-]+\.\d+\.[A-Z0-9-]+)$`)

// CheckpointsDir returns the directory with the checkpoints of the engine in dir. RecoverSnapshot deletes it.
func CheckpointsDir(dir string) string { return dir + replacedSuffix }

// CheckpointPrefix returns the prefix of the paths of the checkpoints of the engine in dir.
func CheckpointPrefix(disk vfs.FS, dir string) string {
	return disk.PathJoin(CheckpointsDir(dir), "sent-")
}

// Checkpoint is a directory of hard links to the files that an engine had at one point in time. It must be closed:
// until then, files that the engine has replaced still take disk space.
type Checkpoint struct {
	Options Options // for opening it
	Bytes   int64   // total size of the files
	space   *diskspace.Guard
	names   []string // sorted
}

// Checkpoint flushes the engine and creates a checkpoint. It does not block writes.
func (e *Engine) Checkpoint() (_ *Checkpoint, err error) {
	defer wrapError(&err, "create a checkpoint of the storage")
	s, ok := e.store.(*pebbleStore)
	switch {
	case !ok:
		return nil, errors.ErrUnsupported
	case e.space.Level() >= diskspace.Short:
		return nil, ErrDiskSpace
	}
	if err := s.flush(); err != nil {
		return nil, err
	}
	dir := fmt.Sprintf("%s%d", CheckpointPrefix(e.fs, e.dir), e.scratchCount.Add(1))
	if err := e.fs.MkdirAll(CheckpointsDir(e.dir), 0o700); err != nil { // Pebble would let everybody read it
		return nil, err
	}
	if err := s.unlessFailed(func() error { return s.Checkpoint(dir) }); err != nil {
		return nil, err
	}
	c := &Checkpoint{Options: Options{FS: e.fs, Dir: dir, Logger: e.log}, space: e.space}
	if err := c.list(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Checkpoint) list() error {
	names, err := c.Options.FS.List(c.Options.Dir)
	if err != nil {
		return err
	}
	c.names = slices.DeleteFunc(names, func(name string) bool { return !engineFile.MatchString(name) })
	slices.Sort(c.names)
	for _, name := range c.names {
		info, err := c.Options.FS.Stat(c.path(name))
		if err != nil {
			return err
		}
		c.Bytes += info.Size()
	}
	return nil
}

func (c *Checkpoint) path(name string) string { return c.Options.FS.PathJoin(c.Options.Dir, name) }

// Close deletes the checkpoint.
func (c *Checkpoint) Close() error { return c.Options.FS.RemoveAll(c.Options.Dir) }

// Checkpoints returns the names of the checkpoints that exist. They may hold data that the engine has erased.
func (e *Engine) Checkpoints() ([]string, error) {
	if _, ok := e.store.(*pebbleStore); !ok {
		return nil, nil
	}
	names, err := e.fs.List(CheckpointsDir(e.dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list checkpoints: %w", err)
	}
	return names, nil
}

// offsetBytes is the length of the offset in the key of a piece.
const offsetBytes = 8

// splitPieceKey returns the file name and the offset in the key of a piece.
func splitPieceKey(key []byte) (name string, offset int64, ok bool) {
	n := len(key) - offsetBytes
	if n <= 0 {
		return "", 0, false
	}
	return string(key[:n]), int64(binary.BigEndian.Uint64(key[n:])), true
}

// Pieces iterates over the files of a Checkpoint, decrypted. The key of a piece is the name of its file and its offset
// (8 bytes, big-endian). The last piece of each file is shorter than the others, and may be empty. One goroutine uses
// it.
type Pieces struct {
	checkpoint *Checkpoint
	names      []string // the current file and those after it
	file       vfs.File // nil until the current file is open
	offset     int64    // of the next piece
	key, piece []byte
	err        error
}

// Pieces returns an iterator over the pieces after the one with the given key, or over all if it is empty. It must be
// closed.
func (c *Checkpoint) Pieces(after []byte, pieceBytes int) *Pieces {
	p := &Pieces{checkpoint: c, names: c.names, piece: make([]byte, pieceBytes)}
	if name, offset, ok := splitPieceKey(after); ok {
		at, _ := slices.BinarySearch(c.names, name)
		p.names, p.offset = c.names[at:], offset
		p.Next()
	}
	return p
}

// Next moves to the next piece and reports whether there is one. It also returns false on an error, which Close
// returns.
func (p *Pieces) Next() bool {
	if p.err == nil && len(p.names) > 0 {
		p.err = p.read()
		return p.err == nil
	}
	return false
}

func (p *Pieces) read() (err error) {
	if p.checkpoint.space.Level() >= diskspace.Short {
		return ErrDiskSpace // so that the checkpoint is closed and frees its space
	}
	name, n := p.names[0], 0
	table := strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob")
	if p.file == nil {
		if p.file, err = p.checkpoint.Options.FS.Open(p.checkpoint.path(name)); err != nil {
			return err
		}
		if !table { // an encrypted MANIFEST can be read only from its beginning
			if _, err := io.CopyN(io.Discard, p.file, p.offset); err != nil {
				return err
			}
		}
	}
	p.piece = p.piece[:cap(p.piece)]
	var from io.Reader = p.file
	if table {
		from = io.NewSectionReader(p.file, p.offset, int64(len(p.piece)))
	}
	for n < len(p.piece) && err == nil {
		var read int
		read, err = from.Read(p.piece[n:])
		n += read
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	p.key, p.piece = binary.BigEndian.AppendUint64(append(p.key[:0], name...), uint64(p.offset)), p.piece[:n]
	p.offset += int64(n)
	if n == cap(p.piece) {
		return nil
	}
	file := p.file
	p.file, p.names, p.offset = nil, p.names[1:], 0
	return file.Close()
}

// Key returns the key of the current piece, valid until the next call of Next.
func (p *Pieces) Key() []byte { return p.key }

// Value returns the current piece, valid until the next call of Next.
func (p *Pieces) Value() []byte { return p.piece }

// Close closes the iterator and returns the error that stopped it, if any.
func (p *Pieces) Close() (err error) {
	defer wrapError(&err, "read a checkpoint of the storage")
	if p.file != nil {
		return errors.Join(p.err, p.file.Close())
	}
	return p.err
}
