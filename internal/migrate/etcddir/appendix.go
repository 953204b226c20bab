package etcddir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
)

const (
	// appendixMagic begins an appendix, which holds the data of a backup snapshot that etcd has no place for. It lies
	// between the last page of the database and the checksum of the file. bbolt sees unused space there, so the
	// appendix does not affect the hash of the buckets, and etcd simply overwrites it.
	appendixMagic = "keelson appendix"
	// appendixHeaderBytes is the size of the magic, the content's length and its CRC-32C.
	appendixHeaderBytes = len(appendixMagic) + 8 + 4
	// appendixAlignment is the multiple to which an appendix is padded, so that the file consists of whole pages
	// (bytes).
	appendixAlignment = 4096
)

// EncodeAppendix returns the appendix that holds content, or nil if content is empty.
func EncodeAppendix(content []byte) []byte {
	if len(content) == 0 {
		return nil
	}
	b := binary.BigEndian.AppendUint64([]byte(appendixMagic), uint64(len(content)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(content, castagnoli))
	b = append(b, content...)
	return append(b, make([]byte, (appendixAlignment-len(b)%appendixAlignment)%appendixAlignment)...)
}

// Appendix returns the content of the file's appendix, or nil if it has none. The error may wrap ErrDamaged.
func (d *Database) Appendix() (content []byte, err error) {
	f, err := os.Open(d.path)
	if err != nil {
		return nil, fmt.Errorf("read the appendix: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	return readAppendix(f, d.Size())
}

func readAppendix(file io.ReaderAt, at int64) ([]byte, error) {
	header := make([]byte, appendixHeaderBytes)
	n, err := file.ReadAt(header, at)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read the appendix: %w", err)
	}
	fields, found := bytes.CutPrefix(header, []byte(appendixMagic))
	if !found {
		return nil, nil
	}
	size, sum := int64(binary.BigEndian.Uint64(fields)), binary.BigEndian.Uint32(fields[8:])
	// The size may be damaged, so memory grows only with what is read.
	content, err := io.ReadAll(io.NewSectionReader(file, at+int64(n), max(size, 0)))
	if err != nil {
		return nil, fmt.Errorf("read the appendix: %w", err)
	}
	if size <= 0 || int64(len(content)) != size || crc32.Checksum(content, castagnoli) != sum {
		return nil, fmt.Errorf("%w: its quotas cannot be read; "+
			"to go on without them, restore a copy of its first %d bytes with --skip-hash-check", ErrDamaged, at)
	}
	return content, nil
}
