package etcddir

import (
	"encoding/binary"
	"fmt"
	"unsafe"
)

// Ref locates the value of a record, and is valid until the database is closed. It lets callers sort records without
// holding their values in memory.
type Ref struct {
	offset int64 // in the file; offsets past its end refer to Database.copied
	Len    int
}

// AppendRef appends the encoded Ref of a value that Records has yielded.
func (d *Database) AppendRef(dst, value []byte) []byte {
	offset := d.offsetOf(value)
	if offset < 0 || offset >= d.mapped { // bbolt copies a bucket that fits into a fraction of a page
		offset = d.mapped + int64(len(d.copied))
		d.copied = append(d.copied, value...)
	}
	dst = binary.LittleEndian.AppendUint64(dst, uint64(offset))
	return binary.LittleEndian.AppendUint32(dst, uint32(len(value)))
}

// DecodeRef decodes the result of AppendRef. Empty input yields the Ref of the empty value.
func DecodeRef(encoded []byte) Ref {
	if len(encoded) == 0 {
		return Ref{}
	}
	return Ref{offset: int64(binary.LittleEndian.Uint64(encoded)), Len: int(binary.LittleEndian.Uint32(encoded[8:]))}
}

// offsetOf returns the distance of a value from the start of the mapped file.
func (d *Database) offsetOf(value []byte) int64 {
	return int64(uintptr(unsafe.Pointer(unsafe.SliceData(value)))) - int64(d.mappedAt)
}

// ReadValue reads a value into the start of dst. It is safe for concurrent use. It reads from the file because, through
// the memory map, each page of a value would cost a separate disk access and would stay resident.
func (d *Database) ReadValue(dst []byte, ref Ref) error {
	if ref.offset >= d.mapped {
		copy(dst[:ref.Len], d.copied[ref.offset-d.mapped:])
		return nil
	}
	if ref.offset+int64(ref.Len) > d.mapped {
		return fmt.Errorf("%w: a record goes beyond the end of %s", ErrDamaged, d.path)
	}
	if _, err := d.file.ReadAt(dst[:ref.Len], ref.offset); err != nil {
		return fmt.Errorf("read a record of %s: %w", d.path, err)
	}
	return nil
}
