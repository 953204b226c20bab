package blobtest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// The keys and the region that tests use with S3 servers.
const (
	AccessKey = "backup"
	SecretKey = "made-up"
	Region    = "us-east-1"
)

// Operation is a request of S3's API.
type Operation string

// The operations that a blob.Bucket uses.
const (
	Put            Operation = "PutObject"
	Get            Operation = "GetObject"
	Head           Operation = "HeadObject"
	List           Operation = "ListObjects"
	Delete         Operation = "DeleteObject"
	BeginUpload    Operation = "CreateMultipartUpload"
	PutPart        Operation = "UploadPart"
	CompleteUpload Operation = "CompleteMultipartUpload"
	AbortUpload    Operation = "AbortMultipartUpload"
	Other          Operation = "other"
)

// Request is what a Proxy knows about a request when it chooses a fault.
type Request struct {
	Operation Operation
	Key       string // of the object; empty for a request to the bucket
}

// Fault is what goes wrong with one request.
type Fault string

// The faults. With the first four, the request does not reach the server; with the others, it takes effect.
const (
	Stall        Fault = "stall"         // there is no response until the client gives up
	SlowDown     Fault = "503"           // 503 SlowDown
	Conflict     Fault = "409"           // 409 ConditionalRequestConflict; only for Put and CompleteUpload
	Deny         Fault = "403"           // 403 AccessDenied
	StallBody    Fault = "stalled body"  // the response stops in the middle until the client gives up
	CutBody      Fault = "cut body"      // the connection is closed in the middle of the response
	LoseResponse Fault = "lost response" // the connection is closed before the response
	NoFault      Fault = ""
)

// Habits are the ways in which providers differ from a plain bucket of Amazon S3.
type Habits struct {
	RefusesConditions bool // answers If-None-Match with 501, as Backblaze B2 does
	IgnoresConditions bool // replaces an object in spite of If-None-Match
	NotFoundOnDelete  bool // answers 404 to deleting a missing object, as Google Cloud Storage does
	RequiresChecksums bool // refuses content without a checksum, as a bucket with Object Lock does
}

// Proxy is an http.Handler that passes requests to an S3 server and injects latency, faults and the habits of
// providers. It is safe for concurrent use, and its settings apply to the requests that arrive afterwards.
type Proxy struct {
	server http.Handler

	mu      sync.Mutex // guards the following
	latency time.Duration
	habits  Habits
	choose  func(Request) Fault
	queued  map[Operation][]Fault
	counts  map[Operation]int
}

// NewProxy returns a proxy in front of a server: Forward for a real one, or NewMemoryS3.
func NewProxy(server http.Handler) *Proxy {
	return &Proxy{server: server, queued: map[Operation][]Fault{}, counts: map[Operation]int{}}
}

// Forward returns a handler that sends requests to the S3 server at HOST:PORT. They keep their Host header, which is
// signed.
func Forward(address string) http.Handler {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) {
		refuse(w, http.StatusBadGateway, "BadGateway")
	}
	return proxy
}

// SetLatency delays every request.
func (p *Proxy) SetLatency(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latency = d
}

// SetHabits makes the server behave like that of another provider.
func (p *Proxy) SetHabits(h Habits) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.habits = h
}

// Inject makes choose pick the fault of each request; nil ends that. Calls of choose do not overlap, and must not use
// the proxy.
func (p *Proxy) Inject(choose func(Request) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.choose = choose
}

// FailNext gives the next requests of an operation one fault each, in preference to Inject.
func (p *Proxy) FailNext(op Operation, faults ...Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queued[op] = append(p.queued[op], faults...)
}

// Count returns how many requests of an operation have arrived.
func (p *Proxy) Count(op Operation) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts[op]
}

// admit counts a request and returns how to treat it.
func (p *Proxy) admit(r Request) (latency time.Duration, habits Habits, fault Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts[r.Operation]++
	if queue := p.queued[r.Operation]; len(queue) > 0 {
		fault, p.queued[r.Operation] = queue[0], queue[1:]
	} else if p.choose != nil {
		fault = p.choose(r)
	}
	if fault == Conflict && r.Operation != Put && r.Operation != CompleteUpload {
		fault = NoFault
	}
	return p.latency, p.habits, fault
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// The server of net/http notices that the client has given up only after the body was read.
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	latency, habits, fault := p.admit(classify(r))
	select {
	case <-time.After(latency):
	case <-r.Context().Done():
		return
	}
	switch fault {
	case Stall:
		<-r.Context().Done()
		panic(http.ErrAbortHandler)
	case SlowDown:
		refuse(w, http.StatusServiceUnavailable, "SlowDown")
	case Conflict:
		refuse(w, http.StatusConflict, "ConditionalRequestConflict")
	case Deny:
		refuse(w, http.StatusForbidden, "AccessDenied")
	default:
		response := httptest.NewRecorder()
		p.serve(response, r, habits)
		deliver(r.Context(), w, response, fault)
	}
}

// serve answers a request as a provider with the habits does.
func (p *Proxy) serve(w http.ResponseWriter, r *http.Request, h Habits) {
	op, conditional := classify(r).Operation, r.Header.Get("If-None-Match") != ""
	switch {
	case h.RefusesConditions && conditional:
		refuse(w, http.StatusNotImplemented, "NotImplemented")
	case h.RequiresChecksums && (op == Put || op == PutPart) && !hasChecksum(r.Header):
		refuse(w, http.StatusBadRequest, "InvalidRequest")
	case h.NotFoundOnDelete && op == Delete && !p.exists(r):
		refuse(w, http.StatusNotFound, "NoSuchKey")
	case h.IgnoresConditions && conditional:
		r.Header.Del("If-None-Match")
		p.server.ServeHTTP(w, sign(r))
	default:
		p.server.ServeHTTP(w, r)
	}
}

// exists reports whether the server has the object of a request.
func (p *Proxy) exists(r *http.Request) bool {
	head, response := r.Clone(r.Context()), httptest.NewRecorder()
	head.Method = http.MethodHead
	p.server.ServeHTTP(response, sign(head))
	return response.Code != http.StatusNotFound
}

// sign signs a request that the proxy has changed.
func sign(r *http.Request) *http.Request {
	r.Header.Del("Content-Length")
	return signer.SignV4(*r, AccessKey, SecretKey, "", Region)
}

func hasChecksum(h http.Header) bool {
	for name := range h {
		if name == "Content-Md5" || name == "X-Amz-Trailer" || strings.HasPrefix(name, "X-Amz-Checksum-") {
			return true
		}
	}
	return false
}

// deliver sends as much of a response as the fault lets through.
func deliver(ctx context.Context, w http.ResponseWriter, response *httptest.ResponseRecorder, fault Fault) {
	body := response.Body.Bytes()
	if fault == NoFault || fault != LoseResponse && len(body) > 0 {
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		if fault == NoFault {
			_, _ = w.Write(body) // the client may have given up
			return
		}
		_, _ = w.Write(body[:len(body)/2])
		_ = http.NewResponseController(w).Flush()
	}
	if fault == StallBody {
		<-ctx.Done()
	}
	panic(http.ErrAbortHandler)
}

// classify returns the operation and the key of a request whose path begins with the bucket.
func classify(r *http.Request) Request {
	_, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	query := r.URL.Query()
	byMethod := map[string]Operation{
		http.MethodPut: Put, http.MethodGet: Get, http.MethodHead: Head, http.MethodDelete: Delete,
	}
	switch {
	case query.Has("list-type"):
		return Request{List, ""}
	case key == "":
		return Request{Other, ""}
	case query.Has("uploads"):
		return Request{BeginUpload, key}
	case query.Has("uploadId"):
		byMethod = map[string]Operation{
			http.MethodPut: PutPart, http.MethodPost: CompleteUpload, http.MethodDelete: AbortUpload,
		}
	}
	if op, ok := byMethod[r.Method]; ok {
		return Request{op, key}
	}
	return Request{Other, key}
}

// refuse sends an error of S3's API.
func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	// The client may have given up.
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, http.StatusText(status))
}
