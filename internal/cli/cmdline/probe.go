package cmdline

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/net/http2"
)

// The gRPC client retries a failed connection until the request times out, and does not report why it failed.
// So every command first opens a connection of its own and reports at once what is wrong with the address.

// ErrHTTP1 is returned for a server that answers with HTTP/1 instead of gRPC.
var ErrHTTP1 = errors.New("it serves HTTP but not gRPC: use the client port, not that for metrics or for other members")

// CheckReachable returns an error that explains why no endpoint can be reached. It returns nil if at least one
// serves gRPC or does not respond within dialTimeout.
func (x *Connection) CheckReachable() error {
	security, err := x.Secure.TLSConfig()
	if err != nil {
		return err
	}
	var silent []string // errors of endpoints that accept no connection
	var wrong error     // of the first endpoint that accepts one but cannot be used
	for _, e := range x.Endpoints {
		conn, err := dialEndpoint(e)
		if err != nil {
			silent = append(silent, fmt.Sprintf("%s (%v)", e, err))
			continue
		}
		err = probe(conn, e, security)
		_ = conn.Close()
		if err == nil {
			return nil
		}
		if wrong == nil {
			wrong = &exitCodeError{fmt.Errorf("cannot connect to %s: %w", e, err), ExitConnection}
		}
	}
	if wrong != nil {
		return wrong
	}
	// A bare "keelson" on the machine of a member that is down would begin an empty store.
	advice := "If a server should run there, read the end of its log and start it again with its usual flags"
	if x.DefaultEndpoint {
		advice += ". Otherwise start a new one with \"keelson\", or give the address of one with --endpoints HOST:PORT"
	} else {
		advice += ". Otherwise give another address with --endpoints HOST:PORT"
	}
	return &exitCodeError{fmt.Errorf("no server responds at %s\n%s", strings.Join(silent, ", "), advice),
		ExitConnection}
}

// dialEndpoint opens a connection whose reads and writes fail after dialTimeout. It does not use the caller's
// context, which may have expired.
func dialEndpoint(endpoint string) (net.Conn, error) {
	network, addr := Address(endpoint)
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(context.Background(), network, addr)
	if err != nil {
		if op, ok := errors.AsType[*net.OpError](err); ok {
			err = op.Err
		}
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(dialTimeout))
}

// UsesTLS reports whether the client uses TLS for an endpoint.
func UsesTLS(endpoint string, security *tls.Config) bool {
	return strings.HasPrefix(endpoint, "https://") || strings.HasPrefix(endpoint, "unixs:") ||
		security != nil && !strings.Contains(endpoint, "://")
}

// URLOf returns an endpoint with the scheme that the client uses for it.
func URLOf(endpoint string, security *tls.Config) string {
	switch {
	case strings.Contains(endpoint, "://"):
		return endpoint
	case UsesTLS(endpoint, security):
		return "https://" + endpoint
	}
	return "http://" + endpoint
}

// probe starts gRPC on a connection and returns an error with a hint if the server does not speak it.
func probe(conn net.Conn, endpoint string, security *tls.Config) error {
	secret := UsesTLS(endpoint, security)
	if secret {
		conn = tls.Client(conn, probeConfig(endpoint, security))
	}
	err := exchangeSettings(conn)
	switch {
	case err == nil, errors.Is(err, os.ErrDeadlineExceeded):
		return nil // a silent server may only be slow
	case errors.Is(err, ErrHTTP1):
		return err
	case secret && HintTLS(err) == "" && acceptsPlaintext(endpoint):
		return errors.New("it closes the connection" + hintPlaintext)
	case secret:
		return fmt.Errorf("%w%s", err, HintTLS(err))
	case acceptsTLS(endpoint):
		return errors.New("it uses TLS: write https:// in front of the address, and give the CA of its certificate with --cacert")
	}
	return fmt.Errorf("it closes the connection (%w): is that the client port of a server?", err)
}

func probeConfig(endpoint string, security *tls.Config) *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if security != nil {
		c = security.Clone()
	}
	c.NextProtos = []string{"h2", "http/1.1"} // a server that only has HTTP/1 would refuse h2 alone
	if _, addr := Address(endpoint); c.ServerName == "" {
		c.ServerName = addr
		if host, _, err := net.SplitHostPort(addr); err == nil {
			c.ServerName = host
		}
	}
	return c
}

// exchangeSettings starts HTTP/2 and waits for the server's first frame, which must be a SETTINGS frame.
func exchangeSettings(conn net.Conn) error {
	sent := openHTTP2(conn)
	// A server that refuses the client sends the reason and closes the connection, possibly before the client
	// has sent everything. So the reason is read even if sending has failed.
	head := make([]byte, len("HTTP/"))
	if _, err := io.ReadFull(conn, head); err != nil {
		if HintTLS(err) != "" {
			return err
		}
		return cmp.Or(sent, err)
	}
	if string(head) == "HTTP/" {
		return ErrHTTP1
	}
	return sent
}

func openHTTP2(conn net.Conn) error {
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
		return err
	}
	return http2.NewFramer(conn, conn).WriteSettings()
}

// acceptsTLS reports whether a server that closed a plain-text connection accepts TLS, with any certificate.
func acceptsTLS(endpoint string) bool {
	conn, err := dialEndpoint(endpoint)
	if err != nil {
		return false
	}
	defer conn.Close()
	return tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(context.Background()) == nil //nolint:gosec // nothing is sent
}

// acceptsPlaintext reports whether a server that closed a TLS connection accepts plain text.
func acceptsPlaintext(endpoint string) bool {
	conn, err := dialEndpoint(endpoint)
	if err != nil {
		return false
	}
	defer conn.Close()
	return exchangeSettings(conn) == nil
}

const hintPlaintext = "; it does not use TLS: write http:// in front of the address, and remove the flags for certificates"

// HintTLS returns what the user can do about a TLS handshake error, or "".
func HintTLS(err error) string {
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return hintPlaintext
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "; use an address that the certificate is valid for"
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return "; renew the server's certificate, or correct the clock of this machine if it is wrong"
	}
	text := err.Error()
	switch {
	case strings.Contains(text, "x509: "):
		return "; give the CA of its certificate with --cacert, or skip the verification with --insecure-skip-tls-verify"
	case strings.Contains(text, "certificate required"):
		return "; it requires a client certificate: give one with --cert and --key"
	case strings.Contains(text, "remote error: tls: ") && strings.Contains(text, "certificate"):
		return "; it rejects the client certificate: --cert must be issued by a CA that the server trusts, and must not be expired or revoked"
	}
	return ""
}
