package server

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/caller"
	"github.com/keelson-db/keelson/internal/pb/lockpb"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// TestAuthorIsTheClient writes in each way that clients can write. The server calls itself for all but the first, and the
// author is the client nevertheless, whatever the client claims.
func TestAuthorIsTheClient(t *testing.T) {
	t.Parallel()
	s := startServer(t, vfs.NewMem())
	url := "http://" + s.conn.Target()
	send := func(method, path, body string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		claim := base64.StdEncoding.EncodeToString([]byte("10.6.6.6\x00root"))
		r.Header.Set("X-Forwarded-For", "10.6.6.6")
		r.Header.Set("Grpc-Metadata-"+caller.Header, claim)
		r.Header.Set(caller.Header, claim)
		out, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if _ = out.Body.Close(); out.StatusCode >= 300 {
			t.Fatal(path, out.Status)
		}
	}
	if _, err := pb.NewKVClient(s.conn).Put(t.Context(), &pb.PutRequest{Key: []byte("grpc")}); err != nil {
		t.Fatal(err)
	}
	send("PUT", "/kv/http", "value")
	send("POST", "/v3/kv/put", `{"key":"anNvbg=="}`)
	if _, err := lockpb.NewLockClient(s.conn).Lock(t.Context(), &lockpb.LockRequest{Name: []byte("lock")}); err != nil {
		t.Fatal(err)
	}
	send("POST", "/v3/lock/lock", `{"name":"anNvbi1sb2Nr"}`)

	view := s.data.machine.KV().View()
	defer view.Close()
	keys := 0
	view.Items([]byte{0}, []byte{0}, func(it *mvcc.Item) bool {
		keys++
		row, ok, err := s.data.machine.KV().Row(it.Pos())
		if author := s.data.machine.Authors().Get(row.Author); !ok || err != nil || author != (state.Author{Address: "127.0.0.1"}) || row.Time == 0 {
			t.Errorf("%s was written by %q at %d, %v", it.Key(), author, row.Time, err)
		}
		return true
	})
	if keys != 5 {
		t.Errorf("%d keys", keys)
	}
	if err := s.shutDown(t); err != nil {
		t.Error(err)
	}
}
