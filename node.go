package keelson

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/server"
)

// ErrClosed is returned by [Node.Ready] if the node was closed before it was ready.
var ErrClosed = errors.New("the node is closed")

// Node is a running node. Its methods may be called from any goroutine.
type Node struct {
	addrs  Addrs
	client *clientv3.Client
	stop   context.CancelFunc
	ready  chan struct{} // closed once the node serves
	done   chan struct{} // closed when everything has ended
	err    error         // why it ended; set before done is closed
}

// Addrs holds the URLs that a node listens on. They contain the actual ports.
type Addrs struct {
	// Client are the endpoints for etcd's clients.
	Client []string
	// Peer are the addresses for other members, and for [Config.Join].
	Peer []string
}

// Start opens the data, binds the sockets and runs the node in the background until [Node.Close]. It does not wait for
// a leader; [Node.Ready] does. A node that joins a cluster fetches the data before Start returns. ctx applies only to
// Start and does not stop the node later.
func Start(ctx context.Context, c Config) (*Node, error) {
	m, err := prepare(ctx, c)
	if err != nil {
		return nil, err
	}
	return m.start(ctx)
}

// StartCluster starts all members of a new cluster in this process, for example to test how an application behaves when
// a member fails. The members need different names. StartCluster sets InitialCluster, so the URLs can have port 0.
//
// A member that is started again with port 0 has a new peer URL, which it reports to the running members. To restart
// several members at once, set their ListenPeerURLs to what [Node.Addrs] returned before.
func StartCluster(ctx context.Context, members ...Config) ([]*Node, error) {
	prepared, err := prepareCluster(ctx, members)
	if err != nil {
		return nil, err
	}
	var nodes []*Node
	for i, m := range prepared {
		n, err := m.start(ctx)
		if err == nil {
			nodes = append(nodes, n)
			continue
		}
		err = fmt.Errorf("start member %s: %w", m.config.Name, err)
		for _, rest := range prepared[i+1:] {
			rest.listeners.close()
		}
		for _, n := range nodes {
			err = errors.Join(err, n.Close())
		}
		return nil, err
	}
	return nodes, nil
}

// prepareCluster binds the ports of all members and gives each member the list of all.
func prepareCluster(ctx context.Context, members []Config) (prepared []*preparedNode, err error) {
	defer func() {
		if err != nil {
			for _, m := range prepared {
				m.listeners.close()
			}
		}
	}()
	all := map[string][]string{}
	for _, c := range members {
		m, err := prepare(ctx, c)
		if err != nil {
			return prepared, err
		}
		prepared = append(prepared, m)
		if all[m.config.Name] != nil {
			return prepared, fmt.Errorf("two members are called %q: give each a Name of its own", m.config.Name)
		}
		all[m.config.Name] = config.URLStrings(m.config.InitialAdvertisePeerURLs)
	}
	for _, m := range prepared {
		m.config.InitialCluster = all
	}
	return prepared, nil
}

// preparedNode is a node whose configuration is checked and whose free ports are bound.
type preparedNode struct {
	config    *config.Config
	env       server.Env
	listeners *listeners
	addrs     Addrs
}

func prepare(ctx context.Context, c Config) (*preparedNode, error) {
	parsed, err := c.parse()
	if err != nil {
		return nil, err
	}
	l, err := newListeners(ctx, parsed)
	if err != nil {
		return nil, err
	}
	if _, ok := parsed.InitialCluster[parsed.Name]; ok && len(parsed.InitialCluster) == 1 {
		parsed.InitialCluster[parsed.Name] = config.URLStrings(parsed.InitialAdvertisePeerURLs)
	}
	m := &preparedNode{config: parsed, listeners: l, env: server.Env{
		FS: c.memory, Listen: l.listen, Seed: rand.Uint64(), Log: c.Logger, Metrics: c.Metrics,
	}}
	if m.env.LogSegmentBytes = memorySegmentBytes; m.env.FS == nil {
		m.env.FS, m.env.LogSegmentBytes = vfs.Default, 0
	}
	if m.env.Log == nil {
		m.env.Log = slog.New(slog.DiscardHandler)
	}
	clients := parsed.ListenClientURLs
	m.addrs = Addrs{Client: config.URLStrings(clients[:len(clients)-1]), Peer: config.URLStrings(parsed.ListenPeerURLs)}
	return m, nil
}

// start opens the server and runs it in the background.
func (p *preparedNode) start(ctx context.Context) (*Node, error) {
	defer p.listeners.close()
	n := &Node{addrs: p.addrs, ready: make(chan struct{}), done: make(chan struct{})}
	p.env.NotifyReady = sync.OnceFunc(func() { close(n.ready) })
	var err error
	n.client, err = clientv3.New(clientv3.Config{
		Endpoints: []string{"http://in-process"}, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(p.listeners.dial)},
	})
	if err != nil {
		return nil, fmt.Errorf("build the node's own client: %w", err)
	}
	s, err := server.Open(ctx, p.config, p.env)
	if err != nil {
		return nil, errors.Join(err, closeClient(n.client))
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	n.stop = stop
	go func() {
		defer close(n.done)
		if err := server.Supervise(running, s); running.Err() == nil || !errors.Is(err, context.Canceled) {
			n.err = err
		}
	}()
	return n, nil
}

// Ready waits until the node serves clients. Without a quorum that takes some seconds longer, and requests that need
// the quorum fail. Ready returns an error if the node or ctx ends first.
func (n *Node) Ready(ctx context.Context) error {
	select {
	case <-n.ready:
		return nil
	case <-n.done:
		if n.err != nil {
			return n.err
		}
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Addrs returns the URLs that the node listens on.
func (n *Node) Addrs() Addrs { return n.addrs }

// Client returns a client that is connected to this node in memory, without a socket. Close closes it. The client has
// no user name: if authentication is enabled, create a client with a user name for the URLs in [Addrs].
func (n *Node) Client() *clientv3.Client { return n.client }

// Done returns a channel that is closed when the node has ended, whether by Close or by a failure.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns the failure that ended the node. It returns nil while the node runs and after an orderly Close.
func (n *Node) Err() error {
	select {
	case <-n.done:
		return n.err
	default:
		return nil
	}
}

// Close stops the node and waits until all of its goroutines have ended. The data can then be opened again. Requests in
// progress have one second to finish. Close can be called several times.
func (n *Node) Close() error {
	err := closeClient(n.client) // first: its watches would keep the server waiting
	n.stop()
	<-n.done
	return errors.Join(n.err, err)
}

// closeClient closes a client. The client reports its own closing as a canceled context, which is no error here.
func closeClient(c *clientv3.Client) error {
	if err := c.Close(); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}
