package etcddir

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
)

// Types of records in the write-ahead log.
const (
	recordMetadata = 1
	recordEntry    = 2
	recordState    = 3
	recordCRC      = 4
	recordSnapshot = 5
)

const (
	// frameHead is the size of the length before each record, in bytes.
	frameHead = 8
	// sectorBytes is the unit in which a disk writes, in bytes: a record with a sector of zeros was cut short
	// by a crash.
	sectorBytes = 512
	// readBytes is the size of the read buffer, in bytes.
	readBytes = 1 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errTorn ends the reading of a log whose last record was cut short by a crash.
var errTorn = errors.New("the last record is cut short")

// record is one record of the log. Its data is valid until the next record is read.
type record struct {
	kind   uint64
	data   []byte
	offset int64 // of the data in its file
}

// frameReader reads the records of one file of the log and verifies their checksums.
type frameReader struct {
	in     *bufio.Reader
	size   int64
	offset int64  // of the next frame
	sum    uint32 // checksum of the data of all records so far
	last   bool   // this is the last file of the log
	buf    []byte
}

func newFrameReader(f *os.File, sum uint32, last bool) (*frameReader, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return &frameReader{in: bufio.NewReaderSize(f, readBytes), size: info.Size(), sum: sum, last: last}, nil
}

// next returns the next record. The error is io.EOF after the last record, and errTorn for a record that was
// cut short by a crash.
func (r *frameReader) next() (record, error) {
	var head [frameHead]byte
	if _, err := io.ReadFull(r.in, head[:]); errors.Is(err, io.EOF) {
		return record{}, io.EOF
	} else if err != nil {
		return record{}, r.torn(nil, "the length of a record is cut short")
	}
	length := binary.LittleEndian.Uint64(head[:])
	if length == 0 {
		return record{}, io.EOF // the rest of the file is preallocated
	}
	// The upper byte contains the number of zeros that pad the record to a multiple of eight bytes.
	size, padding := int64(length&(1<<56-1)), int64(0)
	if length>>63 == 1 {
		padding = int64(length >> 56 & 7)
	}
	if size > r.size-r.offset-frameHead-padding {
		return record{}, r.torn(nil, "a record is longer than its file")
	}
	if int64(cap(r.buf)) < size+padding {
		r.buf = make([]byte, size+padding)
	}
	frame := r.buf[:size+padding]
	if _, err := io.ReadFull(r.in, frame); err != nil {
		return record{}, fmt.Errorf("read a record: %w", err)
	}
	found, err := r.check(frame, frame[:size])
	if err != nil {
		return record{}, err
	}
	found.offset = r.offset + frameHead + size - int64(len(found.data))
	r.offset += frameHead + size + padding
	return found, nil
}

// check decodes a record and verifies its checksum.
func (r *frameReader) check(frame, encoded []byte) (found record, err error) {
	m, err := parseMessage(encoded)
	found = record{kind: m.varint[1], data: m.bytes[3]}
	sum := uint32(m.varint[2])
	behind := m.last == 3 // the data is the last field, as etcd writes it
	if err != nil || (len(found.data) > 0 && !behind) {
		return found, r.torn(frame, "a record cannot be read")
	}
	if found.kind == recordCRC {
		// The first checksum has nothing to be compared with.
		if r.sum != 0 && r.sum != sum {
			return found, fmt.Errorf("%w: the checksum at offset %d does not match the records before it", ErrDamaged, r.offset)
		}
		r.sum = sum
		return found, nil
	}
	next := crc32.Update(r.sum, castagnoli, found.data)
	if next != sum {
		return found, r.torn(frame, "the checksum of a record does not match")
	}
	r.sum = next
	return found, nil
}

// torn distinguishes a record that was cut short by a crash from a damaged one. Only the last record of the
// last file can be cut short; the part that was not written is then missing or shows as a sector of zeros.
func (r *frameReader) torn(frame []byte, why string) error {
	if r.last && (frame == nil || hasEmptySector(frame, r.offset+frameHead)) {
		return errTorn
	}
	return fmt.Errorf("%w: at offset %d %s", ErrDamaged, r.offset, why)
}

// hasEmptySector reports whether the part of a frame in one of the disk's sectors consists of zeros.
func hasEmptySector(frame []byte, offset int64) bool {
	for len(frame) > 0 {
		n := min(int64(len(frame)), sectorBytes-offset%sectorBytes)
		if !slices.ContainsFunc(frame[:n], func(b byte) bool { return b != 0 }) {
			return true
		}
		frame, offset = frame[n:], offset+n
	}
	return false
}
