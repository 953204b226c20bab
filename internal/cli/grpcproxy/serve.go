package grpcproxy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/base/certs"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/tcpproxy"
	"github.com/keelson-db/keelson/internal/config"
)

const (
	// headerTimeout bounds a client's TLS handshake and the header of its HTTP request.
	headerTimeout = 10 * time.Second
	// memberTimeout bounds a request for one member's metrics or health.
	memberTimeout = 5 * time.Second
)

// serve runs the proxy until the context ends. files is nil without TLS for clients.
func (o *options) serve(ctx context.Context, files *certs.Reloader, log *slog.Logger) error {
	limit := grpc.MaxCallRecvMsgSize(messageLimit(o.maxReceive))
	o.members.DialOptions = []grpc.DialOption{grpc.WithDefaultCallOptions(limit)}
	client, err := clientv3.New(o.members)
	if err != nil {
		return cmdline.UsageErrorf("cannot use --endpoints: %w", err)
	}
	defer client.Close() // a failed close loses nothing
	f := &forwarder{members: client.ActiveConnection(), namespace: namespace(o.namespace), advertise: o.advertise}
	calls := grpc.NewServer(grpc.UnknownServiceHandler(f.handle), grpc.ForceServerCodec(rawCodec{}),
		grpc.MaxRecvMsgSize(messageLimit(o.maxSend)))
	pages := memberPages(client.Endpoints, o.members.TLS)

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	group, running := errgroup.WithContext(ctx)
	start := func(address string, secure bool, handler http.Handler) error {
		l, err := o.openPort(ctx, address)
		if err != nil {
			return err
		}
		if secure {
			l = tls.NewListener(l, files.ServerConfig())
		}
		s := o.newServer(handler, log)
		context.AfterFunc(running, func() { _ = s.Close() }) // clients reconnect, as after any failure
		group.Go(func() error { return s.Serve(l) })
		return nil
	}
	err = start(o.listen, files != nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			calls.ServeHTTP(w, r)
		} else {
			pages.ServeHTTP(w, r)
		}
	}))
	if err == nil && o.metrics != "" {
		err = start(o.metrics, strings.HasPrefix(o.metrics, "https://"), pages)
	}
	if err != nil {
		return err
	}
	if files != nil {
		go func() { _ = files.Run(running) }() // it logs its errors, and ends with the context
	}
	log.Info("ready to proxy client requests", "address", o.listen, "endpoints", o.members.Endpoints)
	config.NotifySystemd(log)
	if err := group.Wait(); ctx.Err() == nil {
		return err
	}
	return nil
}

// messageLimit converts the value of a size flag, in which 0 means no limit, to a message size for gRPC.
func messageLimit(flag int64) int {
	if flag == 0 {
		return math.MaxInt32
	}
	return int(min(flag, math.MaxInt32))
}

// openPort listens at an address, given as HOST:PORT or as a URL. It fails if the address is one of the endpoints,
// because the proxy would then forward calls to itself.
func (o *options) openPort(ctx context.Context, address string) (net.Listener, error) {
	network, addr := cmdline.Address(address)
	l, err := new(net.ListenConfig).Listen(ctx, network, addr)
	if err != nil {
		return nil, fmt.Errorf("listen at %s: %w", address, err)
	}
	for _, endpoint := range o.members.Endpoints {
		member, err := tcpproxy.ParseEndpoints([]string{endpoint})
		port, isTCP := l.(*net.TCPListener)
		if isTCP && err == nil && errors.Is(tcpproxy.CheckLoop(port, member), tcpproxy.ErrLoop) {
			return nil, errors.Join(fmt.Errorf("the endpoint %s is the proxy itself: "+
				"set --endpoints to the addresses of the members", endpoint), l.Close())
		}
	}
	return l, nil
}

func (o *options) newServer(handler http.Handler, log *slog.Logger) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler: handler, Protocols: protocols, ReadHeaderTimeout: headerTimeout,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: int(min(o.maxStreams, math.MaxInt32)),
			SendPingTimeout:      o.pingInterval,
			PingTimeout:          o.pingTimeout,
		},
	}
}

// memberPages relays /metrics and /health from the first member that answers with 200 OK. It serves the proxy's own
// metrics under /proxy/metrics.
func memberPages(endpoints func() []string, security *tls.Config) http.Handler {
	client := &http.Client{Timeout: memberTimeout, Transport: &http.Transport{TLSClientConfig: security.Clone()}}
	relay := func(path string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			var reasons []string
			for _, endpoint := range endpoints() {
				url := strings.TrimSuffix(cmdline.URLOf(endpoint, security), "/") + path
				page, kind, err := fetch(r.Context(), client, url)
				if err == nil {
					w.Header().Set("Content-Type", kind)
					_, _ = w.Write(page) // fails if the client is gone
					return
				}
				reasons = append(reasons, err.Error())
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusServiceUnavailable)
			answer := map[string]string{"health": "false", "reason": strings.Join(reasons, "; ")}
			_ = json.NewEncoder(w).Encode(answer) // fails if the client is gone
		}
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", relay("/metrics"))
	mux.Handle("GET /health", relay("/health"))
	mux.Handle("GET /proxy/health", relay("/health"))
	mux.Handle("GET /proxy/metrics", promhttp.Handler())
	return mux
}

// fetch returns a page and its content type.
func fetch(ctx context.Context, client *http.Client, url string) (page []byte, kind string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	page, err = io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, response.Status, page)
	}
	return page, response.Header.Get("Content-Type"), err
}
