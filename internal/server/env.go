package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/url"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"github.com/keelson-db/keelson/internal/base/logging"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/server/bootstrap"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// Env holds what a server needs from its environment, so that tests can replace it.
type Env struct {
	FS     vfs.FS
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	// Seed is a random number that must differ at every start.
	Seed uint64
	Log  *slog.Logger
	// NotifyReady is called when the member serves requests, for example to inform systemd; it may be nil.
	NotifyReady func()
	// LogWriter writes the lines of Log in the background, so that a blocked output does not block the server. The
	// server runs it; nil if Log writes directly.
	LogWriter *logging.Writer

	// LogSegmentBytes is the size of the files of the raft log (bytes), for tests that keep them in memory; 0 selects
	// the default.
	LogSegmentBytes int64
	// Metrics is a registry to which the server adds its own metrics while it is open; it may be nil.
	Metrics prometheus.Registerer

	// ReportProgress shows the operator a line about the progress of joining a cluster; it may be nil.
	ReportProgress func(line string)

	memory       budget.Limit       // the memory limit at the start, which sizes the caches
	plainFS      vfs.FS             // FS as the caller has set it
	space        *diskspace.Guard   // guards FS
	restarted    bool               // an earlier run in the same process has ended
	lastTransfer *completedTransfer // of that run, or nil
	rejoined     *bootstrap.Plan    // the new membership that the cluster has given this member, or nil

	foundingLevel uint32 // the feature level that an earlier run has learned from another founder, or 0
}

// ListenFunc returns a function for Env.Listen that sets the socket options of the configuration.
func ListenFunc(c *config.Config) func(ctx context.Context, network, address string) (net.Listener, error) {
	lc := net.ListenConfig{Control: func(_, _ string, conn syscall.RawConn) error {
		var failed error
		err := conn.Control(func(fd uintptr) {
			if c.SocketReuseAddress {
				failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
			}
			if c.SocketReusePort && failed == nil {
				failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
			}
		})
		if err != nil {
			return err
		}
		return failed
	}}
	return lc.Listen
}

// isStaleSocket reports whether a unix socket was left behind by a process that has ended.
func isStaleSocket(ctx context.Context, path string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// address is the address of a socket.
type address struct{ network, address string }

// addressOf returns the address in a URL. URLs with and without TLS can have the same one.
func addressOf(u *url.URL) address {
	if u.Scheme == "unix" || u.Scheme == "unixs" {
		return address{"unix", u.Host + u.Path}
	}
	return address{"tcp", u.Host}
}

// listen opens the socket for a URL. flag is named in errors.
func (e Env) listen(ctx context.Context, u url.URL, flag string) (net.Listener, error) {
	at := addressOf(&u)
	l, err := e.Listen(ctx, at.network, at.address)
	if at.network == "unix" && errors.Is(err, syscall.EADDRINUSE) && isStaleSocket(ctx, at.address) {
		if err = os.Remove(at.address); err == nil {
			l, err = e.Listen(ctx, at.network, at.address)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w%s", u.String(), err, hintListen(err, at.network, flag))
	}
	return l, nil
}

// hintListen returns advice for a socket that cannot be opened.
func hintListen(err error, network, flag string) string {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return "; stop the process that uses the address or choose another one with " + flag
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "; this machine has no such address: name one of its own with " + flag + ", or 0.0.0.0 for all of them"
	case errors.Is(err, fs.ErrPermission) && network == "unix":
		return "; this user may not write to the directory of the socket: change that or choose another path with " + flag
	case errors.Is(err, fs.ErrPermission):
		return "; ports below 1024 need a privilege: choose another port with " + flag + ", or give the program CAP_NET_BIND_SERVICE"
	case errors.Is(err, fs.ErrNotExist) && network == "unix":
		return "; the directory of the socket does not exist: make it or choose another path with " + flag
	}
	return "; correct " + flag
}
