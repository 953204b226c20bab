package clustercmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

const (
	// joinTokenPath is the HTTP path on the client port at which members issue join tokens.
	joinTokenPath = "/keelson/join-token"
	// maxTokenResponseBytes bounds the size of the response, in bytes.
	maxTokenResponseBytes = 64 << 10
)

// joinToken is a member's response.
type joinToken struct {
	Token   string    `json:"token"`
	Join    []string  `json:"join"`
	Expires time.Time `json:"expires"`
}

func joinTokenCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join-token",
		Short: "Print a token with which another server can join the cluster",
		Long: "Request a token from a member, with which another server can join the cluster. The token is\n" +
			"valid for 15 minutes, only at the member that issued it, and holds the fingerprint of that\n" +
			"member's certificate. If authentication is enabled, only root may request one.",
		Example: "  TOKEN=$(keelson join-token --endpoints https://10.0.0.1:2379)\n" +
			"  keelson join https://10.0.0.1:2380 --join-token $TOKEN --name n2",
		Args: cmdline.ArgumentCount(0, 0),
	}
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, _ []string) error {
		var failed error
		for _, endpoint := range x.Endpoints {
			t, err := requestJoinToken(ctx, x, endpoint)
			if err == nil {
				return printToken(x.Out, t)
			}
			failed = err
		}
		return failed
	})
}

// requestJoinToken requests a join token from one member.
func requestJoinToken(ctx context.Context, x *cmdline.Connection, endpoint string) (*joinToken, error) {
	alone := x.At(endpoint)
	if err := alone.CheckReachable(); err != nil && !errors.Is(err, cmdline.ErrHTTP1) {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, x.Timeout)
	defer cancel()
	client, base, err := httpClient(x, endpoint)
	if err != nil {
		return nil, err
	}
	defer client.CloseIdleConnections()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, base+joinTokenPath, nil)
	if err != nil {
		return nil, cmdline.UsageErrorf("cannot use --endpoints %s: %w", endpoint, err)
	}
	if name, password, err := x.Secure.Credentials(); err != nil {
		return nil, err
	} else if name != "" {
		login, err := x.Client.Authenticate(ctx, name, password)
		if err != nil {
			return nil, alone.Explain(err)
		}
		r.Header.Set("Authorization", login.Token)
	}
	answer, err := client.Do(r)
	if err != nil {
		return nil, cmdline.WithExitCode(fmt.Errorf("request a join token from %s: %w%s",
			endpoint, err, cmdline.HintTLS(err)), cmdline.ExitConnection)
	}
	defer answer.Body.Close()
	return readToken(endpoint, answer)
}

func readToken(endpoint string, answer *http.Response) (*joinToken, error) {
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxTokenResponseBytes))
	if err != nil {
		return nil, fmt.Errorf("request a join token from %s: %w%s", endpoint, err, cmdline.HintTLS(err))
	}
	switch answer.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return nil, fmt.Errorf("%s does not issue join tokens: is it the client port of a Keelson member?", endpoint)
	case http.StatusForbidden:
		return nil, fmt.Errorf("%s refuses to issue a join token: %s; authentication is enabled, so only root may request one: add --user root:PASSWORD", endpoint, strings.TrimSpace(string(body)))
	default:
		return nil, fmt.Errorf("%s refuses to issue a join token: %s", endpoint, strings.TrimSpace(string(body)))
	}
	t := new(joinToken)
	if err := json.Unmarshal(body, t); err != nil || t.Token == "" {
		return nil, fmt.Errorf("the response of %s is not a join token: is it the client port of a Keelson member?", endpoint)
	}
	return t, nil
}

// httpClient returns an HTTP client for an endpoint, and the base URL of its requests.
func httpClient(x *cmdline.Connection, endpoint string) (*http.Client, string, error) {
	security, err := x.Secure.TLSConfig()
	if err != nil {
		return nil, "", err
	}
	network, addr := cmdline.Address(endpoint)
	scheme := "http"
	if cmdline.UsesTLS(endpoint, security) {
		scheme = "https"
	}
	t := &http.Transport{TLSClientConfig: security}
	base := scheme + "://" + addr
	if network == "unix" {
		base = scheme + "://localhost"
		t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
	}
	return &http.Client{Transport: t}, base, nil
}

// printToken prints the token alone, so that a shell can capture it.
func printToken(p *cmdline.Printer, t *joinToken) error {
	if p.IsJSON() {
		return p.JSON(t)
	}
	var b strings.Builder
	fmt.Fprintln(&b, t.Token)
	return p.Text(b.String())
}
