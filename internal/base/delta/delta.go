// Package delta describes a value by its differences from a similar one, the base.
//
// A delta is a sequence of instructions. Each begins with a uvarint whose lowest bit is 1 for a copy and 0 for an
// insert, and whose other bits are the length:
//
//	insert  the bytes follow
//	copy    a varint follows: where the bytes are in the base, relative to the end of the previous copy
//
// A zero byte inserts nothing, so a delta can be padded.
//
// A general compressor with the base as its dictionary would index the whole base and entropy-code the result, which
// takes several times as much CPU. Append indexes only a sample of the base and looks only for long matches.
package delta

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

const (
	// wordBytes is the length of the shortest copy.
	wordBytes = 8
	// tableBits sets the size of the index. A larger one samples a large base more densely, but every call of Append
	// has to clear it.
	tableBits = 12
	// maxSamples bounds the positions of the base that are indexed, so that the table stays half empty.
	maxSamples = 1 << (tableBits - 1)
)

// ErrMalformed means that a delta does not fit its base, or does not yield the expected length.
var ErrMalformed = errors.New("malformed delta")

// index maps the hash of a word to a position in the base. Hashes collide, so the caller must compare the bytes at that
// position.
type index [1 << tableBits]uint32

func word(b []byte, at int) uint64 { return binary.LittleEndian.Uint64(b[at:]) }

func (x *index) slot(w uint64) *uint32 { return &x[w*0x9e3779b97f4a7c15>>(64-tableBits)] }

// Append appends the delta that turns base into value. It gives up, and returns false, if that takes more than limit
// bytes.
func Append(dst, base, value []byte, limit int) ([]byte, bool) {
	if len(base) < wordBytes {
		return dst, false
	}
	var x index
	for at, step := 0, max(wordBytes, len(base)/maxSamples); at+wordBytes <= len(base); at += step {
		*x.slot(word(base, at)) = uint32(at)
	}
	limit += len(dst)
	done, copied := 0, 0 // the ends of the last copy in value and in base
	for at := 0; at+wordBytes <= len(value) && len(dst)+at-done <= limit; {
		// Most changes replace bytes with the same number of bytes, so first try the same alignment as the last copy.
		w, from := word(value, at), copied+at-done
		if from+wordBytes > len(base) || word(base, from) != w {
			from = int(*x.slot(w))
			if word(base, from) != w {
				at++
				continue
			}
		}
		for at > done && from > 0 && value[at-1] == base[from-1] {
			at, from = at-1, from-1
		}
		n := commonPrefix(base[from:], value[at:])
		dst = binary.AppendUvarint(appendInsert(dst, value[done:at]), uint64(n)<<1|1)
		dst = binary.AppendVarint(dst, int64(from-copied))
		at += n
		done, copied = at, from+n
	}
	if len(dst)+len(value)-done > limit {
		return dst, false
	}
	dst = appendInsert(dst, value[done:])
	return dst, len(dst) <= limit
}

func appendInsert(dst, b []byte) []byte {
	if len(b) == 0 {
		return dst
	}
	return append(binary.AppendUvarint(dst, uint64(len(b))<<1), b...)
}

// commonPrefix returns the length of the common prefix of a and b.
func commonPrefix(a, b []byte) (n int) {
	end := min(len(a), len(b))
	for ; n+wordBytes <= end; n += wordBytes {
		if differs := word(a, n) ^ word(b, n); differs != 0 {
			return n + bits.TrailingZeros64(differs)/8
		}
	}
	for n < end && a[n] == b[n] {
		n++
	}
	return n
}

// Apply appends the value that a delta describes, which must have the given length.
func Apply(dst, base, delta []byte, length int) ([]byte, error) {
	end, copied := len(dst)+length, int64(0)
	for len(delta) > 0 {
		head, n := binary.Uvarint(delta)
		if n <= 0 || head>>1 > uint64(end-len(dst)) {
			return dst, ErrMalformed
		}
		size := int64(head >> 1)
		delta = delta[n:]
		if head&1 == 0 {
			if size > int64(len(delta)) {
				return dst, ErrMalformed
			}
			dst, delta = append(dst, delta[:size]...), delta[size:]
			continue
		}
		shift, n := binary.Varint(delta)
		if n <= 0 || shift < -copied || shift > int64(len(base))-size-copied {
			return dst, ErrMalformed
		}
		copied += shift + size
		dst, delta = append(dst, base[copied-size:copied]...), delta[n:]
	}
	if len(dst) != end {
		return dst, ErrMalformed
	}
	return dst, nil
}
