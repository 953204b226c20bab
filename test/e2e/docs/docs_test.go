// Package docs runs the commands of the documentation as a newcomer pastes them.
package docs

import (
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keelson-db/keelson/test/harness"
)

func TestMain(m *testing.M) { harness.Main(m, 3) }

// pageTimeout is the timeout of all commands of one page. They take less than a minute.
const pageTimeout = 5 * time.Minute

// notRun lists commands that the test leaves out, by their first words, with the reason.
var notRun = map[string]string{
	"make test": "it is what runs this test",
}

// prompts has the commands that cannot run as they are, mostly because they wait for an answer at the terminal.
var prompts = strings.NewReplacer(
	"etcdctl user add root", "etcdctl user add root --new-user-password PASSWORD",
	"keelson import --from", "keelson import --finish-when-idle 100ms --from",
	"keelson recover", "keelson recover --yes",
	"make run", "./keelson", // the sandbox has no Go; the test harness has built the same binary
)

//go:embed sandbox.sh
var sandbox string

// TestCommands runs every sh block of a page, in order, in one shell. Every command must succeed. Servers
// continue in the background, as in a terminal of their own. What a reader has already done before a block, such as
// stopping a server, stands above it in a comment <!-- before: ... -->.
func TestCommands(t *testing.T) {
	if harness.Target() != harness.Keelson {
		t.Skip("the pages describe Keelson")
	}
	pages, err := filepath.Glob("../../../docs/guide/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("find the pages of the guide: %v, %v", pages, err)
	}
	for _, page := range append(pages, "../../../README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		commands := script(string(text))
		if commands == "" {
			continue
		}
		t.Run(filepath.Base(page), func(t *testing.T) {
			t.Parallel()
			runPage(t, commands)
		})
	}
}

var (
	block = regexp.MustCompile("(?ms)^ *<!-- before:(.*?)-->|^ *```sh$(.*?)^ *```$")
	// server matches the commands that keep running.
	server = regexp.MustCompile(`^(\./)?keelson( --| join |\s*$|\s+#)|^etcd --`)
	// watch matches the requests that do not end.
	watch = regexp.MustCompile(`^curl .*[?&]watch\b`)
)

// script returns a shell script with the commands of a page. It waits for servers that were started before it runs
// the next command or block.
func script(page string) string {
	var s strings.Builder
	starting := false
	await := func() {
		if starting {
			s.WriteString("await_servers\n")
		}
		starting = false
	}
	for _, m := range block.FindAllStringSubmatch(page, -1) {
		for _, command := range strings.Split(strings.ReplaceAll(m[1]+m[2], "\\\n", ""), "\n") {
			switch command = prompts.Replace(strings.TrimSpace(command)); {
			case command == "" || isNotRun(command):
			case server.MatchString(command):
				s.WriteString("serve " + command + "\n")
				starting = true
			case watch.MatchString(command):
				s.WriteString("observe " + command + "\n")
			default:
				await()
				s.WriteString(command + "\n")
				starting = strings.HasPrefix(command, "member ")
			}
		}
		if m[2] != "" {
			await()
		}
	}
	return s.String()
}

func isNotRun(command string) bool {
	for words := range notRun {
		if strings.HasPrefix(command, words) {
			return true
		}
	}
	return false
}

// runPage runs a script in namespaces of its own: sandbox.sh describes what it finds there.
func runPage(t *testing.T, script string) {
	t.Helper()
	namespaces := []string{"--map-root-user", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"}
	for _, tool := range []string{"bash", "curl", "ip", "jq", "openssl", "unshare"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("NOT TESTED HERE: the commands need %s: %v", tool, err)
		}
	}
	probe := append(namespaces, "sh", "-c", "ip link set lo up && mount --rbind /mnt /mnt")
	if r := harness.Run(t, pageTimeout, "", nil, "unshare", probe...); r.Code != 0 {
		t.Skipf("NOT TESTED HERE: the commands need network, mount and process namespaces: %s", r.Err)
	}
	bins := harness.Programs(t)
	dir := t.TempDir()
	for name, path := range map[string]string{"keelson": bins.Server, "etcd": bins.Etcd, "etcdctl": bins.Etcdctl} {
		if err := os.Symlink(path, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	// The shell prints each command before it runs it, so the output ends with the one that has failed.
	text := sandbox + "set -v\n" + script
	if err := os.WriteFile(filepath.Join(dir, "page.sh"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := harness.Run(t, pageTimeout, dir, nil, "unshare", append(namespaces, "bash", "page.sh")...); r.Code != 0 {
		t.Errorf("exit code %d after\n%s", r.Code, r.Out[max(0, len(r.Out)-4000):])
	}
}
