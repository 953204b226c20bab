package cli

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/testing/clitest"
)

func TestErrorsSayWhatToDo(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections and never sends anything
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	nobody := closed.Addr().String()
	closed.Close()
	own := t.TempDir()
	if err := os.MkdirAll(filepath.Join(own, clitest.StateDir), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		line string
		code int
		says string
	}{
		{"get a --endpoints " + nobody, cmdline.ExitConnection, "start it again with its usual flags"},
		{"put a 1 --endpoints http://" + nobody, cmdline.ExitConnection, "connection refused"},
		{"watch a --endpoints " + nobody, cmdline.ExitConnection, "--endpoints HOST:PORT"},
		{"status --endpoints " + nobody, cmdline.ExitConnection, "no server responds at"},
		{"status --command-timeout 200ms --endpoints " + silent.Addr().String(), cmdline.ExitConnection, "--command-timeout"},
		{"status a", cmdline.ExitArguments, "keelson status --help"},
		{"history", cmdline.ExitArguments, "the command is: keelson history KEY [flags]\n"},
		{"status -w xml", cmdline.ExitArguments, "simple, json or yaml"},
		{"status --command-timeout 0s", cmdline.ExitArguments, "--command-timeout"},
		{"nonsense --cluster", cmdline.ExitArguments, `there is no command "keelson nonsense"`},
		{"gte a", cmdline.ExitArguments, `there is no command "keelson gte"; did you mean get?`},
		{"status --clustre", cmdline.ExitArguments, "unknown flag: --clustre; did you mean --cluster?"},
		{"import --check " + own, cmdline.ExitArguments, "holds the data of Keelson, which needs no import"},
		{"member list --endpoints " + clitest.StartStatusServer(t), cmdline.ExitError, "Error: unknown service etcdserverpb.Cluster"},
		{"dump nonsense", cmdline.ExitArguments, "log or state"},
		{"dump --data-dir /nowhere/at/all", cmdline.ExitArguments, "with --data-dir"},
	} {
		code, out, errs := runCommand(t, step.line)
		if code != step.code || !strings.Contains(errs, step.says) || out != "" {
			t.Errorf("keelson %s: exit %d, want %d and %q\n%s%s", step.line, code, step.code, step.says, out, errs)
		}
	}
}

// runCommand runs a command line of the whole binary.
func runCommand(t *testing.T, line string) (code int, stdout, stderr string) {
	t.Helper()
	return clitest.RunRoot(t, newRoot(), line)
}
