package backup

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// An object is one zstd frame with a checksum. Its content is
//
//	8  magic "KEELBKP1"
//	1  kind: 'b' for a base, 'l' for entries of the log, 'p' for a proof, which has no rows
//	   rows: uvarint length of the key, not 0 · key · uvarint length of the value · value
//	1  0, the end
//	8  number of rows, big-endian
//
// A row of a base is a row of the state (docs/internals/formats.md), in the order of their keys and without those that belong to one
// member. A row of the log is an entry: its index (8), term (8) and raft's type (1), numbers big-endian, and its data.
const magic = "KEELBKP1"

type kind byte

const (
	kindBase kind = 'b'
	kindLog  kind = 'l'
	// kindProof is for the empty objects that record when the backup was restored for a check.
	kindProof kind = 'p'
)

// entryKeyBytes is the length of the key of an entry: index, term and type.
const entryKeyBytes = 8 + 8 + 1

const (
	// windowBytes is how far back the compression looks (bytes). It determines the memory of readers and writers.
	windowBytes = 1 << 20
	// MaxRowBytes is the maximum size of a key or a value (bytes). It only keeps damaged lengths from taking all memory.
	MaxRowBytes = 1 << 30
	// readStepBytes is how much of a value is read before more memory is allocated for it (bytes).
	readStepBytes = 1 << 20
)

// blocksAhead is how many blocks are decompressed before they are needed (count). A block has up to 128 KiB.
const blocksAhead = 4

// errDamaged means that an object does not have the expected content.
var errDamaged = errors.New("the object is damaged")

// rowWriter writes an object.
type rowWriter struct {
	out  *zstd.Encoder
	rows uint64
	head []byte
}

// newRowWriter begins an object. With hurried, it takes half the processor time, and becomes up to half larger.
func newRowWriter(w io.Writer, k kind, hurried bool) (*rowWriter, error) {
	out, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowBytes),
		zstd.WithNoEntropyCompression(hurried))
	if err != nil {
		return nil, err
	}
	_, err = out.Write(append([]byte(magic), byte(k)))
	return &rowWriter{out: out}, err
}

func (w *rowWriter) add(key, value []byte) error {
	w.head = binary.AppendUvarint(w.head[:0], uint64(len(key)))
	w.head = append(w.head, key...)
	w.head = binary.AppendUvarint(w.head, uint64(len(value)))
	w.rows++
	if _, err := w.out.Write(w.head); err != nil {
		return err
	}
	_, err := w.out.Write(value)
	return err
}

// finish completes the object.
func (w *rowWriter) finish() error {
	if _, err := w.out.Write(binary.BigEndian.AppendUint64([]byte{0}, w.rows)); err != nil {
		return err
	}
	return w.out.Close()
}

// eachRow calls yield for each row of an object. The row is valid until yield returns. Only after a nil result is it certain
// that the object was complete. With ahead, other goroutines decompress the next rows meanwhile.
func eachRow(r io.Reader, k kind, ahead bool, yield func(key, value []byte) error) error {
	blocks := 1 // without goroutines
	if ahead {
		blocks = blocksAhead
	}
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(blocks), zstd.WithDecoderMaxWindow(windowBytes), zstd.WithDecoderLowmem(true))
	if err != nil {
		return err
	}
	defer z.Close()
	in := bufio.NewReader(z)
	head := make([]byte, len(magic)+1)
	if _, err := io.ReadFull(in, head); err != nil {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	if string(head) != magic+string(k) {
		return fmt.Errorf("%w: it begins with %q", errDamaged, head)
	}
	var key, value []byte
	for rows := uint64(0); ; rows++ {
		if key, err = readBytes(in, key); err != nil {
			return err
		}
		if len(key) == 0 {
			return checkEnd(in, rows)
		}
		if value, err = readBytes(in, value); err != nil {
			return err
		}
		if err := yield(key, value); err != nil {
			return err
		}
	}
}

// readBytes reads a length and as many bytes, into the memory of buf if that is sufficient.
func readBytes(in *bufio.Reader, buf []byte) ([]byte, error) {
	n, err := binary.ReadUvarint(in)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	if n > MaxRowBytes {
		return nil, fmt.Errorf("%w: a row has %d bytes", errDamaged, n)
	}
	buf = buf[:0]
	for len(buf) < int(n) {
		at, step := len(buf), min(int(n)-len(buf), readStepBytes)
		buf = append(buf, make([]byte, step)...)
		if _, err := io.ReadFull(in, buf[at:]); err != nil {
			return nil, fmt.Errorf("%w: %w", errDamaged, err)
		}
	}
	return buf, nil
}

func checkEnd(in *bufio.Reader, rows uint64) error {
	var end [8]byte
	if _, err := io.ReadFull(in, end[:]); err != nil {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	if n := binary.BigEndian.Uint64(end[:]); n != rows {
		return fmt.Errorf("%w: it has %d rows instead of %d", errDamaged, rows, n)
	}
	// The checksum of the frame is verified at its end.
	_, err := in.ReadByte()
	switch {
	case err == nil:
		return fmt.Errorf("%w: more follows its end", errDamaged)
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	return nil
}

// timeFormat is the form of times in names. Its order is that of the times.
const timeFormat = "20060102T150405.000Z"

// base is a stored base: the state after the entry at pos, which was proposed at time, with its newest revision.
type base struct {
	pos      state.Position
	revision mvcc.Rev
	time     time.Time
	size     int64 // of the object in bytes
}

func (b base) name() string {
	return fmt.Sprintf("base/%016x-%x-%x-%s", b.pos.Index, b.pos.Term, int64(b.revision), b.time.UTC().Format(timeFormat))
}

// segment is a stored part of the log: the entries from first to last. prevTerm is the term of the entry before first, and
// time the time at which last was proposed.
type segment struct {
	first    uint64
	prevTerm uint64
	last     state.Position
	time     time.Time
	size     int64 // of the object in bytes
}

func (s segment) name() string {
	return fmt.Sprintf("log/%016x-%016x-%x-%x-%s", s.first, s.last.Index, s.prevTerm, s.last.Term, s.time.UTC().Format(timeFormat))
}

// proof says that the backup was restored up to a revision at a time, and was equal to the cluster.
type proof struct {
	revision mvcc.Rev
	time     time.Time
}

func (p proof) name() string {
	return fmt.Sprintf("proof/%016x-%s", int64(p.revision), p.time.UTC().Format(timeFormat))
}

// parseName parses a name that consists of numbers in a format, and then a time.
func parseName(name, format string, at *time.Time, numbers ...any) bool {
	_, err := fmt.Sscanf(name, format, numbers...)
	if err == nil {
		*at, err = time.Parse(timeFormat, name[strings.LastIndexByte(name, '-')+1:])
	}
	return err == nil
}

// parseProof parses the result of proof.name. It returns false for any other name.
func parseProof(name string) (p proof, ok bool) {
	ok = parseName(name, "proof/%x-", &p.time, (*int64)(&p.revision))
	return p, ok && p.name() == name
}

// parseBase parses the result of base.name. It returns false for any other name.
func parseBase(name string, size int64) (b base, ok bool) {
	b.size = size
	ok = parseName(name, "base/%x-%x-%x-", &b.time, &b.pos.Index, &b.pos.Term, (*int64)(&b.revision))
	return b, ok && b.name() == name
}

// parseSegment parses the result of segment.name. It returns false for any other name.
func parseSegment(name string, size int64) (s segment, ok bool) {
	s.size = size
	ok = parseName(name, "log/%x-%x-%x-%x-", &s.time, &s.first, &s.last.Index, &s.prevTerm, &s.last.Term)
	return s, ok && s.name() == name
}
