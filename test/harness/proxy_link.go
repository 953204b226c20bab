package harness

import (
	"bytes"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

const (
	// chunkSize is the maximum size of one read from a socket, in bytes.
	chunkSize = 32 << 10
	// maxDelayedChunks is the maximum number of chunks in a delayed direction; further data stays in the
	// sender's socket.
	maxDelayedChunks = 256
)

// link is one connection through the proxy.
type link struct {
	proxy            *Proxy
	dialer, acceptor int
	client           net.Conn
	done             chan struct{} // closed by reset

	mu     sync.Mutex
	server net.Conn
	ended  bool
}

// between reports whether the link connects two members, in either direction.
func (l *link) between(a, b int) bool {
	return l.dialer == a && l.acceptor == b || l.dialer == b && l.acceptor == a
}

// attach sets the connection to the member; it returns false if the link has ended meanwhile.
func (l *link) attach(server net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		_ = server.Close()
		return false
	}
	l.server = server
	return true
}

// reset closes both connections immediately with a TCP reset.
func (l *link) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return
	}
	l.ended = true
	close(l.done)
	for _, c := range []net.Conn{l.client, l.server} {
		if tcp, ok := c.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0)
			_ = tcp.Close()
		}
	}
}

// forward forwards data in both directions until one side ends.
func (l *link) forward() {
	var group sync.WaitGroup
	group.Go(func() { l.pump(l.server, l.client, direction{l.dialer, l.acceptor}) })
	group.Go(func() { l.pump(l.client, l.server, direction{l.acceptor, l.dialer}) })
	group.Wait()
}

// chunk is a chunk of data with the time at which it arrives.
type chunk struct {
	bytes []byte
	due   time.Time
}

// pump forwards the data of one direction. One goroutine reads and computes the delivery times; the caller's
// delivers.
func (l *link) pump(dst, src net.Conn, d direction) {
	// An error ends both directions: a half-closed connection would be a fault that no test has requested.
	defer l.reset()
	under := make(chan chunk, maxDelayedChunks)
	var reader sync.WaitGroup
	reader.Go(func() {
		defer close(under)
		l.read(src, d, under)
	})
	for p := range under {
		if !l.wait(d, p) {
			break
		}
		if _, err := dst.Write(p.bytes); err != nil {
			break
		}
	}
	l.reset()
	for range under { // drain the channel so that the reader can end
	}
	reader.Wait()
}

// read reads from the sender as fast as the direction allows.
func (l *link) read(src net.Conn, d direction, under chan<- chunk) {
	var free time.Time // when the next chunk can be sent at the limited rate
	buf := make([]byte, chunkSize)
	for {
		n, err := src.Read(buf)
		if n > 0 {
			f, _ := l.proxy.fault(d)
			now := time.Now()
			due := now.Add(f.Delay)
			if f.Jitter > 0 {
				due = due.Add(rand.N(f.Jitter))
			}
			if f.Loss > 0 && rand.Float64() < f.Loss {
				due = due.Add(retransmission)
			}
			if f.Rate > 0 {
				if free.Before(now) {
					free = now
				}
				free = free.Add(time.Duration(n) * time.Second / time.Duration(f.Rate))
				due = due.Add(free.Sub(now))
			}
			select {
			case under <- chunk{bytes.Clone(buf[:n]), due}:
			case <-l.done:
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// wait waits until a chunk is due and its direction is not a black hole; it returns false if the link has
// ended.
func (l *link) wait(d direction, p chunk) bool {
	if rest := time.Until(p.due); rest > 0 {
		select {
		case <-time.After(rest):
		case <-l.done:
			return false
		}
	}
	for {
		f, changed := l.proxy.fault(d)
		if !f.Blackhole {
			return true
		}
		select {
		case <-changed:
		case <-l.done:
			return false
		}
	}
}
