package etcdimport

import "errors"

const (
	// batchBytes is the size in bytes at which a batch is passed on: small enough for the processor's cache.
	batchBytes = 256 << 10
	// batches is the number of batches: one is filled, one is read, and one waits.
	batches = 3
)

// errStopped ends a walk after yield has failed.
var errStopped = errors.New("stopped")

// rowSpan is the position of a row in a batch.
type rowSpan struct {
	offset     int64
	key, value uint32
}

// batch holds rows in one buffer.
type batch struct {
	data []byte
	rows []rowSpan
}

func (b *batch) add(key, value []byte) {
	b.rows = append(b.rows, rowSpan{offset: int64(len(b.data)), key: uint32(len(key)), value: uint32(len(value))})
	b.data = append(append(b.data, key...), value...)
}

func (b *batch) each(yield func(key, value []byte) error) error {
	for _, x := range b.rows {
		row := b.data[x.offset:]
		if err := yield(row[:x.key], row[x.key:x.key+x.value]); err != nil {
			return err
		}
	}
	return nil
}

// readAhead yields the rows of walk until yield returns an error, which it returns. It runs walk in a second goroutine,
// up to batches batches ahead, and waits until that goroutine has ended. A row is valid until the next one.
func readAhead(walk func(yield func(key, value []byte) error) error, yield func(key, value []byte) error) error {
	full, empty := make(chan *batch, batches), make(chan *batch, batches)
	for range batches {
		empty <- new(batch)
	}
	walked := make(chan error, 1)
	go func() {
		defer close(full)
		b := <-empty
		err := walk(func(key, value []byte) error {
			if len(b.data) >= batchBytes {
				full <- b
				if b = <-empty; b == nil {
					return errStopped
				}
			}
			b.add(key, value)
			return nil
		})
		if b != nil {
			full <- b
		}
		walked <- err
	}()
	for b := range full {
		if err := b.each(yield); err != nil {
			close(empty)
			for range full { // until walk has ended
			}
			return err
		}
		b.data, b.rows = b.data[:0], b.rows[:0]
		empty <- b
	}
	return <-walked
}
