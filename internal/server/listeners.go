package server

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/api/console"
	"github.com/keelson-db/keelson/internal/api/kvhttp"
	"github.com/keelson-db/keelson/internal/api/web"
	"github.com/keelson-db/keelson/internal/base/certs"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/config"
)

// autoTLSDir is the directory for the generated client certificate, inside the data directory.
const autoTLSDir = "fixtures/client"

// clientListener is a socket for clients, with the protocols that it serves.
type clientListener struct {
	url           url.URL // the first URL with this address
	plain, secure bool
	grpc, http    bool
	metricsOnly   bool // serves only metrics and health checks
	listener      net.Listener
	splitter      *web.Splitter
}

// clientListeners are the sockets for clients and the servers behind them.
type clientListeners struct {
	all      []*clientListener
	tls      *certs.Reloader // nil if no URL uses TLS
	grpc     grpcServer
	loopback *loopback
	console  *console.Handler // nil if it is disabled

	httpServer, metricsServer *http.Server
}

// planClientListeners returns the sockets for the configured URLs. Two URLs with the same address, one with TLS and one
// without, share a socket that serves both.
func planClientListeners(c *config.Config) []*clientListener {
	var all []*clientListener
	add := func(urls []url.URL, kind clientListener) {
		for _, u := range urls {
			i := slices.IndexFunc(all, func(d *clientListener) bool {
				return d.metricsOnly == kind.metricsOnly && addressOf(&d.url) == addressOf(&u)
			})
			if i < 0 {
				d := kind
				d.url = u
				all = append(all, &d)
				i = len(all) - 1
			}
			all[i].secure = all[i].secure || config.Secure(&u)
			all[i].plain = all[i].plain || !config.Secure(&u)
		}
	}
	add(c.ListenClientURLs, clientListener{grpc: true, http: len(c.ListenClientHTTPURLs) == 0})
	add(c.ListenClientHTTPURLs, clientListener{http: true})
	add(c.ListenMetricsURLs, clientListener{http: true, metricsOnly: true})
	return all
}

// openClientListeners opens the sockets for clients.
func openClientListeners(ctx context.Context, c *config.Config, env Env) (_ *clientListeners, err error) {
	d := &clientListeners{all: planClientListeners(c)}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.close())
		}
	}()
	for _, one := range d.all {
		if one.listener, err = env.listen(ctx, one.url, "--listen-client-urls"); err != nil {
			return nil, err
		}
	}
	if !c.AutoTLS {
		// Invalid certificate files are reported before the data directory is opened. A generated certificate is stored
		// there, so it is opened later.
		err = d.openTLS(c.ClientTLS, env)
	}
	return d, err
}

func (d *clientListeners) secure() bool {
	return slices.ContainsFunc(d.all, func(one *clientListener) bool { return one.secure })
}

func (d *clientListeners) openTLS(o certs.Options, env Env) (err error) {
	if !d.secure() {
		return nil
	}
	if d.tls, err = certs.Open(o, env.Log); err != nil {
		return fmt.Errorf("open TLS for clients: %w", err)
	}
	return nil
}

// openAutoTLS opens the generated certificate, and generates it at the first start.
func (d *clientListeners) openAutoTLS(c *config.Config, env Env) (err error) {
	if !c.AutoTLS || !d.secure() {
		return nil
	}
	var hosts []string
	for _, u := range slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs) {
		hosts = append(hosts, u.Hostname())
	}
	o := c.ClientTLS
	o.CertFile, o.KeyFile, err = certs.SelfSigned(filepath.Join(c.DataDir, autoTLSDir), hosts, c.SelfSignedCertValidity, env.Log)
	if err != nil {
		return fmt.Errorf("open TLS for clients: %w", err)
	}
	return d.openTLS(o, env)
}

// build creates the HTTP servers and connects them and the gRPC server to the sockets.
func (d *clientListeners) build(s *Server) error {
	c := s.config
	if err := d.openAutoTLS(c, s.env); err != nil {
		return err
	}
	o := web.HandlerOptions{
		Node: webNode{s}, Metrics: s.metrics, Log: s.log, Version: version.EtcdAPI(),
		ProductVersion: version.Keelson(), MemberName: c.Name, MemberID: uint64(s.data.machine.Members().LocalID()),
		BrowserPolicy: browserPolicy(c), EnablePprof: c.EnablePprof || c.LogLevel == "debug",
	}
	o.Gateway = http.NotFoundHandler()
	var kv *kvhttp.Handler
	if c.EnableGRPCGateway {
		var err error
		if o.Gateway, err = s.gateway(); err != nil {
			return err
		}
		kv = kvhttp.New(s.loopback.conn, kvhttp.Options{
			MaxRequestBytes: int(c.MaxRequestBytes), Delegation: s.loopback.delegation,
			Revision: func() int64 { return int64(s.data.machine.KV().Stats().Rev) },
		})
		o.Gateway, o.KV = s.services.Gate().Handler(o.Gateway, web.IsBidirectional), s.services.Gate().Handler(kv, web.IsBidirectional)
		if c.EnableConsole {
			if d.console, err = s.newConsole(); err != nil {
				return err
			}
			o.Console = s.services.Gate().Handler(d.console, web.IsBidirectional)
		}
	}
	o.JoinToken, o.Members = http.HandlerFunc(s.serveJoinToken), http.HandlerFunc(s.serveMembers)
	o.Top = http.HandlerFunc(s.serveTop)
	d.grpc, d.loopback = s.grpc, s.loopback
	d.httpServer = web.NewServer(web.NewHandler(o), s.log)
	d.httpServer.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: int(min(c.MaxConcurrentStreams, math.MaxInt32))}
	if kv != nil {
		d.httpServer.RegisterOnShutdown(kv.EndWatches)
	}
	d.metricsServer = web.NewServer(web.NewMetricsHandler(o), s.log)
	clients, probes, err := connLimits(s.env.memory.Connections())
	if err != nil {
		return err
	}
	for _, one := range d.all {
		split := web.SplitOptions{Log: s.log, Metrics: s.metrics.Web, NoGRPC: !one.grpc, NoHTTP: !one.http, ConnLimit: clients}
		if one.metricsOnly {
			split.ConnLimit = probes
		}
		if one.secure {
			split.TLS, split.TLSOnly = d.tls.ServerConfig(), !one.plain
		}
		one.splitter = web.NewSplitter(one.listener, split)
	}
	return nil
}

// connLimits returns the limits for client connections and for connections to the metrics ports.
func connLimits(byMemory int) (clients, probes *web.ConnLimit, err error) {
	files, err := divideFileLimit(metrics.DescriptorLimit())
	if files.connections == 0 || byMemory < files.connections {
		files.connections = byMemory
	}
	if err != nil {
		return nil, nil, err
	}
	return web.NewConnLimit(files.connections), web.NewConnLimit(metricsConnections), nil
}

// goroutines returns the goroutines of the listeners. They end when ctx does, without an error.
func (d *clientListeners) goroutines(ctx context.Context) (runs []func() error) {
	add := func(serve func() error) {
		runs = append(runs, func() error {
			err := serve()
			if ctx.Err() != nil || errors.Is(err, http.ErrServerClosed) || errors.Is(err, grpc.ErrServerStopped) || errors.Is(err, net.ErrClosed) {
				return nil
			}
			return err
		})
	}
	add(d.loopback.serve)
	if d.console != nil {
		add(func() error { d.console.Run(ctx); return nil })
	}
	if d.tls != nil {
		add(func() error { return d.tls.Run(ctx) })
	}
	for _, one := range d.all {
		add(func() error { return one.splitter.Run(ctx) })
		if one.grpc {
			add(func() error { return d.grpc.Serve(one.splitter.GRPC()) })
		}
		if one.http {
			server := d.httpServer
			if one.metricsOnly {
				server = d.metricsServer
			}
			add(func() error { return server.Serve(one.splitter.HTTP()) })
		}
	}
	return runs
}

// drain waits for pending requests until the timeout and then cancels them. It returns after twice the timeout at the
// latest, because a request that waits for a failed disk may never end.
func (d *clientListeners) drain(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	defer d.loopback.stop() // last, because pending requests may still use it
	// Watch streams do not end by themselves. After the timeout they are cancelled, and clients open them on another
	// member.
	stop := context.AfterFunc(ctx, d.grpc.Stop)
	defer stop()
	var closing sync.WaitGroup
	for _, s := range []*http.Server{d.httpServer, d.metricsServer} {
		closing.Go(func() {
			if s.Shutdown(ctx) != nil {
				_ = s.Close() // cancels the requests that are still pending
			}
		})
	}
	closing.Go(d.grpc.GracefulStop)
	done := make(chan struct{})
	go func() { closing.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(2 * timeout):
	}
}

// close closes the sockets if the server was never run.
func (d *clientListeners) close() error {
	var errs []error
	for _, one := range d.all {
		if one.listener != nil {
			errs = append(errs, one.listener.Close())
		}
	}
	return errors.Join(errs...)
}
