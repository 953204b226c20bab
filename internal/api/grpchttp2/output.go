package grpchttp2

import (
	"math"
	"net"
	"runtime"
	"sync"
)

const (
	// maxPendingBytes is how many bytes may be pending on a connection before senders of small messages wait.
	// Frames of large messages fill a write up to it.
	maxPendingBytes = 64 << 10
	// maxUnwrittenBytes is how many bytes may be pending before reading from the connection stops. Headers
	// and trailers are appended without waiting, so maxPendingBytes does not limit them.
	maxUnwrittenBytes = 1 << 20
	// maxUnwrittenControl is how many control frames that respond to the client's frames (SETTINGS, PING,
	// refused streams) may be unwritten before reading from the connection stops.
	maxUnwrittenControl = 256
	// maxWaitingSenders is how many calls may wait to send before reading from the connection slows down to
	// one frame per write, the speed at which the client takes responses.
	maxWaitingSenders = 256
	// maxOwnWrites is how many writes a call's goroutine makes before it leaves the rest to another goroutine.
	maxOwnWrites = 4
	// minBuffer is the size in bytes of a connection's first buffers.
	minBuffer = 512
	// smallBuffer is the size in bytes up to which an idle connection keeps its buffers.
	smallBuffer = 8 << 10
	// largeBuffer is the size in bytes of the buffers that busy connections take from the server's pool.
	largeBuffer = maxPendingBytes + 2*maxFrameBytes + smallBuffer
)

// output holds the frames that are to be written to a client. Its lock guards the whole connection. A
// goroutine appends frames to pending under the lock and then calls flush.
type output struct {
	sync.Mutex
	conn   net.Conn
	direct *directWriter // nil if conn has no non-blocking writes
	pool   *sync.Pool    // *[]byte of largeBuffer bytes

	pending []byte
	spare   []byte // replaces pending while that is being written
	writing bool   // a goroutine is writing
	// starting is true while a new goroutine that will write has not yet taken the lock.
	starting bool
	err      error // why nothing can be written any more

	writes           uint64         // writes that have ended
	pendingControl   int            // control frames appended since the last write began
	unwrittenControl int            // control frames that are not written yet, including those being written
	written          sync.Cond      // signalled after each write, and when reading may continue
	scheduler        writeScheduler // messages that wait for room in pending or in a window
	window           int64          // the client's flow-control window of the connection
}

// Write implements io.Writer for the framer. It appends to pending and never fails.
func (o *output) Write(b []byte) (int, error) {
	o.reserve(len(b))
	o.pending = append(o.pending, b...)
	return len(b), nil
}

// reserve makes room for n more bytes in pending. Buffers larger than smallBuffer come from the pool.
func (o *output) reserve(n int) {
	need := len(o.pending) + n
	if need <= cap(o.pending) || need > largeBuffer {
		return
	}
	var room []byte
	if need <= smallBuffer {
		room = make([]byte, 0, min(smallBuffer, max(minBuffer, 2*need)))
	} else {
		room = *o.pool.Get().(*[]byte)
	}
	small := o.pending
	if o.pending = append(room, small...); o.spare == nil && cap(small) <= smallBuffer {
		o.spare = small[:0]
	}
}

// idle reports whether there is nothing to write.
func (o *output) idle() bool {
	return len(o.pending) == 0 && (o.window <= 0 || o.scheduler.length() == 0)
}

// flush writes everything that is pending, unless another goroutine is writing already. The caller does not
// write the large messages of other calls beyond the first write. The lock is held; flush releases it.
func (o *output) flush() {
	if o.scheduler.large.first != nil {
		o.flushFor(nil, 1)
		return
	}
	o.flushFor(nil, maxOwnWrites)
}

// flushFor is flush with a limit: after that many writes, another goroutine writes the rest. A caller whose own
// message k is still waiting continues until it is sent.
func (o *output) flushFor(k *call, writes int) {
	if o.writing || o.idle() {
		o.Unlock()
		return
	}
	o.writing = true
	o.write(k, writes)
}

// flushAsync is flush for goroutines that must not block on the client: a new goroutine writes.
func (o *output) flushAsync() {
	o.startWriting()
	o.Unlock()
}

// startWriting starts a goroutine that writes what is pending, if none is writing. It keeps the lock.
func (o *output) startWriting() {
	if !o.writing && !o.starting && !o.idle() && o.err == nil {
		o.starting = true
		go o.writeAfterYield()
	}
}

// flushNow is flushAsync without the new goroutine as long as the client takes the data at once.
func (o *output) flushNow() {
	if o.direct == nil || o.writing || o.starting || o.err != nil || o.idle() {
		o.flushAsync()
		return
	}
	if o.fill(); len(o.pending) == 0 {
		o.Unlock() // the waiting streams have no window
		return
	}
	b, control := o.takePending()
	o.writing = true
	o.Unlock()
	n, err := o.direct.write(b)
	if n < len(b) && err == nil {
		go o.writeRest(b, n, control)
		return
	}
	o.Lock()
	o.finishWrite(b, control, err)
	o.writing = false
	o.flushAsync() // what was appended meanwhile
}

// writeRest writes b from n on, and then what else is pending.
func (o *output) writeRest(b []byte, n, control int) {
	_, err := o.conn.Write(b[n:])
	o.Lock()
	o.finishWrite(b, control, err)
	o.write(nil, math.MaxInt)
}

// waitWritten waits until nothing is pending or the connection has failed.
func (o *output) waitWritten() {
	o.Lock()
	defer o.Unlock()
	for (o.writing || len(o.pending) > 0) && o.err == nil {
		o.startWriting()
		o.written.Wait()
	}
}

// writeAfterYield yields once and then writes what is pending. Other goroutines may append more meanwhile, or
// write it themselves: the response to a ping often shares a write with the response of a call.
func (o *output) writeAfterYield() {
	runtime.Gosched()
	o.Lock()
	o.starting = false
	if o.writing {
		o.Unlock()
		return
	}
	o.writing = true
	o.write(nil, math.MaxInt)
}

// continueWriting continues writing, for a goroutine that has reached its limit, until nothing is pending.
func (o *output) continueWriting() {
	o.Lock()
	o.write(nil, math.MaxInt)
}

// write writes the pending frames and those of waiting calls until nothing can be written or the limit of
// flushFor is reached. The lock is held; write releases it.
func (o *output) write(k *call, writes int) {
	for ; o.err == nil && !o.idle(); writes-- {
		if writes <= 0 && !k.sendPending() {
			go o.continueWriting()
			o.Unlock()
			return
		}
		if o.fill(); len(o.pending) == 0 {
			break // the waiting streams have no window
		}
		b, control := o.takePending()
		o.Unlock()
		_, err := o.conn.Write(b)
		o.Lock()
		o.finishWrite(b, control, err)
	}
	if o.err != nil {
		o.pending = nil
	}
	o.writing = false
	o.written.Broadcast()
	o.Unlock()
}

// takePending returns the pending frames, which will be written now, and how many of them are control frames.
func (o *output) takePending() (b []byte, control int) {
	b, control = o.pending, o.pendingControl
	o.pending, o.spare, o.pendingControl = o.spare, nil, 0
	return b, control
}

// finishWrite records that the frames of takePending were written, or that this has failed.
func (o *output) finishWrite(b []byte, control int, err error) {
	o.writes++
	o.unwrittenControl -= control
	o.recycle(b)
	if err != nil {
		o.fail(err)
		o.conn.Close() // ends the reading goroutine, which tears down the connection
	}
	o.written.Broadcast()
}

// recycle keeps a written buffer for reuse: small ones in the connection, large ones in the pool.
func (o *output) recycle(b []byte) {
	switch {
	case cap(b) <= smallBuffer:
		o.spare = b[:0]
	case cap(b) == largeBuffer:
		b = b[:0]
		o.pool.Put(&b)
	}
}

// fail records the error after which nothing can be written, and drops what is pending.
func (o *output) fail(err error) {
	if o.err == nil {
		o.err = err
	}
	o.pending, o.spare = nil, nil
	o.written.Broadcast()
}

// countControlFrame counts the control frame that was appended last as a response to one of the client's frames.
func (o *output) countControlFrame() {
	o.pendingControl++
	o.unwrittenControl++
}

// full reports whether the client must read some of the output before the server reads more input.
func (o *output) full() bool {
	return o.unwrittenControl >= maxUnwrittenControl || len(o.pending) >= maxUnwrittenBytes
}

// congested reports whether so many calls wait to send that only one more frame may be read before the next
// write is done.
func (o *output) congested() bool { return o.writing && o.scheduler.length() >= maxWaitingSenders }
