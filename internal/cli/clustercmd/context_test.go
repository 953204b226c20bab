package clustercmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/contexts"
	"github.com/keelson-db/keelson/internal/testing/clitest"
)

func TestContexts(t *testing.T) {
	file := filepath.Join(t.TempDir(), "contexts.yaml")
	t.Setenv(contexts.PathVariable, file)
	if err := os.WriteFile(file, []byte("\ufeff# our clusters\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	up := clitest.StartStatusServer(t)
	check := func(line string, want int, says string) {
		t.Helper()
		if code, out, errs := clitest.Run(t, Commands, line); code != want || !strings.Contains(out+errs, says) {
			t.Errorf("%s: exit %d, want %d and %q\n%s%s", line, code, want, says, out, errs)
		}
	}
	check("context add up --endpoints "+up, 0, "It is the current one")
	check("status -o yaml", 0, "endpoint: "+up)
	check("context add up --endpoints a:1", cmdline.ExitArguments, "--replace")
	check("context add x --endpoints a:1 --user ann:secret", cmdline.ExitArguments, "keeps no password")
	check("context add x --endpoints a:1 --cacert /nowhere", cmdline.ExitArguments, "--cacert")
	check("context add x --detect --root "+t.TempDir(), cmdline.ExitError, "not a control-plane node")
	check("context add no --user ann --endpoints "+up, 0, "context use no")
	check("context use nonsense", cmdline.ExitError, "there is no context")
	check("context use no", 0, "The current context is no")
	check("status", cmdline.ExitArguments, "password of ann")
	check("status --endpoints "+up, 0, up) // the context's user is not for other endpoints
	t.Setenv("ETCDCTL_ENDPOINTS", up)
	check("status", 0, up)
	check("context list", 0, "ETCDCTL_ENDPOINTS="+up+" instead")
	t.Setenv("ETCDCTL_USER", "bob")
	check("status --context up", 0, up) // a named context replaces the variables
	check("status --context=", cmdline.ExitArguments, "--context is empty")
	check("context remove no", 0, "None is current")
	check("context list -o json", 0, `{"contexts":[{"name":"up","current":false,"endpoints":["`+up+`"]}]}`)
	if text, err := os.ReadFile(file); err != nil || !strings.Contains(string(text), "# our clusters") {
		t.Errorf("the comment is lost: %s, %v", text, err)
	}
	if err := os.WriteFile(file, []byte("current: gone\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	check("context list", 0, `there is no context "gone"`)
}
