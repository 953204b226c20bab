// Package nodetest starts a real server inside a test, for packages that may not import the root package.
//
// The server's goroutines end with the test.
package nodetest

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson"
)

// Start starts a server with its data in memory, and returns its address and a client.
func Start(t *testing.T, flags ...string) (string, *clientv3.Client) {
	t.Helper()
	c := keelson.Memory()
	c.Flags = flags
	node, err := keelson.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := node.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return node.Addrs().Client[0], node.Client()
}

// Commit executes operations in one transaction and returns its revision.
func Commit(t *testing.T, client *clientv3.Client, ops ...clientv3.Op) int64 {
	t.Helper()
	r, err := client.Txn(t.Context()).Then(ops...).Commit()
	if err != nil {
		t.Fatal(err)
	}
	return r.Header.Revision
}

// Compact compacts all revisions but the current one.
func Compact(t *testing.T, client *clientv3.Client) {
	t.Helper()
	if _, err := client.Compact(t.Context(), Commit(t, client), clientv3.WithCompactPhysical()); err != nil {
		t.Fatal(err)
	}
}
