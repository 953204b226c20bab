package tcpproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// dialTimeout is how long a member may take to accept a connection.
	dialTimeout = 5 * time.Second
	// acceptPause is the pause after a failed Accept, usually for lack of file descriptors.
	acceptPause = 100 * time.Millisecond
)

// Gateway forwards connections to members. Use New to create one.
type Gateway struct {
	log        *slog.Logger
	retryDelay time.Duration
	running    sync.WaitGroup

	mu      sync.Mutex
	members []*member // mu also guards the members' fields
}

// member is a member of the cluster and its state in the gateway.
type member struct {
	address       string
	priority      uint16 // lower values are preferred
	weight        int
	currentWeight int  // for weighted round-robin: grows by weight, falls by the total weight when chosen
	failed        bool // the last connection attempt failed
	retrying      bool // a retry goroutine is running
}

// New returns a gateway to the given members. It retries failed ones every retryDelay.
func New(members []*net.SRV, retryDelay time.Duration, log *slog.Logger) *Gateway {
	g := &Gateway{log: log, retryDelay: retryDelay}
	for _, r := range members {
		g.members = append(g.members, &member{address: address(r), priority: r.Priority, weight: max(1, int(r.Weight))})
	}
	return g
}

func address(r *net.SRV) string { return net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))) }

// Run forwards the connections that l accepts. When ctx is done, it closes l and all connections and returns
// nil. It must be called only once.
func (g *Gateway) Run(ctx context.Context, l *net.TCPListener) error {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	defer g.running.Wait()
	var addresses []string
	for _, m := range g.members {
		addresses = append(addresses, m.address)
	}
	g.log.Info("ready to proxy client requests", "listen", l.Addr().String(), "endpoints", addresses)
	for {
		client, err := l.AcceptTCP()
		switch {
		case err == nil:
			g.running.Go(func() { g.serve(ctx, client) })
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept connections: %w", err)
		default:
			g.log.Warn("cannot accept a connection", "error", err.Error())
			ctxtime.Sleep(ctx, acceptPause)
		}
	}
}

// serve forwards one connection and closes it.
func (g *Gateway) serve(ctx context.Context, client *net.TCPConn) {
	defer client.Close()
	server := g.connect(ctx)
	if server == nil {
		return
	}
	defer server.Close()
	defer context.AfterFunc(ctx, func() { abort(client, server) })()
	var responses sync.WaitGroup
	responses.Go(func() { forward(client, server) })
	forward(server, client)
	responses.Wait()
}

// forward copies data from one connection to the other until the end, and then closes the write side. An
// error closes both connections.
func forward(to, from *net.TCPConn) {
	_, err := io.Copy(to, from)
	if err != nil || to.CloseWrite() != nil {
		abort(to, from)
	}
}

func abort(connections ...*net.TCPConn) {
	for _, c := range connections {
		_ = c.Close() // pending reads and writes return an error
	}
}

// connect returns a connection to a member, or nil if no member accepts one.
func (g *Gateway) connect(ctx context.Context) *net.TCPConn {
	var tried []*member
	for m := g.next(tried); m != nil; m = g.next(tried) {
		if conn := g.dial(ctx, m); conn != nil {
			return conn
		}
		tried = append(tried, m)
	}
	return nil
}

// next chooses a member that is not in tried, or returns nil if there is none. It prefers working members,
// then those with the lowest priority value, and distributes by weight among these.
func (g *Gateway) next(tried []*member) *member {
	g.mu.Lock()
	defer g.mu.Unlock()
	rest := slices.DeleteFunc(slices.Clone(g.members), func(m *member) bool { return slices.Contains(tried, m) })
	if len(rest) == 0 {
		return nil
	}
	rank := func(a, b *member) int {
		if a.failed != b.failed {
			if a.failed {
				return 1
			}
			return -1
		}
		return cmp.Compare(a.priority, b.priority)
	}
	first, total := slices.MinFunc(rest, rank), 0
	rest = slices.DeleteFunc(rest, func(m *member) bool { return rank(m, first) != 0 })
	for _, m := range rest {
		m.currentWeight += m.weight
		total += m.weight
	}
	chosen := slices.MaxFunc(rest, func(a, b *member) int { return cmp.Compare(a.currentWeight, b.currentWeight) })
	chosen.currentWeight -= total
	return chosen
}

// dial connects to a member and records whether that succeeded. It returns nil after a failure.
func (g *Gateway) dial(ctx context.Context, m *member) *net.TCPConn {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", m.address)
	if ctx.Err() != nil {
		if err == nil {
			_ = conn.Close()
		}
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	wasFailed := m.failed
	m.failed = err != nil
	if err == nil {
		if wasFailed {
			g.log.Info("activated", "address", m.address)
		}
		return conn.(*net.TCPConn)
	}
	if !wasFailed {
		g.log.Warn("deactivated endpoint", "address", m.address, "interval", g.retryDelay.String(), "error", err.Error())
	}
	if !m.retrying {
		m.retrying = true
		g.running.Go(func() { g.retry(ctx, m) })
	}
	return nil
}

// retry dials a failed member every retryDelay until it accepts a connection.
func (g *Gateway) retry(ctx context.Context, m *member) {
	for {
		if !ctxtime.Sleep(ctx, g.retryDelay) {
			return
		}
		g.mu.Lock()
		m.retrying = m.failed
		stop := !m.retrying
		g.mu.Unlock()
		if stop {
			return
		}
		if conn := g.dial(ctx, m); conn != nil {
			_ = conn.Close()
		}
	}
}
