package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Kind is a product whose server can be tested.
type Kind string

const (
	// Keelson is the product of this repository, the default.
	Keelson Kind = "keelson"
	// Etcd is a real etcd, built from its Go module. Running a test against it proves that the test describes
	// the behaviour of etcd.
	Etcd Kind = "etcd"
)

const (
	// targetEnv selects the server under test.
	targetEnv = "KEELSON_TEST_SERVER"
	// binaryEnv is the path of a server binary to test, such as a release or one with the race detector.
	binaryEnv = "KEELSON_TEST_BINARY"
	// modulePath is the path of the test module; moduleDir finds the module's directory by it.
	modulePath = "github.com/keelson-db/keelson/test"
	// buildTimeout is the timeout of one go build; with a cold cache on a slow machine it takes minutes.
	buildTimeout = 10 * time.Minute
)

// Target returns the kind of server under test, from KEELSON_TEST_SERVER. It also applies to a binary from
// KEELSON_TEST_BINARY.
func Target() Kind {
	if os.Getenv(targetEnv) == string(Etcd) {
		return Etcd
	}
	return Keelson
}

// Binaries holds the paths of the programs that a test run needs.
type Binaries struct {
	Server  string // the server under test
	Etcd    string // a real etcd, for comparisons and to create data directories of etcd
	Etcdctl string // the stock client
	Etcdutl string // etcd's tool for data files
}

// Build builds the binaries once per test process; later calls return the same result.
func Build() (Binaries, error) { return buildOnce() }

// Programs is Build for tests: a failed build ends the test.
func Programs(t testing.TB) Binaries {
	t.Helper()
	b, err := Build()
	if err == nil {
		err = dependOnSources()
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

var buildOnce = sync.OnceValues(buildAll)

func buildAll() (Binaries, error) {
	root, err := moduleDir()
	if err != nil {
		return Binaries{}, err
	}
	bin := filepath.Join(root, "bin")
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return Binaries{}, fmt.Errorf("create the directory for binaries: %w", err)
	}
	// Two test packages may run concurrently. The lock keeps one from starting a binary that the other is
	// writing.
	unlock, err := lockFile(filepath.Join(bin, ".lock"))
	if err != nil {
		return Binaries{}, err
	}
	defer unlock()

	// etcd's programs are built in their own module, with the dependencies that they are released with: part
	// of what clients observe depends on the version of gRPC.
	released := filepath.Join(root, "pins", "etcd")
	b := Binaries{Etcd: filepath.Join(bin, "etcd"), Etcdctl: filepath.Join(bin, "etcdctl"), Etcdutl: filepath.Join(bin, "etcdutl")}
	for out, module := range map[string]string{b.Etcd: "server", b.Etcdctl: "etcdctl", b.Etcdutl: "etcdutl"} {
		if err := buildPinned(released, out, "go.etcd.io/etcd/"+module+"/v3"); err != nil {
			return Binaries{}, err
		}
	}
	b.Server = b.Etcd
	if ready := os.Getenv(binaryEnv); ready != "" {
		b.Server = ready
	} else if Target() == Keelson {
		b.Server = filepath.Join(bin, "keelson")
		if err := goBuild(filepath.Dir(root), b.Server, "./cmd/keelson"); err != nil {
			return Binaries{}, err
		}
	}
	return b, nil
}

// OlderEtcd builds a server of an older minor release of etcd, such as "3.5", and returns its path.
func OlderEtcd(t testing.TB, release string) string {
	t.Helper()
	return buildModule(t, "etcd"+strings.ReplaceAll(release, ".", ""), "go.etcd.io/etcd/server/v3")
}

// Kine builds kine, which serves a part of etcd's API above a SQL database, and returns its path.
func Kine(t testing.TB) string {
	t.Helper()
	return buildModule(t, "kine", "github.com/k3s-io/kine")
}

// buildModule builds a program that has a Go module of its own in a subdirectory, because a module can require only one release of
// etcd.
func buildModule(t testing.TB, name, pkg string) string {
	t.Helper()
	root, err := moduleDir()
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(root, "bin")
	unlock, err := lockFile(filepath.Join(bin, ".lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	out := filepath.Join(bin, name)
	if err := buildPinned(filepath.Join(root, "pins", name), out, pkg); err != nil {
		t.Fatal(err)
	}
	return out
}

// buildPinned builds a program whose source the go.mod in dir pins, unless the binary is newer than that file.
func buildPinned(dir, out, pkg string) error {
	pins, err := os.Stat(filepath.Join(dir, "go.mod"))
	if err != nil {
		return err
	}
	if built, err := os.Stat(out); err == nil && built.ModTime().After(pins.ModTime()) {
		return nil
	}
	return goBuild(dir, out, pkg)
}

// goBuild builds one main package without cgo, as in a release, with additional flags of go build.
func goBuild(dir, out, pkg string, flags ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), buildTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", append(append([]string{"build", "-ldflags=-w", "-pgo=off", "-o", out}, flags...), pkg)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOGC=400") // the compiler is faster with more memory
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, text)
	}
	return nil
}

// moduleDir returns the directory of the test module, which contains the working directory.
func moduleDir() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the working directory: %w", err)
	}
	for {
		text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && strings.HasPrefix(string(text), "module "+modulePath+"\n") {
			return dir, nil
		}
		up := filepath.Dir(dir)
		if up == dir {
			return "", errors.New("no go.mod of " + modulePath + " above the working directory")
		}
		dir = up
	}
}

func lockFile(path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open the build lock: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		f.Close()
		return nil, fmt.Errorf("take the build lock: %w", err)
	}
	return func() { f.Close() }, nil
}
