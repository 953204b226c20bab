package blobtest

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/grpc/test/bufconn"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// BucketName is the bucket in the URLs of a Proxy. A real server must have it.
const BucketName = "backups"

// pipeBytes is the buffer of a connection in memory.
const pipeBytes = 32 << 10

func bucketURL(endpoint string) string {
	return "s3://" + BucketName + "?region=" + Region + "&endpoint=" + endpoint
}

// Listen serves on a loopback port until the test ends, and returns the URL of the bucket for --backup. Clients need AccessKey and SecretKey.
func (p *Proxy) Listen(t *testing.T) string {
	t.Helper()
	server := httptest.NewUnstartedServer(p)
	server.Config.BaseContext = func(net.Listener) context.Context { return t.Context() } // ends the stalls
	server.Start()
	t.Cleanup(server.Close)
	return bucketURL(server.URL)
}

// Store returns a new client of the bucket that reaches the proxy through pipes, so that it also works in a synctest bubble. It uses no
// network and no keys from the environment.
func (p *Proxy) Store(t *testing.T) blob.Store {
	t.Helper()
	pipes := bufconn.Listen(pipeBytes)
	server := &httptest.Server{Listener: pipes, Config: &http.Server{ //nolint:gosec // only the test connects
		Handler: p, BaseContext: func(net.Listener) context.Context { return t.Context() },
	}}
	server.Start()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return pipes.DialContext(ctx) }
	transport := &http.Transport{DialContext: dial, DisableCompression: true}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		server.CloseClientConnections()
		server.Close()
	})
	s, err := blob.Options{Transport: transport, AccessKey: AccessKey, SecretKey: SecretKey}.Parse(bucketURL("http://127.0.0.1"), nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
