package keycmd

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/testing/clitest"
	"github.com/keelson-db/keelson/internal/testing/nodetest"
)

// store is a real server. The test runs in an empty directory.
type store struct {
	t      *testing.T
	addr   string
	client *clientv3.Client
}

func newStore(t *testing.T, pairs ...string) *store {
	t.Helper()
	s := &store{t: t}
	s.addr, s.client = nodetest.Start(t)
	t.Chdir(t.TempDir())
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", "")
	s.put(pairs...)
	return s
}

func (s *store) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// put writes keys that are given as key=value.
func (s *store) put(pairs ...string) {
	s.t.Helper()
	var ops []clientv3.Op
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		ops = append(ops, clientv3.OpPut(key, value))
	}
	nodetest.Commit(s.t, s.client, ops...)
}

// fill writes n keys with a prefix.
func (s *store) fill(prefix string, n int, value string) {
	s.t.Helper()
	for i := 0; i < n; {
		var pairs []string
		for ; i < n && len(pairs) < 50; i++ {
			pairs = append(pairs, fmt.Sprintf("%s%04d=%s", prefix, i, value))
		}
		s.put(pairs...)
	}
}

// holds checks all keys of the store. Those with a lease end with *.
func (s *store) holds(want string) {
	s.t.Helper()
	r, err := s.client.Get(s.t.Context(), "", clientv3.WithPrefix())
	s.must(err)
	var pairs []string
	for _, kv := range r.Kvs {
		pair := fmt.Sprintf("%s=%s", kv.Key, kv.Value)
		if kv.Lease != 0 {
			pair += "*"
		}
		pairs = append(pairs, pair)
	}
	if got := strings.Join(pairs, " "); got != want {
		s.t.Fatalf("the store holds %q, want %q", got, want)
	}
}

// run checks the exit code of a command and facts in what it prints, and returns its standard output.
func (s *store) run(line string, want int, facts ...string) string {
	s.t.Helper()
	code, out, errs := clitest.Run(s.t, Commands, line+" --command-timeout 1m --endpoints "+s.addr)
	if code != want {
		s.t.Fatalf("keelson %s: exit %d, want %d\n%s%s", line, code, want, out, errs)
	}
	clitest.CheckFacts(s.t, out+errs, facts...)
	return out
}

func TestList(t *testing.T) {
	s := newStore(t, "app/a=123", "app/s/b=1", "app/s/c=12", "apq=", "\xff/\x1b=x")
	s.run("ls", 0, "3 6 app/", "1 0 apq")
	s.run("tree app/", 0, "1 3 app/a", "2 3 app/s/", "1 1 b", "1 2 c")
	s.run("ls app/ --limit 1", 0, "app/a", "more --limit")
	s.run("ls none/", 0, "no such keys")
	if out := s.run("ls \xff -o json", 0); out != `[{"key_base64":"/y8b","keys":1,"bytes":1}]`+"\n" {
		t.Errorf("a binary key: %s", out)
	}
}

func TestListCountsWhatItDoesNotRead(t *testing.T) {
	s := newStore(t, "k/c=1", "k/e/x=12")
	s.fill("k/a/", pageKeys+30, strings.Repeat("x", 20<<10))
	s.fill("k/b/", pageKeys+70, strings.Repeat("x", 20<<10))
	s.fill("k/d/", 90, "x")
	s.run("tree k/ --depth 1", 0, "530 k/a/", "570 ≥ k/b/", "1 1 k/c", "90 ≥ k/d/", "1 2 k/e/")
	s.run("tree --depth 2", 0, "1192 ≥ k/", "570 ≥ b/")
}

func TestCopyAndMove(t *testing.T) {
	s := newStore(t, "a/1=x", "b/2=old")
	lease, err := s.client.Grant(t.Context(), 3600)
	s.must(err)
	nodetest.Commit(t, s.client, clientv3.OpPut("a/2", "y", clientv3.WithLease(lease.ID)))
	s.run("mv --prefix a/ b/", cmdline.ExitError, `"b/2" exists`)
	s.run("mv --prefix a/ a/b/", cmdline.ExitArguments, "overlap")
	s.run("mv a/ c/", cmdline.ExitError, "--prefix")
	s.holds("a/1=x a/2=y* b/2=old")
	s.run("mv --prefix --force a/ b/", 0, "2 revision 4")
	s.run("cp b/1 c", 0)
	s.holds("b/1=x b/2=y* c=x")

	s.fill("many/", 2*partChanges+1, "v")
	s.run("mv --prefix many/ moved/", cmdline.ExitError, "nothing --in-parts")
	s.run("mv --prefix many/ moved/ --in-parts", 0, "121")
	s.run("ls m", 0, "121 moved/")
	s.run("ls many/", 0, "no such keys")
}

// TestWritesDependOnWhatWasRead changes a key between a command's read and its write.
func TestWritesDependOnWhatWasRead(t *testing.T) {
	s := newStore(t, "a=1")
	x := &cmdline.Connection{Client: s.client, Endpoints: []string{s.addr}, Timeout: cmdline.DefaultTimeout * 20}
	was, err := read(t.Context(), x, "a", false)
	s.must(err)
	s.put("a=theirs")
	changes := []*change{new(change).write(put("b", "mine", nil), nil), new(change).write(put("a", "mine", nil), was.keys["a"])}
	if _, err := apply(t.Context(), x, changes, false); err == nil {
		t.Error("the write has succeeded")
	}
	s.holds("a=theirs")
}

func TestEdit(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the editors of this test need a shell")
	}
	s := newStore(t, "a=1", "binary=\x00")
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("VISUAL", "echo 2 >")
	s.run("edit a", 0, "1 revision 3")
	s.run("edit a", 0, "nothing to change")
	s.run("edit binary", cmdline.ExitError, "is binary")
	t.Setenv("VISUAL", `f() { echo mine >"$1"; false; }; f`)
	s.run("edit a", cmdline.ExitError, "editor failed", "Your text")
	s.holds("a=2 binary=\x00")
	left, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(left) != 1 {
		t.Fatalf("files left: %v, %v", left, err)
	}
	if text, err := os.ReadFile(left[0]); string(text) != "mine\n" {
		t.Errorf("the file has %q, %v", text, err)
	}
}
