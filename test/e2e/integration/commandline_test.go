package integration

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// commandLine runs command lines of the binary in a shell, with a file of contexts of its own.
type commandLine struct{ env []string }

func newCommandLine(t *testing.T, n *harness.Node) commandLine {
	t.Helper()
	if !onKeelson() {
		t.Skip("etcd has no such command line")
	}
	return commandLine{[]string{
		"K=" + harness.Programs(t).Server, "URL=" + n.URL(), "TZ=UTC", "KEELSON_CONTEXTS_FILE=" + filepath.Join(t.TempDir(), "contexts.yaml"),
	}}
}

// check compares the exit code, and matches standard output followed by standard error.
func (l commandLine) check(t *testing.T, line string, code int, pattern string) {
	t.Helper()
	r := harness.Run(t, time.Minute, "", l.env, "/bin/sh", "-c", line)
	if r.Code != code || !regexp.MustCompile("(?s)"+pattern).MatchString(r.Out+r.Err) {
		t.Errorf("%s: exit code %d, want %d and %s\n%s%s", line, r.Code, code, pattern, r.Out, r.Err)
	}
}

func TestCommandsBehaveAlike(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--bcrypt-cost=4"}})
	l := newCommandLine(t, n)
	l.check(t, "$K --endpoints $URL put k v", 0, `^OK\n$`)
	l.check(t, "$K --insecure-skip-tls-verify --endpoints $URL -o yaml history k", 0, `revision: 2\n`)
	l.check(t, "KEELSON_ENDPOINTS=$URL $K etcdctl get k", 0, `^k\nv\n$`)
	l.check(t, "ETCDCTL_ENDPOINTS=unix:///nowhere $K get k --endpoints $URL", 0, `^k\nv\n$`)
	l.check(t, "$K context add test --endpoints $URL && $K etcdctl get k", 0, `\nk\nv\n$`)
	l.check(t, "$K get k -o json", 0, `^{"header".*"key":"aw==".*}\n$`)
	l.check(t, "$K get -o yaml -- k", 0, `^revision: 2\n.*key: k\n.*value: v\n$`)
	l.check(t, "ETCDCTL_WRITE_OUT=fields $K get k", 0, `"Key" : "k"`)
	l.check(t, "$K endpoint status -w json", 0, `^\[{"Endpoint":"[^"]*","Status":[^\n]*}\]\n$`)
	l.check(t, "$K get --help", 0, `keelson get .*--at .*--endpoints`)
	l.check(t, "$K --help", 0, `\n  elect .*\n  lease .*\n  lock .*\n  role .*\n  user `)
	l.check(t, "$K __complete lease gr", 0, `^grant\t`)
	l.check(t, "$K get k --prefx", 1, `did you mean --prefix`)
	l.check(t, "$K lease nonsense", 1, `no command "keelson lease nonsense"`)
	l.check(t, "$K compact x", 1, `not a revision`)
	l.check(t, "$K lease grant x", 128, `not a duration`)
	l.check(t, "ETCDCTL_COMMAND_TIMEOUT=x $K get k", 0, `^k\nv\nETCDCTL_COMMAND_TIMEOUT is ignored`)
	l.check(t, "$K lease gr 30s", 0, `TTL\(30s\)`)
	l.check(t, "$K lease grant 1d -o yaml", 0, `\nTTL: 86400\n`)
	l.check(t, "$K lock --ttl 1m job -- $K get k", 0, `^k\nv\n$`)
	l.check(t, "$K get k --rev 3,631", 1, `^Error: [^\n]*future revision\n$`)
	l.check(t, "$K get k --rev 3,631 -o yaml", 1, `^Error: [^\n]*future revision\n$`)
	l.check(t, "$K undo 3,631 --yes", 1, `does not exist yet`)

	l.check(t, "$K user add root:secret && $K user add ann:pw && $K user grant-role root root && $K auth enable", 0, `Enabled`)
	for command, usageCode := range map[string]int{"get k": 1, "history k": 128} {
		l.check(t, "echo secret | $K --user root "+command, 0, `v\n$`)
		l.check(t, "$K "+command+" --user root --password secret", 0, `v\n$`)
		l.check(t, "KEELSON_USER=root ETCDCTL_PASSWORD=secret $K "+command, 0, `v\n$`)
		l.check(t, "$K "+command+" --user root", usageCode, `password of root is missing`)
		l.check(t, "$K "+command+" --user ann:pw", 1, `^Error: [^\n]*permission denied[^\n]*\n$`)
	}
	l.check(t, `printf 'secret\nvalue' | $K put in --user root && $K get in --user root:secret`, 0, `^OK\nin\nvalue\n$`)
}

func TestPutWithConditionsAndGetAtATime(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	l := newCommandLine(t, n)
	l.env = append(l.env, "KEELSON_ENDPOINTS="+n.URL())
	l.check(t, "$K put a/1 one --if-absent", 0, `^OK\n$`)
	l.check(t, "$K put a/1 two --if-absent --ttl 1h", 1, `nothing was written.*revision 2`)
	l.check(t, "$K lease list", 0, `found 0 leases`)
	l.check(t, "$K put a/2 two --if-revision 2", 1, `does not exist`)
	l.check(t, "$K put a/1 two --if-revision 0", 128, `--if-absent`)
	l.check(t, "$K put a/1 two --if-revision 2 --prev-kv", 0, `^OK\na/1\none\n$`)
	l.check(t, "printf x | $K put a/2 --ttl 1d && $K lease timetolive $($K lease list | tail -1) --keys", 0, `TTL\(86400s\).*\[a/2\]`)

	at := time.Now().UTC()
	l.check(t, "$K del a/2", 0, `1`) // starting the process takes the clock past the millisecond
	c, ctx := n.Client(t), harness.Ctx(t)
	must(c.Put(ctx, "a/1", "three"))(t)
	last := must(c.Put(ctx, "a/3", "new"))(t)
	get := "$K get a/ --prefix --at '" + at.Format("2006-01-02 15:04:05.000") + " UTC'"
	l.check(t, get, 0, `^a/1\ntwo\na/2\nx\n".*" is .* \+0000 UTC\.\n$`)
	must(c.Compact(ctx, last.Header.Revision, clientv3.WithCompactPhysical()))(t)
	l.check(t, get, 0, `^a/1\ntwo\na/2\nx\n"`)
	l.check(t, get+" --limit 1 --print-value-only", 0, `^two\n"`)
	l.check(t, "$K get a/1 --at 2999-01-01T18:41:29", 128, `in the future`)
	l.check(t, "$K diff 1w", 0, `a/3.*\+0000 UTC`)
	l.check(t, "$K diff '2020-12-25 18:00' a/", 0, `a/3.*2020-12-25 18:00:00 \+0000 UTC`)

	must(c.Put(ctx, "/registry/configmaps/default/c", "k8s\x00\n\x0f\n\x02v1\x12\tConfigMap\x12\x05\n\x03\n\x01c"))(t)
	l.check(t, "$K get /registry/ --prefix -o yaml", 0, `object:\n.*kind: ConfigMap\n.*name: c\n`)
}

func TestContextOfAControlPlaneNode(t *testing.T) {
	t.Parallel()
	pki := harness.NewPKI(t)
	n := harness.Start(t, harness.Options{PKI: pki})
	l, root := newCommandLine(t, n), t.TempDir()
	dir := filepath.Join(root, "etc/kubernetes/manifests")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	flags := []string{"--etcd-servers=" + n.URL()}
	for name, file := range map[string]string{"cafile": pki.CA, "certfile": pki.Cert, "keyfile": pki.Key} {
		if err := os.Symlink(file, filepath.Join(root, name)); err != nil {
			t.Fatal(err)
		}
		flags = append(flags, "--etcd-"+name+"=/"+name)
	}
	manifest := "spec:\n  containers:\n  - command:\n    - " + strings.Join(flags, "\n    - ")
	if err := os.WriteFile(filepath.Join(dir, "kube-apiserver.yaml"), []byte(manifest), 0o600); err != nil {
		t.Fatal(err)
	}
	l.check(t, "$K context add node --detect --root "+root, 0, `kubeadm.*current`)
	l.check(t, "$K put k v && $K etcdctl get k && $K history k", 0, `^OK\nk\nv\nREVISION`)
}
