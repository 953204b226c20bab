package console

import (
	"crypto/tls"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// maxAppBytes is the limit for all files of the console together (bytes).
const maxAppBytes = 300_000

func newHandler(t *testing.T, users bool) http.Handler {
	t.Helper()
	h, err := New(Options{Member: member{users}, Metrics: prometheus.NewRegistry()})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// get requests a path of the console as a client on this machine.
func get(h http.Handler, path string, change func(*http.Request)) *httptest.ResponseRecorder {
	r := httptest.NewRequest("GET", "http://localhost:2379"+path, nil)
	r.RemoteAddr = "127.0.0.1:5000"
	if change != nil {
		change(r)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// TestOnlyLoopbackWithoutTLSAndUsers opens the console from other machines, under other names and through a proxy.
func TestOnlyLoopbackWithoutTLSAndUsers(t *testing.T) {
	for _, c := range []struct {
		client, host string
		secure       bool
		users        bool
		status       int
	}{
		{"127.0.0.1:5000", "localhost:2379", false, false, 200},
		{"127.8.0.1:5000", "127.0.0.1", false, false, 200},
		{"[::1]:5000", "[::1]:2379", false, false, 200},
		{"[::1]:5000", "[::1]", false, false, 200},
		{"[::ffff:127.0.0.1]:5000", "N1.Localhost:2379", false, false, 200},
		{"10.0.0.7:5000", "localhost:2379", false, false, 403},
		{"10.0.0.7:5000", "10.0.0.1:2379", false, false, 403},
		{"127.0.0.1:5000", "rebinding.example:2379", false, false, 403},
		{"127.0.0.1:5000", "localhost.example", false, false, 403},
		{"127.0.0.1:5000", "", false, false, 403},
		{"@", "localhost", false, false, 403},
		{"10.0.0.7:5000", "keelson.example", true, false, 200},
		{"10.0.0.7:5000", "keelson.example", false, true, 200},
	} {
		got := get(newHandler(t, c.users), Path, func(r *http.Request) {
			r.RemoteAddr, r.Host = c.client, c.host
			if c.secure {
				r.TLS = new(tls.ConnectionState)
			}
		})
		if got.Code != c.status || got.Code == 403 && !strings.Contains(got.Body.String(), "What to do") {
			t.Errorf("%+v: %d %.80s", c, got.Code, got.Body)
		}
	}
}

func TestFilesAreServed(t *testing.T) {
	h := newHandler(t, false)
	for path, mediaType := range map[string]string{
		"/ui/": "text/html; charset=utf-8", "/ui/main.js": "text/javascript; charset=utf-8", "/ui/app.css": "text/css; charset=utf-8",
		"/ui/icon.svg": "image/svg+xml",
	} {
		got := get(h, path, nil)
		if got.Code != 200 || got.Header().Get("Content-Type") != mediaType || got.Body.Len() == 0 {
			t.Errorf("%s: %d %v", path, got.Code, got.Header())
		}
		again := get(h, path, func(r *http.Request) { r.Header.Set("If-None-Match", got.Header().Get("ETag")) })
		if again.Code != 304 || again.Body.Len() != 0 {
			t.Errorf("%s is sent again: %d", path, again.Code)
		}
	}
	for _, path := range []string{"/ui/index.html", "/ui/app/", "/ui/../doc.go", "/ui/missing.js"} {
		if got := get(h, path, nil); got.Code != 404 {
			t.Errorf("%s: %d", path, got.Code)
		}
	}
}

// TestPolicyIsStrict checks the headers that keep scripts of others out, on files and on refusals.
func TestPolicyIsStrict(t *testing.T) {
	for _, path := range []string{"/ui/", "/ui/missing"} {
		header := get(newHandler(t, false), path, nil).Header()
		policy := header.Get("Content-Security-Policy")
		for _, part := range []string{"default-src 'none'", "frame-ancestors 'none'", "require-trusted-types-for 'script'"} {
			if !strings.Contains(policy, part) {
				t.Errorf("%s: the policy lacks %s: %s", path, part, policy)
			}
		}
		if strings.Contains(policy, "unsafe") || strings.Contains(policy, "*") || strings.Contains(policy, "http") {
			t.Errorf("%s: the policy allows too much: %s", path, policy)
		}
		if header.Get("X-Frame-Options") != "DENY" || header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: the headers are %v", path, header)
		}
	}
}

// TestAppIsSmallAndOffline reads all files: their size together, and what they refer to.
func TestAppIsSmallAndOffline(t *testing.T) {
	// Names of XML languages are no addresses that a browser requests.
	address := regexp.MustCompile(`(https?:)?//[a-z0-9-]+\.[a-z.]+[^\s"'` + "`" + `]*`)
	forbidden := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\(|new Function|style="|\son[a-z]+="`)
	total := 0
	err := fs.WalkDir(app, "app", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := app.ReadFile(name)
		total += len(text)
		for _, found := range address.FindAllString(string(text), -1) {
			if found != "http://www.w3.org/2000/svg" {
				t.Errorf("%s refers to %s: the console works without other servers", name, found)
			}
		}
		if found := forbidden.FindString(string(text)); found != "" {
			t.Errorf("%s contains %q: the policy forbids it; build elements with h() of dom.js", name, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if total > maxAppBytes {
		t.Errorf("the console has %d bytes, the limit is %d", total, maxAppBytes)
	}
}
