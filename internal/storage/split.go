package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math"
)

const (
	// splitTolerance lets a boundary be off by 1/splitTolerance of a part's size. More even parts would need a longer
	// search.
	splitTolerance = 16
	// maxSplitKeyLen bounds the search for a boundary among keys with a long common prefix (bytes).
	maxSplitKeyLen = 256
)

// SplitRecords divides the records into at most maxParts ranges of similar size in the engine's files, of about
// minBytes or more. It returns their ascending bounds, from the start of the table to its end. All versions of a key
// are in one range.
func (e *Engine) SplitRecords(maxParts int, minBytes int64) (bounds [][]byte, err error) {
	total, err := e.FileBytes(Records)
	if err != nil {
		return nil, err
	}
	lower, upper := Records.Bounds()
	it, err := e.Iter(lower, upper)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	bounds = [][]byte{lower}
	parts := min(int64(maxParts), total/minBytes)
	for i := int64(1); i < parts; i++ {
		key, err := e.keyAtOffset(total/parts*i, total/parts/splitTolerance)
		if err != nil {
			return nil, fmt.Errorf("divide the records: %w", err)
		}
		if !it.SeekGE(key) {
			break
		}
		if shared, _, _, ok := SplitRecordKey(it.Key()); ok && bytes.Compare(shared, bounds[len(bounds)-1]) > 0 {
			bounds = append(bounds, bytes.Clone(shared))
		}
	}
	return append(bounds, upper), nil
}

// keyAtOffset returns a key such that the records before it take about offset bytes in the files. It builds the key
// byte by byte, with a binary search for each.
func (e *Engine) keyAtOffset(offset, tolerance int64) ([]byte, error) {
	start, _ := Records.Bounds()
	key := bytes.Clone(start)
	for below := int64(0); offset-below > tolerance && len(key) < maxSplitKeyLen; {
		key = append(key, 0)
		last := &key[len(key)-1]
		for bit := byte(math.MaxInt8 + 1); bit > 0; bit >>= 1 {
			*last |= bit
			size, err := e.store.fileBytes(start, key)
			if err != nil {
				return nil, err
			}
			if size > offset {
				*last &^= bit
			} else {
				below = size
			}
		}
	}
	return key, nil
}
