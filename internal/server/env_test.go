package server

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"
)

// TestListenErrorsHaveHints checks one error for each hint. Errors that root does not get are simulated.
func TestListenErrorsHaveHints(t *testing.T) {
	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	refused := func(context.Context, string, string) (net.Listener, error) {
		return nil, &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", syscall.EACCES)}
	}
	for _, c := range []struct {
		url    string
		listen func(context.Context, string, string) (net.Listener, error)
		says   string
	}{
		{"http://" + taken.Addr().String(), nil, "stop the process"},
		{"http://192.0.2.1:2379", nil, "0.0.0.0"},
		{"http://127.0.0.1:79", refused, "1024"},
		{"unix:///run/k.sock", refused, "may not write"},
		{"unix://" + t.TempDir() + "/none/k.sock", nil, "does not exist"},
		{"unix://" + t.TempDir() + "/" + strings.Repeat("k", 200), nil, "; correct --flag"},
	} {
		u, err := url.Parse(c.url)
		if err != nil {
			t.Fatal(err)
		}
		if c.listen == nil {
			c.listen = new(net.ListenConfig).Listen
		}
		l, err := Env{Listen: c.listen}.listen(t.Context(), *u, "--flag")
		if err == nil {
			err = errors.Join(errors.New("it was opened"), l.Close())
		}
		if !strings.Contains(err.Error(), c.says) {
			t.Errorf("%.60s: %v, want %s", c.url, err, c.says)
		}
	}
}
