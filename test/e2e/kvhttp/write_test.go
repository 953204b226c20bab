package kvhttp

import (
	"io"
	"net/http"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestValuesAreLimited(t *testing.T) {
	n := start(t, "--max-request-bytes=1000")
	fits, large, huge := strings.Repeat("x", 900), strings.Repeat("x", 1000), strings.Repeat("x", 1001)
	n.run(t, []step{
		{request: "PUT /kv/a", body: fits, status: 201, tag: `"2"`},
		{request: "PUT /kv/a", body: large, status: 413, want: "too large"}, // together with the key
		{request: "PUT /kv/a", body: huge, status: 413, want: "1000 bytes"},
		{request: "PUT /kv/a", body: "x", header: []string{"Content-Encoding", "gzip"}, status: 415, want: "Content-Encoding"},
		{request: "PUT /kv/a", body: "x", header: []string{"Content-Range", "bytes 0-0/1"}, status: 400, want: "part"},
	})
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, n.url+"/kv/a", io.MultiReader(strings.NewReader(huge))) // of unknown length
	if err != nil {
		t.Fatal(err)
	}
	out, err := n.http.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Body.Close()
	if out.StatusCode != 413 || n.value(t, "a") != fits {
		t.Errorf("a value of unknown length gets %s", out.Status)
	}
}

// TestTTL checks the lease of a key: each PUT replaces it, and a failed one leaves none behind.
func TestTTL(t *testing.T) {
	n := start(t, "--max-request-bytes=1000")
	leases := func() int {
		t.Helper()
		out, err := n.Client().Leases(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return len(out.Leases)
	}
	lease := func() clientv3.LeaseID {
		t.Helper()
		out, err := n.Client().Get(t.Context(), "a")
		if err != nil || len(out.Kvs) != 1 {
			t.Fatal(out, err)
		}
		return clientv3.LeaseID(out.Kvs[0].Lease)
	}
	n.run(t, []step{
		{request: "PUT /kv/a?ttl=1h0m0.5s", body: "1", status: 201, tag: `"2"`},
		{request: "PUT /kv/a?ttl=1h", body: "1", header: []string{"If-None-Match", "*"}, status: 412, want: "not in the state"},
		{request: "PUT /kv/a?ttl=1h", body: strings.Repeat("x", 1000), status: 413, want: "too large"},
	})
	first := lease()
	if out, err := n.Client().TimeToLive(t.Context(), first); err != nil || out.GrantedTTL != 3601 || leases() != 1 {
		t.Fatalf("the lease is %+v, %v, of %d", out, err, leases())
	}
	n.run(t, []step{{request: "PUT /kv/a?ttl=7200", body: "2", status: 204, tag: `"3"`}})
	second := lease()
	if second == first || second == 0 {
		t.Errorf("the second PUT has the lease %x, the first one %x", second, first)
	}
	n.run(t, []step{
		{request: "PUT /kv/a?ttl=keep", body: "3", status: 204, tag: `"4"`},
		{request: "PUT /kv/missing?ttl=keep", body: "3", status: 400, want: "not found"},
	})
	if kept := lease(); kept != second {
		t.Errorf("with ttl=keep the lease is %x, want %x", kept, second)
	}
	if _, err := n.Client().Revoke(t.Context(), first); err != nil || n.value(t, "a") != "3" {
		t.Errorf("the first lease still has the key, or has expired: %v", err)
	}
	n.run(t, []step{{request: "PUT /kv/a", body: "4", status: 204, tag: `"5"`}})
	if last := lease(); last != 0 {
		t.Errorf("without ttl the key has the lease %x", last)
	}
}

// TestOtherSitesMayNotWrite sends what browsers send for pages of this site, of other sites, and without a page.
func TestOtherSitesMayNotWrite(t *testing.T) {
	n := start(t, "--cors=http://friend.example")
	for _, c := range []struct {
		header []string
		status int
	}{
		{nil, 204},
		{[]string{"Sec-Fetch-Site", "same-origin", "Origin", n.url}, 204},
		{[]string{"Sec-Fetch-Site", "none"}, 204},
		{[]string{"Origin", n.url}, 204},
		{[]string{"Sec-Fetch-Site", "cross-site", "Origin", "http://evil.example"}, 403},
		{[]string{"Sec-Fetch-Site", "same-site", "Origin", "http://127.0.0.1:1"}, 403},
		{[]string{"Origin", "http://friend.example"}, 403},
		{[]string{"Origin", "null"}, 403},
	} {
		n.put(t, "a", "1")
		for _, request := range []string{"PUT /kv/a", "DELETE /kv/a"} {
			got := n.send(t, request, "2", c.header...)
			if got.StatusCode != c.status {
				t.Errorf("%s with %v: %s %s", request, c.header, got.Status, got.body)
			}
		}
		n.put(t, "a", "1")
		for _, request := range []string{"GET /kv/a", "OPTIONS /kv/a"} {
			for name := range n.send(t, request, "", c.header...).Header {
				if strings.HasPrefix(name, "Access-Control-") {
					t.Errorf("%s with %v: the response has %s, which lets other sites read it", request, c.header, name)
				}
			}
		}
	}
}

func TestHostWhitelistApplies(t *testing.T) {
	n := start(t, "--host-whitelist=keelson.example")
	if got := n.open(t, "GET /kv/a", ""); got.StatusCode != http.StatusMisdirectedRequest {
		t.Errorf("another host gets %s", got.Status)
	}
}

func TestDisabledWithTheGateway(t *testing.T) {
	n := start(t, "--enable-grpc-gateway=false")
	for _, path := range []string{"/kv/a", "/openapi.json"} {
		if got := n.open(t, "GET "+path, ""); got.StatusCode != 404 {
			t.Errorf("%s gets %s", path, got.Status)
		}
	}
}
