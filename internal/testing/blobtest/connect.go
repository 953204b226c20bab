package blobtest

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// BucketName is the bucket in the URLs of a Proxy. A real server must have it.
const BucketName = "backups"

func bucketURL(endpoint string) string {
	return "s3://" + BucketName + "?region=" + Region + "&endpoint=" + endpoint
}

// Listen serves on a loopback port until the test ends, and returns the URL of the bucket for --backup. Clients need
// AccessKey and SecretKey.
func (p *Proxy) Listen(t *testing.T) string {
	t.Helper()
	server := httptest.NewUnstartedServer(p)
	server.Config.BaseContext = func(net.Listener) context.Context { return t.Context() } // ends the stalls
	server.Start()
	t.Cleanup(server.Close)
	return bucketURL(server.URL)
}

// Store returns a new client of the bucket that reaches the proxy through pipes, so that it also works in a synctest
// bubble. It uses no network and no keys from the environment.
func (p *Proxy) Store(t *testing.T) blob.Store {
	t.Helper()
	pipes := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	server := &httptest.Server{Listener: pipes, Config: &http.Server{ //nolint:gosec // only the test connects
		Handler: p, BaseContext: func(net.Listener) context.Context { return t.Context() },
	}}
	server.Start()
	transport := &http.Transport{DialContext: pipes.dial, DisableCompression: true}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		server.CloseClientConnections()
		server.Close()
	})
	options := blob.Options{Transport: transport, AccessKey: AccessKey, SecretKey: SecretKey}
	s, err := options.Parse(bucketURL("http://127.0.0.1"), nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// pipeListener is a net.Listener whose connections are in memory.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Accept implements net.Listener.
func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
