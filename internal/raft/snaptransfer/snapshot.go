package snaptransfer

import (
	"errors"
	"fmt"
	"runtime"
	"time"
)

const (
	// maxPositions is for how many frames the position is kept, so that a transfer can be resumed there (count).
	// It covers the data that can be lost in network buffers when a connection breaks, also if the frames
	// compress well.
	maxPositions = 1024
	// maxPositionKeyBytes limits the total size of the keys in these positions (bytes); the newest key may be
	// longer.
	maxPositionKeyBytes = 1 << 20
	// maxIteratorBytes is how much is read with one iterator (bytes). An open iterator keeps files of the storage
	// engine that are otherwise obsolete.
	maxIteratorBytes = 16 << 20
	// yieldBytes is how much is read before the goroutine yields the processor (bytes).
	yieldBytes = 16 << 10
)

// position is a position between two frames: the totals before it, and the last key that was sent.
type position struct {
	totals
	key []byte
}

// snapshot is a snapshot of the state that is being sent, with the position of the transfer.
type snapshot struct {
	id string
	// token holds one token. The request that has taken it owns all fields except the last group.
	token           chan struct{}
	content         *content    // nil before the snapshot is created and after it is closed
	pos             position    // after the last frame
	earlier         []position  // earlier positions, oldest first
	earlierKeyBytes int         // total size of their keys
	rows            rowIterator // the current iterator, or nil
	iteratorBytes   int         // bytes read with it
	raw             []byte
	encoder         frameEncoder
	sent            bool               // the last frame was sent
	onClose         func(arrived bool) // called when the snapshot is closed

	// Server.mu guards the following fields.
	stop      func()    // interrupts the current transfer; nil if there is none
	idleSince time.Time // when the last transfer ended
}

func newSnapshot(id string) *snapshot {
	v := &snapshot{id: id, token: make(chan struct{}, 1)}
	v.token <- struct{}{}
	return v
}

// seek moves to the position after the given number of frames. It returns false if that position is not kept.
func (v *snapshot) seek(frames uint64) bool {
	if frames == v.pos.frames {
		return true
	}
	if frames == 0 {
		v.pos, v.earlier, v.earlierKeyBytes = position{}, nil, 0
		return true
	}
	for i, m := range v.earlier {
		if m.frames == frames {
			for _, later := range v.earlier[i:] {
				v.earlierKeyBytes -= len(later.key)
			}
			v.pos, v.earlier = m, v.earlier[:i]
			return true
		}
	}
	return false
}

// nextFrame returns the next frame and whether it is the last one. The frame is valid until the next call.
func (v *snapshot) nextFrame(piece int) (frame []byte, last bool, err error) {
	if v.rows == nil {
		if v.rows, err = v.content.rows(v.pos.key, piece); err != nil {
			return nil, false, err
		}
		v.iteratorBytes = 0
	}
	v.raw = v.raw[:0]
	rows := uint64(0)
	next := position{totals: v.pos.totals}
	for given := 0; len(v.raw) < piece && v.rows.Next(); {
		if len(v.raw)-given >= yieldBytes {
			given = len(v.raw)
			runtime.Gosched()
		}
		v.raw = appendRow(v.raw, v.rows.Key(), v.rows.Value())
		next.key = append(next.key[:0], v.rows.Key()...)
		rows++
	}
	if v.iteratorBytes += len(v.raw); len(v.raw) < piece || v.iteratorBytes >= maxIteratorBytes {
		if err := v.closeIterator(); err != nil {
			return nil, false, err
		}
	}
	if rows == 0 {
		return v.encoder.encodeTrailer(v.pos.totals), true, nil
	}
	next.add(rows, v.raw)
	v.advance(next)
	if v.content.files != nil {
		return v.encoder.encodeVerbatim(v.raw), false, nil
	}
	runtime.Gosched()
	return v.encoder.encode(v.raw), false, nil
}

// advance makes next the current position and keeps the previous one.
func (v *snapshot) advance(next position) {
	if v.pos.frames > 0 {
		v.earlier = append(v.earlier, v.pos)
		v.earlierKeyBytes += len(v.pos.key)
	}
	drop := 0
	for len(v.earlier)-drop > maxPositions || v.earlierKeyBytes > maxPositionKeyBytes && drop < len(v.earlier) {
		v.earlierKeyBytes -= len(v.earlier[drop].key)
		v.earlier[drop].key = nil
		drop++
	}
	v.earlier = v.earlier[drop:]
	v.pos = next
}

// closeIterator closes the iterator; the next frame opens a new one.
func (v *snapshot) closeIterator() error {
	if v.rows == nil {
		return nil
	}
	err := v.rows.Close()
	v.rows = nil
	return err
}

// close releases the snapshot; arrived says whether the member has received it. The caller has the token.
func (v *snapshot) close(arrived bool) error {
	err := v.closeIterator()
	if v.content != nil {
		v.onClose(arrived)
		err = errors.Join(err, v.content.close())
		v.content = nil
	}
	if err != nil {
		return fmt.Errorf("close a snapshot of the state: %w", err)
	}
	return nil
}
