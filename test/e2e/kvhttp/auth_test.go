package kvhttp

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The users of the tests, as in those of the gRPC services. The first two are not logged in.
const (
	nobody  = "nobody"
	unknown = "unknown" // sends an invalid token
	plain   = "plain"   // a user without a role
	reader  = "reader"  // may read the key k
	writer  = "writer"  // may write the key k
	ranger  = "ranger"  // may read and write from k up to l, all keys that begin with k
	root    = "root"
)

// enableUsers creates the users with their names as passwords and enables authentication. Further users may do what
// reader may.
func (n *node) enableUsers(t *testing.T, names ...string) {
	t.Helper()
	c := n.Client()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, p := range map[string]struct {
		kind clientv3.PermissionType
		end  string
	}{reader: {clientv3.PermissionType(clientv3.PermRead), ""}, writer: {clientv3.PermissionType(clientv3.PermWrite), ""},
		ranger: {clientv3.PermissionType(clientv3.PermReadWrite), "l"}} {
		must(c.RoleAdd(t.Context(), name))
		must(c.RoleGrantPermission(t.Context(), name, "k", p.end, p.kind))
	}
	for _, name := range append([]string{plain, reader, writer, ranger, root}, names...) {
		must(c.UserAdd(t.Context(), name, name))
		role := name
		if slices.Contains(names, name) {
			role = reader
		}
		if name != plain {
			must(c.UserGrantRole(t.Context(), name, role))
		}
	}
	must(c.AuthEnable(t.Context()))
}

// login returns the header fields of a user.
func (n *node) login(t *testing.T, name string) []string {
	t.Helper()
	switch name {
	case nobody:
		return nil
	case unknown:
		return []string{"Authorization", "Bearer none"}
	}
	got := n.send(t, "POST /v3/auth/authenticate", fmt.Sprintf(`{"name":%q,"password":%q}`, name, name))
	var out struct{ Token string }
	if err := json.Unmarshal([]byte(got.body), &out); err != nil || out.Token == "" {
		t.Fatalf("log in as %s: %s", name, got.body)
	}
	return []string{"Authorization", "Bearer " + out.Token}
}

// permissionCase is a request and the users with permission for it.
type permissionCase struct {
	request string
	header  []string
	allowed []string
}

func permissionCases() []permissionCase {
	readers, writers, both, all := []string{reader, ranger, root}, []string{writer, ranger, root}, []string{ranger, root}, []string{root}
	cases := []permissionCase{
		{"PUT /kv/k", nil, writers}, {"PUT /kv/k?ttl=1h", nil, writers}, {"PUT /kv/k2", nil, both}, {"PUT /kv/secret", nil, all}, {"PUT /kv/secret?ttl=1d", nil, all},
		{"PUT /kv/k", []string{"If-Match", "*"}, both}, {"PUT /kv/k", []string{"If-None-Match", "*"}, both},
		{"PUT /kv/k", []string{"If-Match", `"1", "2"`}, both}, {"PUT /kv/k", []string{"If-Match", `"x"`}, both},
		{"DELETE /kv/k", nil, writers}, {"DELETE /kv/k2", nil, both}, {"DELETE /kv/secret", nil, all}, {"DELETE /kv/k?prefix", nil, both}, {"DELETE /kv/?prefix", nil, all},
		{"DELETE /kv/k", []string{"If-Match", "*"}, both},
	}
	for _, method := range []string{"GET", "HEAD"} {
		for _, query := range []string{"", "revision=2", "watch", "watch&keys", "watch&revision=2"} {
			cases = append(cases, permissionCase{method + " /kv/k?" + query, nil, readers},
				permissionCase{method + " /kv/k2?" + query, nil, both}, permissionCase{method + " /kv/secret?" + query, nil, all})
		}
		for _, query := range []string{"", "&keys", "&limit=1", "&revision=2", "&after=k", "&watch"} {
			cases = append(cases, permissionCase{method + " /kv/k?prefix" + query, nil, both})
			if query != "&after=k" {
				cases = append(cases, permissionCase{method + " /kv/?prefix" + query, nil, all})
			}
		}
		cases = append(cases, permissionCase{method + " /kv/k", []string{"Accept", "application/json"}, readers},
			permissionCase{method + " /kv/k?watch", []string{"Last-Event-ID", "2"}, readers})
	}
	return cases
}

// TestEveryRouteIsAuthorized sends every kind of request as every user.
func TestEveryRouteIsAuthorized(t *testing.T) {
	n := start(t, "--bcrypt-cost=4")
	n.enableUsers(t)
	client, err := clientv3.New(clientv3.Config{Endpoints: n.Addrs().Client, Username: root, Password: root})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	restore := true // the last request may have changed the keys
	for _, who := range []string{nobody, unknown, plain, reader, writer, ranger, root} {
		login := n.login(t, who)
		for _, c := range permissionCases() {
			for _, key := range []string{"k", "k2", "secret"} {
				if !restore {
					break
				}
				if _, err := client.Put(t.Context(), key, "v"); err != nil {
					t.Fatal(err)
				}
			}
			want := 403
			switch {
			case slices.Contains(c.allowed, who):
				want = 0
			case who == nobody || who == unknown:
				want = 401
			}
			got := n.open(t, c.request, "", append(slices.Clip(login), c.header...)...)
			got.Body.Close()
			restore = got.Request.Method != http.MethodGet && got.Request.Method != http.MethodHead
			if refused := got.StatusCode == 401 || got.StatusCode == 403; refused != (want != 0) || refused && got.StatusCode != want || got.StatusCode >= 500 {
				t.Errorf("%s %v as %s: %s, want %d", c.request, c.header, who, got.Status, want)
			}
		}
	}
}

func TestLogin(t *testing.T) {
	n := start(t, "--bcrypt-cost=4")
	basic := func(name, password string) []string {
		return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))}
	}
	n.run(t, []step{{request: "PUT /kv/k", header: basic("a", "b"), status: 201, tag: `"2"`}}) // without users, no password is checked
	n.enableUsers(t)
	n.run(t, []step{
		{request: "GET /kv/k", header: basic(reader, reader), status: 200, tag: `"2"`},
		{request: "GET /kv/k", header: basic(reader, writer), status: 401, want: "wrong"},
		{request: "GET /kv/k", header: basic("x", "x"), status: 401, want: "wrong"},
		{request: "GET /kv/k", header: []string{"Authorization", "Digest x"}, status: 401, want: "neither"},
		{request: "GET /kv/k", status: 401, want: "curl -u"},
		{request: "PUT /kv/k", header: basic(writer, writer), status: 204, tag: `"3"`}, // whether it exists or not
		{request: "PUT /kv/k", header: append([]string{"If-None-Match", "*"}, basic(writer, writer)...), status: 403, want: "may not"},
	})
	for _, header := range [][]string{nil, basic(reader, reader)} { // a browser adds a password that it remembers
		got := n.send(t, "GET /kv/k", "", append(header, "Keelson-Client", "console")...)
		if challenge := strings.Join(got.Header.Values("WWW-Authenticate"), "|"); got.StatusCode != 401 || challenge != `Bearer realm="keelson"` {
			t.Errorf("the console with %v gets %s and the challenge %s", header, got.Status, challenge)
		}
	}
	for scheme, want := range map[string]string{
		"": `Basic realm="keelson", charset="UTF-8"|Bearer realm="keelson"`, "bearer x": `Bearer realm="keelson", error="invalid_token"`,
	} {
		got := n.send(t, "GET /kv/k", "", "Authorization", scheme)
		if challenge := strings.Join(got.Header.Values("WWW-Authenticate"), "|"); challenge != want {
			t.Errorf("the challenge for %q is %s", scheme, challenge)
		}
	}
}

// TestCertificateNamesUser uses the common name of a client certificate, as gRPC does. A header cannot forge it.
func TestCertificateNamesUser(t *testing.T) {
	n := startTLS(t, overHTTP2)
	n.put(t, "k", "v")
	n.put(t, "secret", "v")
	n.enableUsers(t, "member")
	forgedName := base64.StdEncoding.EncodeToString([]byte(root))
	forged := []string{"Keelson-Certificate-Bin", forgedName, "Grpc-Metadata-Keelson-Certificate-Bin", forgedName}
	n.run(t, []step{
		{request: "GET /kv/k", status: 200, tag: `"2"`, want: "v"},
		{request: "GET /kv/secret", status: 403, want: "may not"},
		{request: "GET /kv/secret", header: forged, status: 403, want: "may not"},
		{request: "PUT /kv/k", status: 403, want: "may not"},
		{request: "GET /kv/secret", header: n.login(t, root), status: 200, tag: `"3"`, want: "v"},
	})
	n.watch(t, "/kv/k?watch").expect("id: 3")
}
