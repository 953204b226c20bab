package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/cli/clientcmd"
	"github.com/keelson-db/keelson/internal/testing/clitest"
)

func TestEtcdctlGetsKeelsonsVariables(t *testing.T) {
	addr := clitest.StartStatusServer(t)
	for _, c := range []struct{ ours, theirs, flags, want string }{
		{addr, "", "", addr},
		{addr, "127.0.0.1:1", "", addr},
		{"", addr, "", addr},
		{"127.0.0.1:1", "", "--endpoints " + addr, ""}, // etcdctl refuses a flag together with its variable
	} {
		t.Setenv("KEELSON_ENDPOINTS", c.ours)
		t.Setenv("ETCDCTL_ENDPOINTS", c.theirs)
		err := clientcmd.PrepareEtcdctl(strings.Fields("a " + c.flags))
		if got := os.Getenv("ETCDCTL_ENDPOINTS"); err != nil || got != c.want {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

// TestUnlistedCommands checks that etcdctl's commands are found without the word etcdctl, whatever flags follow.
func TestUnlistedCommands(t *testing.T) {
	for _, line := range []string{"endpoint status --cluster", "auth status", "snapshot save --endpoints a:1 f"} {
		args := strings.Fields(line)
		c, rest, err := newRoot().Find(args)
		if err != nil || c.Name() != args[0] || len(rest) != len(args)-1 || !c.Hidden || !c.DisableFlagParsing {
			t.Errorf("keelson %s finds %q with the arguments %q: %v", line, c.Name(), rest, err)
		}
	}
}
