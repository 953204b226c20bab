// Package web serves HTTP on the client port, next to gRPC: health, readiness, version, metrics, debugging
// and the JSON gateway. Metrics and probes may also have ports of their own.
//
// A Splitter divides the connections of one listener, plain text, TLS or both, between a gRPC server and
// net/http, which gets HTTP/1 and all other HTTP/2 connections. Credentials passes the TLS state of a
// connection to the gRPC server. NewHandler serves the client port and NewMetricsHandler a metrics port;
// NewServer wraps either in an http.Server with this package's limits. Paths, bodies and headers are etcd's,
// because probes and scripts depend on them. NewGateway translates JSON requests, also over WebSockets, into
// calls of the gRPC services. A BrowserPolicy keeps the pages of other sites away from a handler.
//
// Goroutines: Splitter.Run accepts connections. Each connection has a goroutine until its protocol is known,
// its TLS handshake is complete and, for HTTP/2 over TLS, its first request has arrived. net/http has one per
// connection. Each handler has at most one for each kind of test read of the health checks. A bidirectional
// JSON stream has one that reads the client's messages, and so has a WebSocket; both end with their request.
//
// Invariants: a connection that Accept of GRPC or HTTP has returned belongs to its server alone, which reads
// exactly the bytes that the client sent. Each check of a probe takes at most checkTimeout, even if its test
// read hangs. Nothing is registered globally, so one process can run many servers.
//
// Limits, each documented at its declaration: firstBytesTimeout, maxUndecided, handshakeTimeout,
// maxHandshakes, maxSniffBytes, maxBytesBeforeRequest, ConnLimit, checkTimeout, maxScrapes, maxHeaderBytes,
// readHeaderTimeout, idleTimeout, jsonPerByte, jsonOverheadBytes, bodyTimeout and closeFrameTimeout.
package web

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/keelson-db/keelson/internal/base/metrics"
)

const (
	// readHeaderTimeout limits how long a client may take to send a request header.
	readHeaderTimeout = 5 * time.Minute

	// idleTimeout is how long a connection is kept open between two requests.
	idleTimeout = 5 * time.Minute

	// maxHeaderBytes is the maximum size of a request header in bytes.
	maxHeaderBytes = 64 << 10

	// maxScrapes is how many scrapes may run at once; further ones get status 503.
	maxScrapes = 16
)

// Node provides the state of the member that the handlers serve. All methods are safe for concurrent use;
// only ReadCheck may block.
type Node interface {
	// Leader returns the leader that this member knows, if any.
	Leader() (id uint64, ok bool)
	// IsLearner reports whether this member is a learner and no read replica.
	IsLearner() bool
	// Alarms returns the names of the raised alarms, such as "NOSPACE" and "CORRUPT".
	Alarms() []string
	// ReadCheck reads one key: from this member's state if serializable, otherwise as a linearizable read,
	// which needs a quorum. It acts as root if authentication is enabled.
	ReadCheck(ctx context.Context, serializable bool) error
	// RaftStatusJSON returns the raft status as one JSON object.
	RaftStatusJSON() string
	// ClusterVersion returns the version that the cluster has agreed on, such as "3.7.0", or "" before it
	// has.
	ClusterVersion() string
	// StorageVersion returns the version of the data on disk, such as "3.7.0", or "" before it is known.
	StorageVersion() string
}

// HandlerOptions configures NewHandler and NewMetricsHandler.
type HandlerOptions struct {
	Node    Node
	Metrics *metrics.Set
	Log     *slog.Logger

	// Version is the server's version in the form that etcd's clients parse, such as "3.7.3".
	Version string
	// ProductVersion is Keelson's own version. It, MemberName and MemberID are shown on the index page.
	ProductVersion, MemberName string
	MemberID                   uint64
	// BrowserPolicy applies to every route.
	BrowserPolicy
	// EnablePprof enables /debug/pprof.
	EnablePprof bool
	// Gateway serves /v3/, the JSON form of the gRPC API; nil disables it.
	Gateway http.Handler
	// KV serves /kv/, where each path names a key, and /openapi.json, its description; nil disables both.
	KV http.Handler
	// Console serves /ui/, the web console; nil disables it.
	Console http.Handler
	// JoinToken serves /keelson/join-token, which returns the data that another server needs to join the
	// cluster; nil disables it.
	JoinToken http.Handler
	// Members serves /keelson/members, the state of all members; nil disables it.
	Members http.Handler
	// Top serves /keelson/top, what causes the load of this member; nil disables it.
	Top http.Handler
}

// NewHandler returns the handler for all HTTP requests on the client port.
func NewHandler(o HandlerOptions) http.Handler {
	mux := newProbeMux(o)
	mux.HandleFunc("GET /{$}", o.serveIndex)
	mux.HandleFunc("GET /version", o.serveVersion)
	mux.HandleFunc("GET /debug/vars", o.serveDebugVars)
	if o.EnablePprof {
		handlePprof(mux)
	}
	if o.Gateway != nil {
		mux.Handle("/v3/", o.Gateway)
	}
	if o.KV != nil {
		mux.Handle("GET /openapi.json", o.KV) // newAccessController routes /kv/
	}
	if o.Console != nil {
		mux.Handle("GET /ui/", o.Console)
		mux.Handle("POST /ui/api/", o.Console)
	}
	if o.JoinToken != nil {
		mux.Handle("/keelson/join-token", o.JoinToken)
	}
	if o.Members != nil {
		mux.Handle("GET /keelson/members", o.Members)
	}
	if o.Top != nil {
		mux.Handle("GET /keelson/top", o.Top)
	}
	return newAccessController(o, mux)
}

// NewMetricsHandler returns the handler for the ports of --listen-metrics-urls. It serves metrics and probes
// only, and checks Host and Origin only for browsers.
func NewMetricsHandler(o HandlerOptions) http.Handler { return o.Guard(newProbeMux(o), o.Log) }

// NewServer returns an http.Server for a handler of this package. It sets this package's limits and sends the
// server's errors to log. The caller serves and closes it.
//
// The server also accepts HTTP/2 on connections from a Splitter. net/http treats these as unencrypted,
// although the Splitter has already done the TLS handshake.
func NewServer(h http.Handler, log *slog.Logger) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Protocols:         protocols,
		Handler:           restoreTLSState(refuseGRPC(h)),
		ConnContext:       contextWithTLSState,
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
}

// newProbeMux routes the paths that both ports serve. ServeMux answers unknown paths with 404 and other
// methods than GET with 405. A GET pattern also serves HEAD, which load balancers and uptime checks send and
// etcd refuses.
func newProbeMux(o HandlerOptions) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("/metrics", metricsHandler(o))
	c := newHealthChecks(o)
	mux.HandleFunc("GET /health", c.serveHealth)
	c.registerRoutes(mux)
	return mux
}

// metricsHandler serves the Prometheus text formats. OpenMetrics is disabled although scrapers prefer it: it
// requires counter names to end in _total, which would rename metrics used in alerts, such as
// etcd_server_health_success, for these scrapers only.
func metricsHandler(o HandlerOptions) http.Handler {
	registry := o.Metrics.Registry
	return promhttp.InstrumentMetricHandler(registry, promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorLog:            slog.NewLogLogger(o.Log.Handler(), slog.LevelWarn),
		ErrorHandling:       promhttp.ContinueOnError,
		MaxRequestsInFlight: maxScrapes,
	}))
}
