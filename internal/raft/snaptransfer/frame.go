package snaptransfer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/s2"
)

// A snapshot is sent as a sequence of frames. A frame is a header and a payload; numbers are little-endian.
//
//	0  4  length of the payload
//	4  4  CRC-32C of bytes 0-3, 8-11 and the payload
//	8  4  uncompressed length of the payload
//	12    payload: rows, compressed as one S2 block
//
// A row consists of the length of its key as uvarint, the key, the length of its value as uvarint, and the
// value. The last frame has an uncompressed length of 0. Its payload is not compressed: number of rows (8),
// total length of all uncompressed payloads (8), and their CRC-32C (4).
const (
	frameHeaderBytes = 12
	trailerBytes     = 8 + 8 + 4
)

const (
	// streamVersion is the version of this format. Both members must use the same version.
	streamVersion = 1
	// filesVersion is the version of a stream whose rows are pieces of files: see storage.Pieces.
	filesVersion = 2
	// s2Literal begins a literal of S2 whose length less one follows in four bytes.
	s2Literal = 63 << 2
	// defaultFrameBytes is the uncompressed length at which a frame is complete (bytes). Compressing it takes about a
	// quarter of a millisecond without yielding the processor.
	defaultFrameBytes = 128 << 10
	// readStepBytes is how much of a payload is read before more memory is allocated for it (bytes), so that a
	// false length cannot cause a large allocation.
	readStepBytes = 1 << 20
)

// errRetryable reports that a frame was damaged or incomplete. It may arrive intact at the next attempt.
var errRetryable = errors.New("a frame is damaged")

// errInvalidSnapshot reports that a frame was received intact but is not valid.
var errInvalidSnapshot = errors.New("invalid snapshot")

// castagnoli is read-only; its checksum uses processor instructions.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// totals are counted by the sender and the receiver, and compared at the end.
type totals struct {
	frames uint64
	rows   uint64
	bytes  uint64 // uncompressed
	crc    uint32 // checksum of these bytes
}

// add counts one frame.
func (t *totals) add(rows uint64, raw []byte) {
	t.frames++
	t.rows += rows
	t.bytes += uint64(len(raw))
	t.crc = crc32.Update(t.crc, castagnoli, raw)
}

// appendRow appends a row to the uncompressed payload of a frame.
func appendRow(raw, key, value []byte) []byte {
	raw = binary.AppendUvarint(raw, uint64(len(key)))
	raw = append(raw, key...)
	raw = binary.AppendUvarint(raw, uint64(len(value)))
	return append(raw, value...)
}

// eachRow calls yield for each row of an uncompressed payload and returns the number of rows.
func eachRow(raw []byte, yield func(key, value []byte) error) (rows uint64, err error) {
	for len(raw) > 0 {
		var key, value []byte
		var ok bool
		if key, raw, ok = cutBytes(raw); ok {
			value, raw, ok = cutBytes(raw)
		}
		if !ok {
			return rows, fmt.Errorf("%w: row %d of a frame is incomplete", errInvalidSnapshot, rows)
		}
		if err := yield(key, value); err != nil {
			return rows, err
		}
		rows++
	}
	return rows, nil
}

// cutBytes splits off a byte string that is preceded by its length.
func cutBytes(raw []byte) (b, rest []byte, ok bool) {
	n, w := binary.Uvarint(raw)
	if w <= 0 || n > uint64(len(raw)-w) {
		return nil, nil, false
	}
	return raw[w : w+int(n)], raw[w+int(n):], true
}

// frameEncoder encodes frames in a buffer that it reuses.
type frameEncoder struct{ out []byte }

// encode encodes a payload as a frame. The frame is valid until the next call.
func (p *frameEncoder) encode(raw []byte) []byte {
	if need := frameHeaderBytes + s2.MaxEncodedLen(len(raw)); cap(p.out) < need {
		p.out = make([]byte, need)
	}
	p.out = p.out[:cap(p.out)]
	packed := s2.Encode(p.out[frameHeaderBytes:], raw)
	return fillFrameHeader(p.out[:frameHeaderBytes+len(packed)], len(raw))
}

// encodeVerbatim is encode for a payload that is compressed already. Its block is one literal.
func (p *frameEncoder) encodeVerbatim(raw []byte) []byte {
	b := binary.AppendUvarint(append(p.out[:0], make([]byte, frameHeaderBytes)...), uint64(len(raw)))
	b = binary.LittleEndian.AppendUint32(append(b, s2Literal), uint32(len(raw)-1))
	p.out = append(b, raw...)
	return fillFrameHeader(p.out, len(raw))
}

// encodeTrailer encodes the last frame.
func (p *frameEncoder) encodeTrailer(t totals) []byte {
	b := append(p.out[:0], make([]byte, frameHeaderBytes)...)
	b = binary.LittleEndian.AppendUint64(b, t.rows)
	b = binary.LittleEndian.AppendUint64(b, t.bytes)
	p.out = binary.LittleEndian.AppendUint32(b, t.crc)
	return fillFrameHeader(p.out, 0)
}

// fillFrameHeader fills in the header of a frame.
func fillFrameHeader(frame []byte, unpacked int) []byte {
	binary.LittleEndian.PutUint32(frame, uint32(len(frame)-frameHeaderBytes))
	binary.LittleEndian.PutUint32(frame[8:], uint32(unpacked))
	binary.LittleEndian.PutUint32(frame[4:], frameChecksum(frame[:frameHeaderBytes], frame[frameHeaderBytes:]))
	return frame
}

func frameChecksum(head, payload []byte) uint32 {
	crc := crc32.Checksum(head[:4], castagnoli)
	crc = crc32.Update(crc, castagnoli, head[8:frameHeaderBytes])
	return crc32.Update(crc, castagnoli, payload)
}

// frameDecoder decodes frames in buffers that it reuses.
type frameDecoder struct {
	limit  int // maximum uncompressed length of a payload (bytes)
	head   [frameHeaderBytes]byte
	packed []byte
	raw    []byte
}

// next reads a frame. It returns the uncompressed payload, or the totals of the last frame. Errors of the
// connection and damaged frames wrap errRetryable.
func (r *frameDecoder) next(from io.Reader) (raw []byte, end *totals, err error) {
	if _, err := io.ReadFull(from, r.head[:]); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errRetryable, err)
	}
	length, unpacked := int(binary.LittleEndian.Uint32(r.head[:])), int(binary.LittleEndian.Uint32(r.head[8:]))
	if unpacked > r.limit || length > max(s2.MaxEncodedLen(unpacked), trailerBytes, unpacked+maxUvarint) {
		// The header may be damaged, so another attempt is worthwhile.
		return nil, nil, fmt.Errorf("%w: it has %d bytes, or %d uncompressed, and the limit is %d", errRetryable, length, unpacked, r.limit)
	}
	if err := r.read(from, length); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errRetryable, err)
	}
	if sum := frameChecksum(r.head[:], r.packed); sum != binary.LittleEndian.Uint32(r.head[4:]) {
		return nil, nil, fmt.Errorf("%w: its checksum is %08x", errRetryable, sum)
	}
	if unpacked == 0 {
		end, err := parseTrailer(r.packed)
		return nil, end, err
	}
	if n, err := s2.DecodedLen(r.packed); err != nil || n != unpacked {
		return nil, nil, fmt.Errorf("%w: a frame with an uncompressed size of %d bytes announces %d", errInvalidSnapshot, n, unpacked)
	}
	if r.raw, err = s2.Decode(r.raw[:cap(r.raw)], r.packed); err != nil {
		return nil, nil, fmt.Errorf("%w: a frame cannot be decompressed: %w", errInvalidSnapshot, err)
	}
	return r.raw, nil, nil
}

// read reads a payload and allocates memory only as data arrives.
func (r *frameDecoder) read(from io.Reader, length int) error {
	r.packed = r.packed[:0]
	for len(r.packed) < length {
		at := len(r.packed)
		n := min(length-at, readStepBytes)
		if cap(r.packed) < at+n {
			r.packed = append(make([]byte, 0, min(length, 2*(at+n))), r.packed...)
		}
		r.packed = r.packed[:at+n]
		if _, err := io.ReadFull(from, r.packed[at:]); err != nil {
			return err
		}
	}
	return nil
}

func parseTrailer(b []byte) (*totals, error) {
	if len(b) != trailerBytes {
		return nil, fmt.Errorf("%w: the last frame has %d bytes", errInvalidSnapshot, len(b))
	}
	return &totals{
		rows: binary.LittleEndian.Uint64(b), bytes: binary.LittleEndian.Uint64(b[8:]), crc: binary.LittleEndian.Uint32(b[16:]),
	}, nil
}
