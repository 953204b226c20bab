package console

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/service/doctor"
)

// Path is the path below which the console is served.
const Path = "/ui/"

// policy is the Content-Security-Policy of the console. Scripts cannot turn text into HTML (trusted types), so a value
// cannot become a part of the page even if the page has a bug.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

//go:embed app
var app embed.FS

// file is a file of the console, ready to be sent.
type file struct {
	content   []byte
	mediaType string
	tag       string // its ETag
}

// Handler serves Path to clients that are permitted to use the console.
type Handler struct {
	options  Options
	files    map[string]file // by URL path
	examiner *doctor.Examiner
	trend    *trend
	decoding chan struct{} // full while values are decoded, which takes a multiple of their size
}

// New returns the handler for Path.
func New(o Options) (*Handler, error) {
	files, err := readFiles()
	if err != nil {
		return nil, fmt.Errorf("read the files of the console: %w", err)
	}
	return &Handler{
		options: o, files: files, examiner: doctor.NewExaminer(o.Member), trend: &trend{metrics: o.Metrics}, decoding: make(chan struct{}, 1),
	}, nil
}

// Run records the points of the charts until ctx is done.
func (h *Handler) Run(ctx context.Context) {
	for {
		h.trend.record()
		select {
		case <-time.After(trendInterval):
		case <-ctx.Done():
			return
		}
	}
}

func readFiles() (map[string]file, error) {
	files := map[string]file{}
	return files, fs.WalkDir(app, "app", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := app.ReadFile(name)
		if err != nil {
			return err
		}
		sum := sha256.Sum256(content)
		f := file{content, mediaType(name), `"` + hex.EncodeToString(sum[:8]) + `"`}
		url := Path + strings.TrimPrefix(name, "app/")
		files[strings.TrimSuffix(url, "index.html")] = f
		return nil
	})
}

// mediaType returns the type of a file, independently of the tables of the machine.
func mediaType(name string) string {
	return map[string]string{
		".css": "text/css; charset=utf-8", ".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
	}[path.Ext(name)]
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", policy)
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-Frame-Options", "DENY") // for browsers that do not know frame-ancestors
	header.Set("Cache-Control", "no-cache")
	if !h.permitted(r) {
		http.Error(w, refusal, http.StatusForbidden)
		return
	}
	if route, ok := strings.CutPrefix(r.URL.Path, apiPath); ok {
		h.serveAPI(w, r, route)
		return
	}
	f, ok := h.files[r.URL.Path]
	if !ok {
		http.NotFound(w, r)
		return
	}
	header.Set("ETag", f.tag)
	if r.Header.Get("If-None-Match") == f.tag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	header.Set("Content-Type", f.mediaType)
	_, _ = w.Write(f.content) // fails only if the client has disconnected
}

// refusal is the response to a request that is not permitted.
const refusal = `The console is served only on the machine of this member.

The cluster has neither TLS nor users, so everybody who opens the console could change all keys.

What to do: forward the port to your machine and open http://localhost:2379/ui/ there:

    ssh -L 2379:localhost:2379 HOST

or serve clients over TLS (--cert-file and --key-file), or add users (keelson etcdctl auth enable).
`

// permitted reports whether a request may get the console: over TLS, with users, or else from this machine and for a
// loopback name. With another name, the page would belong to a site whose name leads to this machine (DNS rebinding), or
// the request would come through a proxy.
func (h *Handler) permitted(r *http.Request) bool {
	if r.TLS != nil || h.options.Member.UsersEnabled() {
		return true
	}
	client, _, err := net.SplitHostPort(r.RemoteAddr)
	return err == nil && isLoopback(client) && isLoopback(hostname(r.Host))
}

// hostname returns the host of a Host header without the port and brackets.
func hostname(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return strings.Trim(host, "[]")
}

// isLoopback reports whether a name or an address always means the machine itself.
func isLoopback(host string) bool {
	host = strings.ToLower(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || net.ParseIP(host).IsLoopback()
}
