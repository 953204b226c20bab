package kubernetes

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keelson-db/keelson/test/harness"
	"github.com/keelson-db/keelson/test/harness/runaway"
)

var installed = flag.Bool("installed", false, "Kubernetes is installed in test/bin: run the tests (make kubernetes)")

const (
	// settleTimeout is the timeout for Kubernetes to reach a state, on a busy machine.
	settleTimeout = 5 * time.Minute
	// commandTimeout is the timeout of one call of kubectl or helm.
	commandTimeout = 5 * time.Minute
	// token identifies the administrator.
	token = "administrator"
)

func TestMain(m *testing.M) {
	runaway.Main()
	harness.Main(m, 1)
}

// controlPlane is the control plane of a Kubernetes cluster without nodes.
type controlPlane struct {
	t       *testing.T
	url     string // of the API server
	client  *http.Client
	config  string // kubeconfig file of the administrator
	key     string // file with the key of the service accounts
	running map[string]*harness.Proc
}

// startCluster starts three members with TLS. The binary is the server under test if it is empty.
func startCluster(t *testing.T, binary string) *harness.Cluster {
	t.Helper()
	if !*installed {
		t.Skip("NOT TESTED HERE: Kubernetes; run the tests with: make kubernetes")
	}
	return harness.StartCluster(t, harness.ClusterConfig{TLS: true, Configure: func(_ int, o *harness.Options) {
		if binary != "" {
			o.Binary, o.Args = binary, nil
		}
	}})
}

// startAPIServer starts only the API server on a store: on the given client addresses, or else on all.
func startAPIServer(t *testing.T, store *harness.Cluster, endpoints ...string) *controlPlane {
	t.Helper()
	if len(endpoints) == 0 {
		endpoints = store.Endpoints()
	}
	dir, addr := t.TempDir(), harness.FreeAddr(t)
	k := &controlPlane{
		t: t, url: "https://" + addr, config: filepath.Join(dir, "kubeconfig"), running: map[string]*harness.Proc{},
		client: &http.Client{Transport: &http.Transport{
			TLSClientConfig: store.PKI.Client(), MaxIdleConnsPerHost: clients, ForceAttemptHTTP2: true,
		}},
	}
	tokens, key := filepath.Join(dir, "tokens"), filepath.Join(dir, "accounts.key")
	k.key = key
	writeFile(t, tokens, token+`,admin,1,"system:masters"`)
	writeFile(t, key, serviceAccountKey(t))
	writeFile(t, k.config, fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}],
users: [{name: admin, user: {token: %s}}],
contexts: [{name: test, context: {cluster: test, user: admin}}]}`, k.url, store.PKI.CA, token))

	k.start("kube-apiserver", addr, "--etcd-servers", "https://"+strings.Join(endpoints, ",https://"),
		"--etcd-cafile", store.PKI.CA, "--etcd-certfile", store.PKI.Cert, "--etcd-keyfile", store.PKI.Key,
		"--tls-cert-file", store.PKI.Cert, "--tls-private-key-file", store.PKI.Key, "--token-auth-file", tokens,
		"--authorization-mode", "RBAC", "--service-cluster-ip-range", "10.96.0.0/16",
		"--service-account-issuer", k.url, "--service-account-key-file", key, "--service-account-signing-key-file", key,
		// The service "kubernetes" would need an address that is not loopback.
		"--advertise-address", "192.0.2.1", "--endpoint-reconciler-type", "none")
	k.eventually("the API server is ready", func() error { return k.call(http.MethodGet, "/readyz", nil, nil) })
	return k
}

// startControlPlane starts the control plane on a store and waits until its controllers work.
func startControlPlane(t *testing.T, store *harness.Cluster, endpoints ...string) *controlPlane {
	t.Helper()
	k := startAPIServer(t, store, endpoints...)
	// They exit when they cannot renew their lease in time, and a store may be away for longer on a busy machine.
	patient := []string{"--kubeconfig", k.config, "--leader-elect-lease-duration", "6m", "--leader-elect-renew-deadline", "5m"}
	k.start("kube-controller-manager", harness.FreeAddr(t), append(patient,
		"--service-account-private-key-file", k.key, "--root-ca-file", store.PKI.CA, "--use-service-account-credentials",
		// No kubelet reports that the test's node is alive.
		"--node-monitor-grace-period", "1h")...)
	k.start("kube-scheduler", harness.FreeAddr(t), patient...)
	// The controllers begin to work when all of them have started. Without its store the program exits before that.
	k.eventually("the controllers work", func() error {
		return k.call(http.MethodGet, "/api/v1/namespaces/default/serviceaccounts/default", nil, nil)
	})
	return k
}

// start starts one program of the control plane with the address that it serves.
func (k *controlPlane) start(name, addr string, args ...string) {
	k.t.Helper()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		k.t.Fatal(err)
	}
	args = append(args, "--bind-address", host, "--secure-port", port)
	if name != "kube-apiserver" {
		args = append(args, "--cert-dir", k.t.TempDir())
	}
	p := harness.StartProgram(k.t, program(k.t, name), args...)
	k.running[name] = p
	k.t.Cleanup(func() {
		if k.t.Failed() {
			k.t.Logf("log of %s:\n%s", name, p.Err.Tail(3000))
		}
	})
}

// eventually waits for a state of Kubernetes. It fails if a program of the control plane has exited.
func (k *controlPlane) eventually(what string, check func() error) {
	k.t.Helper()
	harness.Eventually(k.t, settleTimeout, what, func() error {
		k.checkRunning()
		return check()
	})
}

// checkRunning fails the test if a program of the control plane has exited.
func (k *controlPlane) checkRunning() {
	k.t.Helper()
	for name, p := range k.running {
		if p.Exited() {
			k.t.Fatalf("%s has exited", name)
		}
	}
}

// kubectl runs kubectl and returns its output. An exit code other than 0 fails the test.
func (k *controlPlane) kubectl(args ...string) string {
	k.t.Helper()
	return k.run("kubectl", args...)
}

func (k *controlPlane) run(name string, args ...string) string {
	k.t.Helper()
	home := k.t.TempDir()
	r := harness.Run(k.t, commandTimeout, home, []string{"KUBECONFIG=" + k.config, "HOME=" + home}, program(k.t, name), args...)
	if r.Code != 0 {
		k.t.Fatalf("%s %q ends with exit code %d: %s%s", name, args, r.Code, r.Out, r.Err)
	}
	k.checkRunning()
	return r.Out
}

// expect runs kubectl until its output is the expected one.
func (k *controlPlane) expect(want string, args ...string) {
	k.t.Helper()
	k.eventually(strings.Join(args, " "), func() error {
		if got := strings.TrimSpace(k.kubectl(args...)); got != want {
			return errors.New("the output is " + got)
		}
		return nil
	})
}

func program(t *testing.T, name string) string {
	t.Helper()
	return absolute(t, "../../bin/kubernetes/bin/"+name)
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// serviceAccountKey returns a new key that signs the tokens of service accounts.
func serviceAccountKey(t *testing.T) string {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
}
