package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// linkKeelsonAs returns a symbolic link to the binary with the name of one of etcd's programs.
func linkKeelsonAs(t *testing.T, name string) string {
	t.Helper()
	link := filepath.Join(t.TempDir(), name)
	if err := os.Symlink(keelson(t), link); err != nil {
		t.Fatal(err)
	}
	return link
}

// volatile matches text that differs between two runs of one program: times, memory addresses and local ports.
var volatile = regexp.MustCompile(`\d{4}-\d\d-\d\dT[0-9:.]+Z|0x[0-9a-f]+|LocalAddr: '[^']*'`)

// compareOutput runs a command line with two programs and compares exit codes and output.
func compareOutput(t *testing.T, theirs, ours []string, env []string, args ...string) {
	t.Helper()
	run := func(program []string) harness.Result {
		line := append(program[1:len(program):len(program)], args...)
		r := harness.Run(t, time.Minute, t.TempDir(), env, program[0], line...)
		r.Err = volatile.ReplaceAllString(r.Err, "…")
		return r
	}
	if want, got := run(theirs), run(ours); got != want {
		t.Errorf("%s %q:\nexit %d\n%s%s\nwant exit %d\n%s%s", ours, args, got.Code, got.Out, got.Err, want.Code, want.Out, want.Err)
	}
}

// commandLines splits each line of a text into words.
func commandLines(text string) (all [][]string) {
	for line := range strings.Lines(text) {
		all = append(all, strings.Fields(line))
	}
	return all
}

// TestBinaryNamedEtcdctl compares etcdctl commands that need no server. TestEtcdctl compares the others.
func TestBinaryNamedEtcdctl(t *testing.T) {
	t.Parallel()
	keelsonOnly(t, "a real etcd has one name")
	stock, link, command := []string{harness.Programs(t).Etcdctl}, []string{linkKeelsonAs(t, "etcdctl")}, []string{keelson(t), "etcdctl"}
	for _, args := range commandLines(`--help
version
options
help get
mem list --help
completion bash
completion zsh
__complete get --pre
__complete endpoint st
__completeNoDesc mem
nonsense
get --nonsense
get
get a -w nonsense
lease grant x`) {
		compareOutput(t, stock, link, nil, args...)
		compareOutput(t, stock, command, nil, args...)
	}
	compareOutput(t, stock, command, nil)
	compareOutput(t, stock, link, nil)
}

// TestKeyCommandsMatchEtcdctl compares "keelson get" with "etcdctl get" and so on. Help, unknown flags and the log line
// of a refused request differ on purpose: see commandline_test.go.
func TestKeyCommandsMatchEtcdctl(t *testing.T) {
	t.Parallel()
	keelsonOnly(t, "a real etcd has no such commands")
	n := harness.Start(t, harness.Options{})
	for _, step := range commandLines(`put a 1
put a 1 --prev-kv
put ab
put
get a --prefix
get a --prefix -w table
get a -w fields --hex
get a --prefix --keys-only --sort-by CREATE --order DESCEND
get nothing
watch
__complete get --pref
__complete watch a --pr
__completeNoDesc get --pref
del c --prefix`) {
		compareOutput(t, []string{harness.Programs(t).Etcdctl}, []string{keelson(t)}, []string{"ETCDCTL_ENDPOINTS=" + n.ClientAddr}, step...)
	}
}

// TestTheGatewayForwardsClients runs "etcd gateway" in front of a server.
func TestTheGatewayForwardsClients(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	etcd := harness.Programs(t).Etcd
	if onKeelson() {
		etcd = linkKeelsonAs(t, "etcd")
	}
	door := harness.FreeAddr(t)
	p := harness.StartProgram(t, etcd, "gateway", "start", "--endpoints", "127.0.0.1:1,"+n.URL(), "--listen-addr="+door, "--retry-delay", "1h")
	harness.Eventually(t, harness.SettleTimeout, "the gateway is ready", func() error {
		if !p.Err.Contains("ready to proxy client requests") {
			return errors.New(p.Err.String())
		}
		return nil
	})
	for _, step := range []struct{ line, want string }{{"put a 1", "OK\n"}, {"get a", "a\n1\n"}} {
		r := harness.Run(t, time.Minute, t.TempDir(), nil, harness.Programs(t).Etcdctl, append([]string{"--endpoints", door}, strings.Fields(step.line)...)...)
		if r.Out != step.want {
			t.Errorf("%s: exit %d, %s%s", step.line, r.Code, r.Out, r.Err)
		}
	}
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code, err := p.Wait(harness.CallTimeout); err != nil || code != -1 && code != 128+int(syscall.SIGTERM) {
		t.Errorf("after SIGTERM: exit %d, %v", code, err)
	}
}

// TestEtcdutlSnapshotStatus compares "snapshot status" with the stock etcdutl.
func TestEtcdutlSnapshotStatus(t *testing.T) {
	t.Parallel()
	keelsonOnly(t, "a real etcd has one name")
	n := harness.Start(t, harness.Options{})
	for _, line := range commandLines("put a 1\nput b 2\ndel a\nput b 3\nput c 4") {
		n.Ctl(t, line...)
	}
	file := filepath.Join(t.TempDir(), "backup.db")
	n.Ctl(t, "snapshot", "save", file)
	for _, line := range []string{"version", "snapshot status", "snapshot status " + file, "snapshot status -w json " + file, "snapshot status -w fields " + file,
		"snapshot status -w table " + file} {
		compareOutput(t, []string{harness.Programs(t).Etcdutl}, []string{linkKeelsonAs(t, "etcdutl")}, nil, strings.Fields(line)...)
		compareOutput(t, []string{harness.Programs(t).Etcdutl}, []string{keelson(t), "etcdutl"}, nil, strings.Fields(line)...)
	}
}

// TestEtcdutlHashesKeys compares the hashes of both products' snapshots with those of the stock etcdutl.
func TestEtcdutlHashesKeys(t *testing.T) {
	t.Parallel()
	keelsonOnly(t, "it compares the product with etcd")
	stock, ours := []string{harness.Programs(t).Etcdutl}, []string{linkKeelsonAs(t, "etcdutl")}
	// Run the stock etcdutl second: it finishes a compaction in the file.
	same := func(args ...string) { compareOutput(t, ours, stock, nil, args...) }
	for name, binary := range map[string]string{"etcd": harness.Programs(t).Etcd, "keelson": keelson(t)} {
		t.Run(name, func(t *testing.T) {
			n := harness.Start(t, harness.Options{Binary: binary})
			same("hashkv", saveSnapshot(t, n.Client(t)))
			for _, line := range commandLines("put a 1\nput b 2\nput a 3\ndel b\nput c 4\ncompact 5\ndel a\ndel c") {
				n.Ctl(t, line...)
			}
			for _, rev := range []string{"0", "4", "5", "6", "7", "8", "9"} {
				same("hashkv", saveSnapshot(t, n.Client(t)), "--rev", rev)
			}
			// The only key is deleted and put again in one revision.
			put := must(n.Client(t).Put(harness.Ctx(t), "e", "1"))(t)
			must(n.Client(t).Compact(harness.Ctx(t), put.Header.Revision))(t)
			must(n.Client(t).Txn(harness.Ctx(t)).Then(clientv3.OpDelete("a", clientv3.WithFromKey()), clientv3.OpPut("e", "2")).Commit())(t)
			same("hashkv", saveSnapshot(t, n.Client(t)))
			compact, rev, _ := fillStore(t, n.Client(t))
			for _, at := range []int64{compact - 1, compact, compact + 1, rev} {
				same("hashkv", saveSnapshot(t, n.Client(t)), "--rev", fmt.Sprint(at))
			}
			file := saveSnapshot(t, n.Client(t))
			for _, format := range []string{"simple", "fields", "json", "table"} {
				same("hashkv", file, "-w", format)
			}
		})
	}
}

// TestEtcdutlRestoresSnapshots runs one restore command with both tools and compares servers on the results.
func TestEtcdutlRestoresSnapshots(t *testing.T) {
	t.Parallel()
	keelsonOnly(t, "it compares the product with etcd")
	n := harness.Start(t, harness.Options{})
	for _, line := range commandLines("put a 1\nput b 2\ndel a") {
		n.Ctl(t, line...)
	}
	args := []string{"snapshot", "restore", saveSnapshot(t, n.Client(t)), "--name", "n2", "--initial-cluster", "n2=" + n.PeerURL(),
		"--initial-advertise-peer-urls", n.PeerURL(), "--initial-memory-map-size", "1000000", "--bump-revision=10", "--mark-compacted"}
	n.Stop(t)
	answers := func(tool, server string) []string {
		dir := t.TempDir()
		if r := harness.Run(t, restoreTimeout, dir, nil, tool, args...); r.Code != 0 {
			t.Fatalf("%s %q: exit %d\n%s%s", tool, args, r.Code, r.Out, r.Err)
		}
		return writeAndDescribe(t, server, filepath.Join(dir, "n2.etcd"), "n2", n.PeerAddr)
	}
	want, got := answers(harness.Programs(t).Etcdutl, harness.Programs(t).Etcd), answers(linkKeelsonAs(t, "etcdutl"), keelson(t))
	if !slices.Equal(want, got) {
		t.Errorf("an etcd answers\n%q\nand Keelson\n%q", want, got)
	}
}

// TestEtcdutlCompletesCommands checks the shell completion.
func TestEtcdutlCompletesCommands(t *testing.T) {
	t.Parallel()
	keelsonOnly(t, "the stock one has other scripts")
	program := linkKeelsonAs(t, "etcdutl")
	for _, step := range []struct{ line, want string }{
		{"completion bash", "__start_etcdutl"},
		{"completion zsh", "#compdef etcdutl"},
		{"__complete snapshot re", "restore\t"},
		{"__complete snapshot status -w ta", "table\n"},
	} {
		r := harness.Run(t, time.Minute, t.TempDir(), nil, program, strings.Fields(step.line)...)
		if r.Code != 0 || !strings.Contains(r.Out, step.want) {
			t.Errorf("%s: exit %d, %q is missing in\n%s%s", step.line, r.Code, step.want, r.Out, r.Err)
		}
	}
}

// TestEtcdutlDefragAndMigrate runs commands that Keelson's data directories do not need.
func TestEtcdutlDefragAndMigrate(t *testing.T) {
	t.Parallel()
	keelsonOnly(t, "a real etcd needs it")
	stopped := func(binary string) string {
		n := harness.Start(t, harness.Options{Binary: binary})
		n.Stop(t)
		return n.Dir
	}
	ours, theirs := stopped(keelson(t)), stopped(harness.Programs(t).Etcd)
	program := linkKeelsonAs(t, "etcdutl")
	for _, step := range []struct {
		args     []string
		code     int
		out, err string
	}{
		{[]string{"defrag", "--data-dir", ours}, 0, "Nothing to do", ""},
		{[]string{"defrag", "--data-dir", theirs, "--timeout", "1s"}, 0, "which Keelson imports when a server is started on it", ""},
		{[]string{"defrag", "--data-dir", t.TempDir()}, 1, "", "neither the data of Keelson nor that of an etcd"},
		{[]string{"defrag"}, 128, "", "--data-dir is missing"},
		{[]string{"migrate", "--data-dir", ours, "--target-version", "3.6"}, 1, "", "keelson export --data-dir DIR --to NEW-DIR --version 3.6"},
	} {
		r := harness.Run(t, time.Minute, t.TempDir(), nil, program, step.args...)
		if r.Code != step.code || !strings.Contains(r.Out, step.out) || !strings.Contains(r.Err, step.err) || (r.Out == "") != (step.out == "") {
			t.Errorf("%q: exit %d\n%s%s\nwant exit %d\n%s%s", step.args, r.Code, r.Out, r.Err, step.code, step.out, step.err)
		}
	}
}
