package mvcc

import (
	"encoding/binary"
	"math"
)

const (
	// chunkBytes is the size of a pooled buffer, in bytes.
	chunkBytes = 64 << 10
	// smallResult is the number of records up to which a result allocates its buffers instead of taking
	// pooled ones.
	smallResult = 16
	// minSharedBytes is the length from which a record that is in memory is referenced by the result instead of
	// copied, in bytes.
	minSharedBytes = 4 << 10
)

// chunk is a pooled buffer for a part of a result.
type chunk [chunkBytes]byte

// resultWriter builds the encoded records of a result.
type resultWriter struct {
	s   *Store
	res *RangeResult
	cur []byte // bytes since the last cut; the rest of its capacity is free
	// small is set for small results; see smallResult.
	small bool
}

func (s *Store) newResultWriter(res *RangeResult, expected int) resultWriter {
	res.pool = &s.chunks
	return resultWriter{s: s, res: res, small: expected <= smallResult}
}

// reserve ensures that the current buffer has space for n more bytes.
func (w *resultWriter) reserve(n int) {
	if cap(w.cur)-len(w.cur) >= n {
		return
	}
	w.endFrame()
	switch {
	case w.small || n > chunkBytes:
		w.cur = make([]byte, 0, n)
	default:
		c, _ := w.s.chunks.Get().(*chunk)
		if c == nil {
			c = new(chunk)
		}
		w.res.chunks = append(w.res.chunks, c)
		w.cur = c[:0]
	}
}

// endFrame ends the current frame; the rest of the buffer stays usable.
func (w *resultWriter) endFrame() {
	if len(w.cur) > 0 {
		w.res.Frames = append(w.res.Frames, w.cur[:len(w.cur):len(w.cur)])
		w.cur = w.cur[len(w.cur):]
	}
}

func (w *resultWriter) countRecord(n int) {
	w.res.N++
	w.res.Bytes += int64(n)
}

// addRecord copies a record into the result.
func (w *resultWriter) addRecord(kv []byte) {
	n := 1 + varintLen(uint64(len(kv))) + len(kv)
	w.reserve(n)
	w.cur = binary.AppendUvarint(append(w.cur, tagEventKV), uint64(len(kv)))
	w.cur = append(w.cur, kv...)
	w.countRecord(n)
}

// addFrame adds an encoded field "kvs". Small results and long records reference it instead of copying it.
func (w *resultWriter) addFrame(frame []byte) {
	if w.small || len(frame) >= minSharedBytes {
		w.endFrame()
		if len(w.res.Frames) == 0 {
			w.res.Frames = w.res.one[:0]
		}
		w.res.Frames = append(w.res.Frames, frame)
	} else {
		w.reserve(len(frame))
		w.cur = append(w.cur, frame...)
	}
	w.countRecord(len(frame))
}

// addShared adds n encoded records without copying them.
func (w *resultWriter) addShared(part []byte, n int) {
	w.endFrame()
	w.res.Frames = append(w.res.Frames, part)
	w.res.N += n
	w.res.Bytes += int64(len(part))
}

// addMetadata adds a record without its value.
func (w *resultWriter) addMetadata(key string, create, mod Rev, version, lease int64) {
	kv := recordLen(len(key), 0, create, mod, version, lease)
	n := 1 + varintLen(uint64(kv)) + kv
	w.reserve(n)
	w.cur = binary.AppendUvarint(append(w.cur, tagEventKV), uint64(kv))
	w.cur = appendRecord(w.cur, key, nil, create, mod, version, lease)
	w.countRecord(n)
}

// remaining returns the number of bytes after which the result is full.
func (w *resultWriter) remaining(q *RangeQuery) int64 {
	if q.MaxBytes <= 0 {
		return math.MaxInt64
	}
	return q.MaxBytes - w.res.Bytes
}

// full reports whether the result has reached the query's limit in bytes, or has outgrown its memory.
func (w *resultWriter) full(q *RangeQuery) bool {
	return w.remaining(q) <= 0 || !w.res.covered()
}
