package kvhttp

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// TestValuesNeverRunInABrowser checks the type of each value and the headers that keep a browser from running it.
func TestValuesNeverRunInABrowser(t *testing.T) {
	n := start(t)
	for value, kind := range map[string]string{
		"<script>alert(1)</script>": "text/plain; charset=utf-8", "": "text/plain; charset=utf-8", "Grüße\n": "text/plain; charset=utf-8",
		`{"a":[1]}`: "text/plain; charset=utf-8",
		"\xff":      "application/octet-stream", "GIF89a\x00": "application/octet-stream",
	} {
		n.send(t, "PUT /kv/a", value, "Content-Type", "text/html")
		got := n.send(t, "GET /kv/a", "", "Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
		if got.body != value || got.Header.Get("Content-Type") != kind {
			t.Errorf("%q is sent as %s %q, want %s", value, got.Header.Get("Content-Type"), got.body, kind)
		}
	}
	for _, request := range []string{"GET /kv/a", "GET /kv/none", "GET /kv/?prefix", "PUT /kv/a", "HEAD /kv/a"} {
		got := n.send(t, request, "")
		for name, want := range map[string]string{
			"X-Content-Type-Options": "nosniff", "Content-Security-Policy": "sandbox", "Cross-Origin-Resource-Policy": "same-origin",
			"Vary": "Accept", "Cache-Control": "private, no-cache, no-transform",
		} {
			if value := got.Header.Get(name); !strings.HasSuffix(value, want) {
				t.Errorf("%s: %s is %q", request, name, value)
			}
		}
	}
}

func TestMetadataInJSON(t *testing.T) {
	n := start(t)
	n.put(t, "a", "<1>")
	lease, err := n.Client().Grant(t.Context(), 60)
	if err != nil {
		t.Fatal(err)
	}
	n.put(t, "\xff", "\xfe", clientv3.WithLease(lease.ID))
	asJSON := []string{"Accept", "application/json"}
	n.run(t, []step{
		{request: "GET /kv/a", header: asJSON, status: 200, tag: `"2-json"`, want: `{"key":"a","value":"<1>","create_revision":2,"mod_revision":2,"version":1}` + "\n"},
		{request: "GET /kv/%ff", header: asJSON, status: 200, tag: `"3-json"`, want: fmt.Sprintf(
			`{"key_base64":"/w==","value_base64":"/g==","create_revision":3,"mod_revision":3,"version":1,"lease":"%016x"}`+"\n", lease.ID)},
		{request: "GET /kv/a", header: []string{"Accept", "application/json;q=0.9, */*;q=0.1"}, status: 200, tag: `"2-json"`,
			want: `{"key":"a","value":"<1>","create_revision":2,"mod_revision":2,"version":1}` + "\n"},
		{request: "GET /kv/a", header: []string{"Accept", "application/json, text/plain, */*"}, status: 200, tag: `"2"`, want: "<1>"},
		{request: "GET /kv/a", header: []string{"Accept", "image/png"}, status: 200, tag: `"2"`, want: "<1>"},
	})
}

// page is a page of a list.
type page struct {
	Revision int64
	KVs      []struct {
		Key         string
		Value       *string
		ValueBase64 []byte `json:"value_base64"`
	}
	Next string
}

func (n *node) page(t *testing.T, path string) page {
	t.Helper()
	got := n.send(t, "GET "+path, "")
	var p page
	if err := json.Unmarshal([]byte(got.body), &p); err != nil || got.StatusCode != 200 {
		t.Fatalf("%s: %s, %v: %s", path, got.Status, err, got.body)
	}
	link := ""
	if p.Next != "" {
		link = "<" + p.Next + `>; rel="next"`
	}
	if got.Header.Get("Link") != link || got.Header.Get("ETag") != fmt.Sprintf(`"%d"`, p.Revision) {
		t.Errorf("%s: Link %s, ETag %s, body %s", path, got.Header.Get("Link"), got.Header.Get("ETag"), got.body)
	}
	return p
}

// TestPagesShowOneRevision follows the links of a list while its keys change.
func TestPagesShowOneRevision(t *testing.T) {
	n := start(t)
	for _, key := range []string{"a", "b/1", "b/2&", "b//..", "b/\xff", "c"} {
		n.put(t, key, "old "+key)
	}
	n.run(t, []step{
		{request: "GET /kv/c?prefix", status: 200, tag: `"7"`, want: `{"revision":7,"kvs":[` + "\n" + `{"key":"c","value":"old c","create_revision":7,"mod_revision":7,"version":1}]}` + "\n"},
		{request: "GET /kv/c?prefix&keys", status: 200, tag: `"7"`, want: `{"revision":7,"kvs":[` + "\n" + `{"key":"c","create_revision":7,"mod_revision":7,"version":1}]}` + "\n"},
		{request: "GET /kv/x?prefix=true", status: 200, tag: `"7"`, want: `{"revision":7,"kvs":[]}` + "\n"},
		{request: "GET /kv/x?prefix", header: []string{"If-None-Match", `"7"`}, status: 304, tag: `"7"`},
	})
	var keys []string
	next := "?prefix&limit=2"
	for next != "" {
		p := n.page(t, "/kv/b/"+next)
		for _, kv := range p.KVs {
			if kv.Value == nil && len(kv.ValueBase64) == 0 || kv.Value != nil && !strings.HasPrefix(*kv.Value, "old") {
				t.Errorf("%q has the value %v", kv.Key, kv.Value)
			}
			keys = append(keys, kv.Key)
		}
		n.send(t, "PUT /kv/b/1", "new")
		n.send(t, "PUT /kv/b/3", "new")
		next = p.Next
	}
	if got := strings.Join(keys, " "); got != "b//.. b/1 b/2& " {
		t.Errorf("the pages have the keys %q", got)
	}
	if p := n.page(t, "/kv/b/?prefix&limit=5"); len(p.KVs) != 5 || p.Next != "" {
		t.Errorf("a page that has all keys is %+v", p)
	}
	n.run(t, []step{{request: "DELETE /kv/b/?prefix", status: 200, want: `{"deleted":5}` + "\n"}})
	if p := n.page(t, "/kv/?prefix"); len(p.KVs) != 2 {
		t.Errorf("after the deletion the list is %+v", p)
	}
}

func TestParametersAreChecked(t *testing.T) {
	n := start(t)
	n.put(t, "a", "1")
	for request, want := range map[string]string{
		"GET /kv/a?perfix": "no parameter", "DELETE /kv/a?keys": "no parameter", "PUT /kv/a?prefix": "no parameter", "GET /kv/a?ttl=1s": "no parameter",
		"GET /kv/?prefix=a": "neither true nor false", "GET /kv/a?limit=2": "add prefix", "GET /kv/a?keys": "add prefix", "GET /kv/a?after=a": "add prefix",
		"GET /kv/a?prefix&limit=0": "positive", "GET /kv/a?revision=-1": "positive", "GET /kv/a?prefix&after=b": "begin with the prefix",
		"GET /kv/a?prefix&prefix": "more than once", "PUT /kv/a?ttl=3h0": "30s", "PUT /kv/a?ttl=-1s": "30s", "GET /kv/a?%zz": "not valid",
		"GET /kv/a?prefix;keys": "not valid", "GET /kv/a?watch&limit=1": "add prefix", "GET /kv/a?prefix&watch&limit=1": "no pages",
	} {
		n.run(t, []step{{request: request, status: 400, want: want}})
	}
	n.run(t, []step{{request: "GET /kv/a?prefix=false", status: 200, tag: `"2"`, want: "1"}})
}
