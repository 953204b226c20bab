package cli

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/testing/clitest"
)

// serveTLS starts a tiny server with TLS, which may require client certificates, and returns its port and the
// file with its CA certificate.
func serveTLS(t *testing.T, demand tls.ClientAuthType) (port, authority string) {
	t.Helper()
	made := httptest.NewUnstartedServer(http.NotFoundHandler())
	made.StartTLS()
	t.Cleanup(made.Close)
	authority = filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: made.Certificate().Raw})
	if err := os.WriteFile(authority, text, 0o600); err != nil {
		t.Fatal(err)
	}
	addr := clitest.Serve(t, clitest.RegisterStatus, grpc.Creds(credentials.NewTLS(&tls.Config{ //nolint:gosec // for a test
		Certificates: made.TLS.Certificates, ClientAuth: demand, ClientCAs: x509.NewCertPool(),
	})))
	_, port, _ = net.SplitHostPort(addr)
	return port, authority
}

// TestWrongEndpointFailsImmediately uses a request timeout of an hour, so that a check which waits for the
// timeout hangs.
func TestWrongEndpointFailsImmediately(t *testing.T) {
	plain := clitest.StartStatusServer(t)
	open, authority := serveTLS(t, tls.NoClientCert)
	strict, strictAuthority := serveTLS(t, tls.RequireAndVerifyClientCert)
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	for _, c := range []struct{ flags, says string }{
		{"--endpoints 127.0.0.1:" + open, "write https://"},
		{"--endpoints http://127.0.0.1:" + open + " --cacert " + authority, "write https://"},
		{"--endpoints https://" + plain, "write http://"},
		{"--insecure-skip-tls-verify --endpoints " + plain, "write http://"},
		{"--endpoints https://127.0.0.1:" + open, "--cacert"},
		{"--endpoints https://localhost:" + open + " --cacert " + authority, "use an address"},
		{"--endpoints https://127.0.0.1:" + strict + " --cacert " + strictAuthority, "give one with --cert"},
		{"--endpoints " + strings.TrimPrefix(web.URL, "http://"), "not gRPC"},
	} {
		for _, command := range []string{"get a", "put a 1", "watch a", "status"} {
			code, out, errs := runCommand(t, command+" --command-timeout 1h "+c.flags)
			if code != cmdline.ExitConnection || out != "" || !strings.Contains(errs, c.says) {
				t.Errorf("keelson %s %s: exit %d\n%s%swant %s", command, c.flags, code, out, errs, c.says)
			}
		}
	}
	// One usable endpoint is enough, and unusable ones do not delay it.
	for _, flags := range []string{"--endpoints https://127.0.0.1:" + open + " --cacert " + authority, "--endpoints 127.0.0.1:1," + plain} {
		x, c := new(cmdline.Connection), new(cobra.Command)
		x.Flags(c)
		if err := errors.Join(c.ParseFlags(strings.Fields(flags)), x.CheckReachable()); err != nil {
			t.Errorf("%s: %v", flags, err)
		}
	}
}
