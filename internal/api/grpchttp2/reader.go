package grpchttp2

import (
	"encoding/binary"
	"errors"
	"io"
	"runtime"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/mem"
)

// maxSettings is how many settings a SETTINGS frame may have. Fewer than ten kinds exist, and each may change
// every open call.
const maxSettings = 100

// A reader yields the processor after turnBytes, for which a frame counts frameCostBytes besides its length. Go would let each busy
// connection run for 10 ms, and start thousands of goroutines, before another client's request is read.
const turnBytes, frameCostBytes = 128 << 10, 512

// read handles the client's frames until the connection ends.
func (c *conn) read() error {
	for turn := 0; ; {
		if turn >= turnBytes {
			turn = 0
			runtime.Gosched()
		}
		c.throttle()
		head, err := c.framer.ReadFrameHeader()
		if err != nil {
			return readError(err)
		}
		turn += frameCostBytes + int(head.Length)
		if err := c.readFrame(head); err != nil {
			var ofStream streamError
			if !errors.As(err, &ofStream) {
				return err
			}
			if err := c.refuseStream(ofStream); err != nil {
				return err
			}
		}
	}
}

// throttle pauses reading while the client causes work without taking the results: while too much output is
// unwritten, or while too many handlers of streams that the client has reset are still running.
func (c *conn) throttle() {
	c.out.Lock()
	defer c.out.Unlock()
	for (c.out.full() || c.abandoned >= maxAbandoned) && c.out.err == nil {
		c.out.startWriting()
		c.out.written.Wait()
	}
	if c.out.congested() {
		c.out.written.Wait()
	}
}

// refuseStream resets a stream after a protocol error of the client.
func (c *conn) refuseStream(e streamError) error {
	c.out.Lock()
	if c.idle(e.id) {
		c.out.Unlock()
		return connError{e.code, "error on an idle stream"}
	}
	k := c.calls[e.id]
	c.resetStream(e.id, e.code, k)
	c.out.Unlock()
	if k != nil {
		k.cancel()
	}
	return nil
}

// readFrame handles one frame.
func (c *conn) readFrame(head http2.FrameHeader) error {
	switch head.Type {
	case http2.FrameData:
		return c.readData(head)
	case http2.FrameHeaders:
		return c.readHeaders(head)
	case http2.FrameContinuation:
		return protocolError("CONTINUATION without HEADERS")
	case http2.FramePushPromise:
		return protocolError("PUSH_PROMISE from a client")
	}
	frame, err := c.framer.ReadFrameForHeader(head)
	if err != nil {
		return readError(err)
	}
	c.out.Lock()
	defer c.out.Unlock()
	switch f := frame.(type) {
	case *http2.SettingsFrame:
		return c.onSettings(f)
	case *http2.PingFrame:
		c.onPing(f)
	case *http2.WindowUpdateFrame:
		return c.onWindowUpdate(f)
	case *http2.RSTStreamFrame:
		return c.onReset(f)
	case *http2.PriorityFrame:
		if f.StreamDep == f.StreamID {
			return streamError{f.StreamID, http2.ErrCodeProtocol}
		}
	}
	return nil // PRIORITY, GOAWAY and unknown frames are ignored
}

// onSettings applies the client's settings and acknowledges them.
func (c *conn) onSettings(f *http2.SettingsFrame) error {
	if f.IsAck() {
		return nil
	}
	if f.NumSettings() > maxSettings {
		return connError{http2.ErrCodeEnhanceYourCalm, "too many settings"}
	}
	if err := f.ForeachSetting(c.onSetting); err != nil {
		return err
	}
	c.out.countControlFrame()
	return c.framer.WriteSettingsAck()
}

func (c *conn) onSetting(s http2.Setting) error {
	if err := s.Valid(); err != nil {
		return readError(err)
	}
	switch s.ID {
	case http2.SettingInitialWindowSize:
		delta := int64(s.Val) - c.initialWindow
		c.initialWindow = int64(s.Val)
		for _, k := range c.calls {
			if k.sendWindow += delta; k.sendWindow > maxWindow {
				return connError{http2.ErrCodeFlowControl, "the window of a stream exceeds 2^31-1"}
			}
			k.enqueue()
		}
	case http2.SettingMaxHeaderListSize:
		c.maxHeaderList = s.Val
	case http2.SettingHeaderTableSize:
		// Response headers use no dynamic table. A client that reduces its table size expects the next header
		// to confirm it.
		c.shrinkTable = c.shrinkTable || s.Val < defaultTableBytes
	}
	return nil
}

func (c *conn) onWindowUpdate(f *http2.WindowUpdateFrame) error {
	if f.StreamID == 0 {
		if c.out.window += int64(f.Increment); c.out.window > maxWindow {
			return connError{http2.ErrCodeFlowControl, "the window of the connection exceeds 2^31-1"}
		}
		return nil
	}
	if c.idle(f.StreamID) {
		return protocolError("WINDOW_UPDATE on an idle stream")
	}
	k := c.calls[f.StreamID]
	if k == nil {
		return nil
	}
	if k.sendWindow += int64(f.Increment); k.sendWindow > maxWindow {
		return streamError{f.StreamID, http2.ErrCodeFlowControl}
	}
	k.enqueue()
	return nil
}

func (c *conn) onReset(f *http2.RSTStreamFrame) error {
	if c.idle(f.StreamID) {
		return protocolError("RST_STREAM on an idle stream")
	}
	if k := c.calls[f.StreamID]; k != nil {
		c.closeStream(k)
		k.cancel()
	}
	return nil
}

// idle reports whether the client has never opened the stream.
func (c *conn) idle(id uint32) bool { return id > c.lastID || id%2 == 0 }

// readData passes the payload of a DATA frame to its call.
func (c *conn) readData(head http2.FrameHeader) error {
	if head.StreamID == 0 {
		return protocolError("DATA on stream 0")
	}
	length := int(head.Length)
	padding, err := c.readPadLength(head.Flags.Has(http2.FlagDataPadded), &length)
	if err != nil {
		return err
	}
	k, err := c.admitData(head)
	if k == nil {
		if _, discard := c.in.Discard(length); discard != nil {
			return discard
		}
		return err
	}
	ended := head.Flags.Has(http2.FlagDataEndStream)
	if padding == 0 && c.borrowRequest(k, length) {
		err := c.deliver(k, &k.borrowed, int(head.Length), ended)
		_, _ = c.in.Discard(length) // it is buffered
		return err
	}
	data, err := c.readPayload(length - padding)
	if err != nil {
		return err
	}
	if _, err := c.in.Discard(padding); err != nil {
		data.Free()
		return err
	}
	return c.deliver(k, data, int(head.Length), ended)
}

// borrowRequest reports whether the next n bytes are the whole request of a call that starts on this goroutine. They can
// then stay in the read buffer, because the Starter decodes them before it returns.
func (c *conn) borrowRequest(k *call, n int) bool {
	if k.method.start == nil || k.asked || k.started || k.in.size > 0 || k.compressor != nil || n < prefixBytes || n > min(maxStartedBytes, c.in.Buffered()) {
		return false
	}
	b, _ := c.in.Peek(n)
	k.borrowed = b
	message := int64(binary.BigEndian.Uint32(b[1:]))
	return message == int64(n-prefixBytes) && message <= int64(k.in.max)
}

// readPadLength returns the length of a frame's padding, and subtracts the byte that holds it from length.
func (c *conn) readPadLength(padded bool, length *int) (int, error) {
	if !padded {
		return 0, nil
	}
	if *length == 0 {
		return 0, connError{http2.ErrCodeFrameSize, "padded frame without a pad length"}
	}
	b, err := c.in.ReadByte()
	if err != nil {
		return 0, err
	}
	*length--
	if int(b) > *length {
		return 0, protocolError("padding is longer than the frame")
	}
	return int(b), nil
}

// admitData finds the call of a DATA frame and subtracts the frame from the connection's window. It returns
// no call if the data must be discarded.
func (c *conn) admitData(head http2.FrameHeader) (*call, error) {
	c.out.Lock()
	defer c.out.Unlock()
	if c.idle(head.StreamID) {
		return nil, protocolError("DATA on an idle stream")
	}
	if c.recvWindow -= int(head.Length); c.recvWindow < 0 {
		return nil, connError{http2.ErrCodeFlowControl, "DATA exceeds the window of the connection"}
	}
	if c.recvWindow < connWindow/2 && c.out.err == nil {
		_ = c.framer.WriteWindowUpdate(0, uint32(connWindow-c.recvWindow))
		c.out.countControlFrame()
		c.recvWindow = connWindow
	}
	k := c.lastCall
	if k == nil || k.id != head.StreamID || k.closed {
		k = c.calls[head.StreamID]
	}
	switch {
	case k == nil && (c.wasReset(head.StreamID) || c.goAwayLastID > 0 && head.StreamID > c.goAwayLastID):
		return nil, nil
	case k != nil && k.admission == refused:
		return nil, nil
	case k == nil || k.in.ended:
		return nil, streamError{head.StreamID, http2.ErrCodeStreamClosed}
	case int(head.Length) > k.in.window:
		return nil, streamError{head.StreamID, http2.ErrCodeFlowControl}
	}
	return k, nil
}

// readPayload reads n bytes of data.
func (c *conn) readPayload(n int) (mem.Buffer, error) {
	if n == 0 {
		return mem.SliceBuffer(nil), nil
	}
	if mem.IsBelowBufferPoolingThreshold(n) {
		b := mem.SliceBuffer(make([]byte, n))
		_, err := io.ReadFull(c.in, b)
		return b, err
	}
	pooled := mem.DefaultBufferPool().Get(n)
	if _, err := io.ReadFull(c.in, *pooled); err != nil {
		mem.DefaultBufferPool().Put(pooled)
		return nil, err
	}
	return mem.NewBuffer(pooled, mem.DefaultBufferPool()), nil
}

// deliver appends data to what a call has received, and starts the handler if that completes the request.
// took is how much of the stream's window the frame used, including padding.
func (c *conn) deliver(k *call, data mem.Buffer, took int, ended bool) error {
	c.out.Lock()
	if k.closed {
		c.out.Unlock()
		data.Free()
		return nil
	}
	if k.announced >= 0 {
		if k.announced -= int64(data.Len()); k.announced < 0 || ended && k.announced > 0 {
			c.out.Unlock()
			data.Free()
			return streamError{k.id, http2.ErrCodeProtocol}
		}
	}
	k.in.put(data, took)
	k.in.ended = k.in.ended || ended
	held := k.holdBack()
	begin := !held && !k.started && k.requestReady()
	k.started = k.started || begin
	here := begin && k.startsOnReader()
	k.sendWindowUpdate()
	k.canReceive.Wake()
	c.out.Unlock()
	switch {
	case here:
		k.start()
		c.out.Lock()
		if len(c.out.pending) >= maxPendingBytes/2 {
			c.out.flushNow()
			break
		}
		c.out.Unlock()
	case begin:
		c.server.workers.run(k)
	}
	return nil
}
