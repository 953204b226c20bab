package harness

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	// startTimeout is the maximum time from the start of a process to its first healthy response.
	startTimeout = time.Minute
	// stopTimeout is the maximum time that a server may need to stop after SIGTERM.
	stopTimeout = time.Minute
)

// Options configure a node. The zero value is a new node with default settings.
type Options struct {
	Binary string   // the executable; empty means the server under test
	Dir    string   // the data directory; empty means a new one
	Args   []string // additional flags, after the harness's own
	Env    []string // additional environment variables
	// Prefix is put before the command line, for example prlimit and its arguments.
	Prefix []string
	// QuietLog keeps the server's log out of the output of a failing test.
	QuietLog bool
	// Name is the member's name; empty means n1.
	Name string
	// InitialCluster is the value of --initial-cluster; empty means this member alone.
	InitialCluster string
	// Datastore is the value of --datastore, for a server that is no member of a cluster. Empty means the result of the function
	// Datastore, unless InitialCluster or Binary is set.
	Datastore string
	// ClientAddr and PeerAddr are the listen addresses; empty means a free port.
	ClientAddr, PeerAddr string
	// Advertise is the peer address to advertise, if it differs from PeerAddr because of a proxy.
	Advertise string
	// Etcdctl is the client that Ctl and related methods run; empty means the stock one.
	Etcdctl string
	// PKI enables TLS for clients and peers; nil means plain text.
	PKI *PKI
}

// Node is one server process with its data directory. It can be killed and started again.
type Node struct {
	Name       string      // the member's name
	Dir        string      // data directory
	ClientAddr string      // host:port of gRPC and HTTP
	PeerAddr   string      // host:port for other members
	Log        *Transcript // standard output and standard error of all starts

	t       testing.TB
	opt     Options
	workDir string // new working directory, in which a server with default settings may write
	proc    *Proc
}

// Start builds the binaries if needed, starts a node and waits until it serves. The node ends with the test.
func Start(t testing.TB, opt Options) *Node {
	t.Helper()
	n := New(t, opt)
	n.Launch(t)
	n.WaitReady(t)
	return n
}

// New prepares a node without starting it.
func New(t testing.TB, opt Options) *Node {
	t.Helper()
	if opt.Datastore == "" && opt.InitialCluster == "" && opt.Binary == "" {
		opt.Datastore = Datastore(t)
	}
	opt.Binary, opt.Name = cmp.Or(opt.Binary, Programs(t).Server), cmp.Or(opt.Name, "n1")
	if opt.ClientAddr == "" {
		opt.ClientAddr = FreeAddr(t)
	}
	if opt.PeerAddr == "" {
		opt.PeerAddr = FreeAddr(t)
	}
	n := &Node{
		Name: opt.Name, Dir: opt.Dir, ClientAddr: opt.ClientAddr, PeerAddr: opt.PeerAddr, Log: new(Transcript),
		t: t, opt: opt, workDir: t.TempDir(),
	}
	if n.Dir == "" {
		n.Dir = filepath.Join(t.TempDir(), "node")
	}
	t.Cleanup(func() {
		if n.proc != nil {
			n.proc.End()
		}
		n.checkLog(t)
		if t.Failed() && !opt.QuietLog {
			t.Logf("log of %s %s:\n%s", filepath.Base(opt.Binary), n.Name, n.Log.Tail(4000))
		}
	})
	return n
}

// checkLog fails the test if Keelson panicked or the race detector found a race.
func (n *Node) checkLog(t testing.TB) {
	if Target() != Keelson || filepath.Base(n.opt.Binary) == string(Etcd) {
		return
	}
	for _, sign := range []string{"panic:", "fatal error:", "WARNING: DATA RACE"} {
		if _, after, found := strings.Cut(n.Log.String(), sign); found {
			t.Errorf("the log holds %q:\n%.3000s", sign, after)
		}
	}
}

// Args returns the flags that the harness gives to every node, without Options.Args.
func (n *Node) Args() []string {
	args := []string{
		"--name", n.Name,
		"--data-dir", n.Dir,
		"--listen-client-urls", n.URL(), "--advertise-client-urls", n.URL(),
	}
	if n.opt.Datastore != "" {
		args = append(args, "--datastore", n.opt.Datastore)
	} else {
		args = append(args, "--listen-peer-urls", n.PeerURL(), "--initial-advertise-peer-urls", n.AdvertisedURL())
		if !slices.Contains(n.opt.Args, "--join") {
			args = append(args, "--initial-cluster", cmp.Or(n.opt.InitialCluster, n.Name+"="+n.AdvertisedURL()))
		}
	}
	if n.opt.PKI != nil {
		args = append(args, n.opt.PKI.Args()...)
	}
	return args
}

// Launch starts the process and returns at once.
func (n *Node) Launch(t testing.TB) {
	t.Helper()
	if n.proc != nil && !n.proc.Exited() {
		t.Fatal("the node runs already")
	}
	line := append(append([]string{}, n.opt.Prefix...), n.opt.Binary)
	line = append(append(line, n.Args()...), n.opt.Args...)
	p, err := startProc(procSpec{
		path: line[0], args: line[1:], env: append(cleanEnv(), n.opt.Env...), dir: n.workDir,
		out: n.Log, err: n.Log,
	})
	if err != nil {
		t.Fatal(err)
	}
	n.proc = p
}

// WaitReady waits until the node answers /health with 200.
func (n *Node) WaitReady(t testing.TB) {
	t.Helper()
	n.waitFor(t, "/health", startTimeout)
}

// waitFor waits until the node answers a path with 200.
func (n *Node) waitFor(t testing.TB, path string, limit time.Duration) {
	t.Helper()
	err := Poll(limit, func() error {
		if n.proc.Exited() {
			return nil
		}
		_, err := n.Get(path)
		return err
	})
	if err == nil && n.proc.Exited() {
		err = fmt.Errorf("the server ended with exit code %d", n.proc.cmd.ProcessState.ExitCode())
	}
	if err != nil {
		t.Fatalf("wait for %s of %s: %v", path, n.Name, err)
	}
}

// Get requests a path of the node and returns the body. A status other than 200 is an error with the body as its text.
func (n *Node) Get(path string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+path, nil)
	if err != nil {
		return "", err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: n.tls()}}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(string(body))
	}
	return string(body), err
}

// URL returns the client URL.
func (n *Node) URL() string { return n.scheme() + n.ClientAddr }

// PeerURL returns the URL on which the node listens for other members.
func (n *Node) PeerURL() string { return n.scheme() + n.PeerAddr }

// AdvertisedURL returns the URL at which other members reach the node.
func (n *Node) AdvertisedURL() string {
	if n.opt.Advertise != "" {
		return n.scheme() + n.opt.Advertise
	}
	return n.PeerURL()
}

func (n *Node) scheme() string {
	if n.opt.PKI != nil {
		return "https://"
	}
	return "http://"
}

// tls returns the TLS configuration for clients of the node; nil for plain text.
func (n *Node) tls() *tls.Config {
	if n.opt.PKI != nil {
		return n.opt.PKI.Client()
	}
	return nil
}

// AboveDatastore reports whether the node is no member of a cluster, but a server above a SQL database.
func (n *Node) AboveDatastore() bool { return n.opt.Datastore != "" }

// SetBinary replaces the binary and the additional flags from the next start on.
func (n *Node) SetBinary(binary string, args ...string) {
	n.opt.Binary, n.opt.Args = binary, args
}

// Proc returns the running process.
func (n *Node) Proc() *Proc { return n.proc }

// Kill9 kills the node with SIGKILL and waits for its end.
func (n *Node) Kill9(t testing.TB) {
	t.Helper()
	if err := n.proc.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if _, err := n.proc.Wait(stopTimeout); err != nil {
		t.Fatal(err)
	}
}

// Stop stops the node with SIGTERM and returns its exit code, or -1 if the signal itself ended it.
func (n *Node) Stop(t testing.TB) int {
	t.Helper()
	if err := n.proc.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	code, err := n.proc.Wait(stopTimeout)
	if err != nil {
		t.Fatalf("stop the server: %v", err)
	}
	return code
}

// Restart starts a stopped node again and waits until it serves.
func (n *Node) Restart(t testing.TB) {
	t.Helper()
	n.Launch(t)
	n.WaitReady(t)
}
