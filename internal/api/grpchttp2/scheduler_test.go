package grpchttp2_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
)

// The tests in this file count frames instead of measuring time. The connection is a pipe without a buffer:
// the server blocks in each write until the client reads, and synctest.Wait returns when the server can do
// nothing else.

const (
	frameBytes = 16 << 10
	// framesPerWrite is the maximum number of full frames in one write of the server.
	framesPerWrite = 5
	largeBytes     = 40 * frameBytes
	openWindow     = 1 << 30
)

// pipeClient is a raw client inside a synctest bubble.
type pipeClient struct{ rawClient }

// newPipeClient connects a client to a server whose responses have the requested size. It has sent nothing yet.
func newPipeClient(t *testing.T, server *grpchttp2.Server) *pipeClient {
	t.Helper()
	return startWithPipe(t, server, nil)
}

// startWithPipe is newPipeClient for a server that accepts another connection while its listener is closed.
func startWithPipe(t *testing.T, server *grpchttp2.Server, late net.Conn) *pipeClient {
	t.Helper()
	near, far := net.Pipe()
	l := &singleConnListener{conns: make(chan net.Conn, 1), done: make(chan struct{}), late: late}
	l.conns <- far
	startOn(t, l, server, &service{
		unary: func(_ context.Context, r *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
			return &testpb.SimpleResponse{Payload: newPayload(int(r.ResponseSize))}, nil
		},
	})
	return pipeClientOn(t, near)
}

// pipeClientOn returns a client that has read the server's preface.
func pipeClientOn(t *testing.T, near net.Conn) *pipeClient {
	t.Helper()
	p := &pipeClient{rawClient{t: t, conn: near, framer: http2.NewFramer(near, near)}}
	p.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	p.enc = hpack.NewEncoder(&p.block)
	t.Cleanup(func() { near.Close() })
	p.readFrames()
	return p
}

// greet sends the client's preface.
func (p *pipeClient) greet(streamWindow uint32) {
	_, err := io.WriteString(p.conn, http2.ClientPreface)
	p.must(err)
	p.must(p.framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: streamWindow}))
	p.readFrames()
}

// runOverPipe runs a test with a client and a server. streamWindow is the initial window of each stream; the connection's window has
// HTTP/2's initial size.
func runOverPipe(t *testing.T, streamWindow uint32, test func(*testing.T, *pipeClient)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeClient(t, newServer(grpchttp2.Options{}))
		p.greet(streamWindow)
		test(t, p)
	})
}

// request requests a message of about size bytes and waits until the server has read the request.
func (p *pipeClient) request(id uint32, size int, fields ...string) {
	b, err := proto.Marshal(&testpb.SimpleRequest{ResponseSize: int32(size)})
	p.must(err)
	p.open(id, false, requestHeader(unaryPath, fields...))
	p.must(p.framer.WriteData(id, true, append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(b))), b...)))
	synctest.Wait()
}

// increaseWindow opens the window of a stream, or of the connection if id is 0.
func (p *pipeClient) increaseWindow(id uint32, bytes int) {
	p.must(p.framer.WriteWindowUpdate(id, uint32(bytes)))
	synctest.Wait()
}

// frame is the header of a received frame, and whether it ended its stream.
type frame struct {
	http2.FrameHeader
	ended bool
}

// readFrames reads until the server has nothing more to write.
func (p *pipeClient) readFrames() []frame {
	p.t.Helper()
	var all []frame
	for {
		p.must(p.conn.SetReadDeadline(time.Now().Add(time.Millisecond))) // synthetic time: it passes only when nothing else can run
		f, err := p.framer.ReadFrame()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return all
		}
		p.must(err)
		ended := false
		switch f := f.(type) {
		case *http2.DataFrame:
			ended = f.StreamEnded()
		case *http2.MetaHeadersFrame:
			ended = f.StreamEnded()
		case *http2.RSTStreamFrame:
			ended = f.ErrCode == http2.ErrCodeCancel
		}
		all = append(all, frame{f.Header(), ended})
	}
}

// endedStreams returns the streams that ended, in order.
func endedStreams(all []frame) []uint32 {
	var ids []uint32
	for _, f := range all {
		if f.ended {
			ids = append(ids, f.StreamID)
		}
	}
	return ids
}

// bytesBeforeEnd returns how many bytes of other streams arrive before the end of stream id.
func bytesBeforeEnd(t *testing.T, all []frame, id uint32) int {
	t.Helper()
	n := 0
	for _, f := range all {
		switch {
		case f.StreamID == id && f.ended:
			return n
		case f.StreamID != id && f.Type == http2.FrameData:
			n += int(f.Length)
		}
	}
	t.Fatalf("stream %d does not end", id)
	return 0
}

// TestLargeMessagesAreInterleaved has five large responses sent at once. Their frames must alternate evenly.
func TestLargeMessagesAreInterleaved(t *testing.T) {
	runOverPipe(t, openWindow, func(t *testing.T, p *pipeClient) {
		p.increaseWindow(0, openWindow)
		const streams = 5
		for i := range uint32(streams) {
			p.request(2*i+1, largeBytes)
		}
		begun := 0
		var since []uint32 // streams of the DATA frames after all have begun
		all := p.readFrames()
		for _, f := range all {
			switch {
			case f.ended && begun < streams:
				t.Fatalf("stream %d has ended before the last one has begun", f.StreamID)
			case f.Type == http2.FrameHeaders && !f.ended:
				begun++
			case f.Type == http2.FrameData && begun == streams:
				since = append(since, f.StreamID)
			}
		}
		for i := streams; i < len(since)/2; i++ { // the first streams end a little earlier
			if since[i] != since[i-streams] {
				t.Fatalf("the turns are not even: %v", since)
			}
		}
		if got := endedStreams(all); len(got) != streams {
			t.Errorf("these streams have ended: %v", got)
		}
	})
}

// TestSmallFramesOvertakeLargeMessages checks that a small response and the response to a ping wait only for the
// write in progress.
func TestSmallFramesOvertakeLargeMessages(t *testing.T) {
	runOverPipe(t, openWindow, func(t *testing.T, p *pipeClient) {
		p.increaseWindow(0, openWindow)
		for id := uint32(1); id < 20; id += 2 {
			p.request(id, largeBytes)
		}
		p.request(21, 100)
		p.must(p.framer.WritePing(false, [8]byte{}))
		p.request(23, frameBytes/2)
		all := p.readFrames()
		for _, id := range []uint32{21, 23} {
			if n := bytesBeforeEnd(t, all, id); n > framesPerWrite*frameBytes+frameBytes/2 {
				t.Errorf("a small answer waits for %d bytes of others", n)
			}
		}
		data := 0
		for _, f := range all {
			if f.Type == http2.FramePing {
				break
			}
			data += int(f.Length)
		}
		if data > framesPerWrite*frameBytes+1000 {
			t.Errorf("a ping is answered behind %d bytes", data)
		}
		if got := endedStreams(all); len(got) != 12 {
			t.Errorf("these streams have ended: %v", got)
		}
	})
}

// TestSmallMessagesGoFirstWhenWindowOpens has small responses queue behind large ones that wait for the
// connection's window.
func TestSmallMessagesGoFirstWhenWindowOpens(t *testing.T) {
	runOverPipe(t, openWindow, func(t *testing.T, p *pipeClient) {
		for id := uint32(1); id < 20; id += 2 {
			p.request(id, largeBytes)
		}
		p.readFrames() // the connection's window is now closed
		p.request(21, 100)
		p.request(23, 100)
		if got := endedStreams(p.readFrames()); got != nil {
			t.Fatalf("these streams have ended without a window: %v", got)
		}
		p.increaseWindow(0, 2*frameBytes)
		if got := endedStreams(p.readFrames()); len(got) != 2 {
			t.Errorf("a window of two frames let these streams end: %v", got)
		}
	})
}

// TestSmallMessagesDoNotStarveLargeOnes has a large response wait for the connection's window together with
// more small ones than the window lets through.
func TestSmallMessagesDoNotStarveLargeOnes(t *testing.T) {
	runOverPipe(t, openWindow, func(t *testing.T, p *pipeClient) {
		p.request(1, largeBytes)
		p.readFrames()
		for i := range uint32(200) {
			p.request(2*i+3, frameBytes/2)
		}
		for range 10 {
			p.increaseWindow(0, 4*frameBytes)
			large := 0
			for _, f := range p.readFrames() {
				if f.StreamID == 1 && f.Type == http2.FrameData {
					large += int(f.Length)
				}
			}
			if large < frameBytes || large > 3*frameBytes {
				t.Fatalf("of %d bytes the large answer got %d", 4*frameBytes, large)
			}
		}
	})
}

// TestExhaustedStreamWindowDoesNotBlockOthers has two responses fill the windows of their streams, and opens the
// second window first.
func TestExhaustedStreamWindowDoesNotBlockOthers(t *testing.T) {
	runOverPipe(t, frameBytes, func(t *testing.T, p *pipeClient) {
		p.increaseWindow(0, openWindow)
		p.request(1, largeBytes)
		p.request(3, largeBytes)
		p.readFrames()
		for _, id := range []uint32{3, 1} {
			p.increaseWindow(id, openWindow)
			if got := endedStreams(p.readFrames()); len(got) != 1 || got[0] != id {
				t.Errorf("the window of stream %d is open, and these have ended: %v", id, got)
			}
		}
	})
}

// TestEndedCallLeavesQueue ends two of three calls while their responses wait: the client resets one,
// the other exceeds its deadline.
func TestEndedCallLeavesQueue(t *testing.T) {
	runOverPipe(t, openWindow, func(t *testing.T, p *pipeClient) {
		p.request(1, largeBytes)
		p.request(3, largeBytes)
		p.request(5, largeBytes, "grpc-timeout", "1S")
		p.must(p.framer.WriteRSTStream(1, http2.ErrCodeCancel))
		p.readFrames()
		time.Sleep(2 * time.Second)
		if got := endedStreams(p.readFrames()); len(got) != 1 || got[0] != 5 {
			t.Errorf("the time of call 5 is over, and these have ended: %v", got)
		}
		p.increaseWindow(0, openWindow)
		if got := endedStreams(p.readFrames()); len(got) != 1 || got[0] != 3 {
			t.Errorf("these streams have ended: %v", got)
		}
	})
}
