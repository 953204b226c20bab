package etcddir

import (
	"encoding/binary"
	"fmt"
	"unsafe"
)

// AppendRef appends to dst a reference from which Value returns the value again until the directory is
// closed. It lets callers sort records without holding their values in memory: the database stays in the page
// cache, as it did for etcd.
func (d *Database) AppendRef(dst, value []byte) []byte {
	at := unsafe.Pointer(unsafe.SliceData(value))
	if d.base == nil {
		d.base = at
	}
	// The file is mapped as one piece, so offsets within it stay valid.
	dst = binary.LittleEndian.AppendUint64(dst, uint64(uintptr(at)-uintptr(d.base)))
	return binary.LittleEndian.AppendUint32(dst, uint32(len(value)))
}

// Value appends to dst the value of a reference.
func (d *Database) Value(dst, ref []byte) ([]byte, error) {
	size := int(binary.LittleEndian.Uint32(ref[8:]))
	if size == 0 {
		return dst, nil
	}
	err := d.guard(func() error {
		at := unsafe.Add(d.base, int64(binary.LittleEndian.Uint64(ref)))
		dst = append(dst, unsafe.Slice((*byte)(at), size)...)
		return nil
	})
	if err != nil {
		return dst, fmt.Errorf("read a record: %w", err)
	}
	return dst, nil
}
