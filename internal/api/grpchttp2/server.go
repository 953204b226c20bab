package grpchttp2

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

const (
	// acceptBackoffMin and acceptBackoffMax bound the pause after a failed Accept. The pause doubles with each
	// failure.
	acceptBackoffMin = 5 * time.Millisecond
	acceptBackoffMax = time.Second
)

// Server serves gRPC on any number of listeners.
type Server struct {
	options Options
	methods methods
	workers workers
	resumed resumer
	buffers sync.Pool    // *[]byte of largeBuffer bytes, for busy connections
	unasked atomic.Int64 // bytes of the small requests in progress that did not ask Options.Admit

	mu         sync.Mutex
	listeners  map[net.Listener]struct{}
	conns      map[*conn]struct{}
	serving    bool // Serve has been called
	stopping   bool
	refusing   bool          // new connections are closed: Stop was called, or GracefulStop has finished
	connClosed sync.Cond     // signalled when a connection has ended
	stopped    chan struct{} // closed when Stop or GracefulStop has finished
	stopOnce   sync.Once     // closes stopped
}

// NewServer returns a server without services.
func NewServer(o Options) *Server {
	s := &Server{
		options: o.withDefaults(), methods: newMethods(),
		listeners: map[net.Listener]struct{}{}, conns: map[*conn]struct{}{},
		stopped: make(chan struct{}),
	}
	s.resumed.server = s
	s.buffers.New = func() any { b := make([]byte, 0, largeBuffer); return &b }
	s.connClosed.L = &s.mu
	return s
}

// RegisterService implements grpc.ServiceRegistrar. It must be called before Serve. It panics if the service
// is already registered or if impl does not implement it.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, impl any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.serving {
		panic("grpchttp2: RegisterService after Serve: " + desc.ServiceName)
	}
	s.methods.add(desc, impl)
}

// Serve accepts connections until the listener fails or the server stops. When the server is stopped, Serve
// returns nil once the stop has finished. On a server that was stopped before, it returns
// grpc.ErrServerStopped.
func (s *Server) Serve(l net.Listener) error {
	if !s.addListener(l) {
		l.Close()
		return grpc.ErrServerStopped
	}
	defer s.removeListener(l)
	for pause := acceptBackoffMin; ; {
		raw, err := l.Accept()
		if err == nil {
			pause = acceptBackoffMin
			s.startConn(raw)
			continue
		}
		if s.isStopping() {
			<-s.stopped
			return nil
		}
		if t, ok := err.(interface{ Temporary() bool }); !ok || !t.Temporary() {
			return err
		}
		select {
		case <-time.After(pause):
		case <-s.stopped:
		}
		pause = min(2*pause, acceptBackoffMax)
	}
}

func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.serving = true
	if !s.stopping {
		s.listeners[l] = struct{}{}
	}
	return !s.stopping
}

func (s *Server) removeListener(l net.Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.listeners[l]; ok {
		delete(s.listeners, l)
		l.Close()
	}
}

func (s *Server) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

// startConn serves one connection on a new goroutine.
func (s *Server) startConn(raw net.Conn) {
	c := newConn(s, raw)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusing {
		raw.Close()
		return
	}
	s.conns[c] = struct{}{}
	if s.stopping {
		c.drain() // it was accepted just before the listener was closed, and the client may have sent a call
	}
	go func() {
		c.serve()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, c)
		s.connClosed.Broadcast()
	}()
}

// Stop closes all listeners and connections and cancels the calls in flight. It does not wait for their
// handlers.
func (s *Server) Stop() {
	s.mu.Lock()
	s.refusing = true
	s.mu.Unlock()
	s.stop((*conn).close)
}

// GracefulStop closes all listeners, tells clients to open no more streams, and returns when the last call
// has ended and all connections are closed. A concurrent Stop ends it early.
func (s *Server) GracefulStop() {
	s.stop((*conn).drain)
	s.workers.wait()
}

func (s *Server) stop(end func(*conn)) {
	defer s.stopOnce.Do(func() { close(s.stopped) })
	s.mu.Lock()
	s.stopping = true
	for l := range s.listeners {
		delete(s.listeners, l)
		l.Close()
	}
	for c := range s.conns {
		end(c)
	}
	for len(s.conns) > 0 {
		s.connClosed.Wait()
	}
	s.refusing = true
	s.mu.Unlock()
	s.workers.stop()
}
