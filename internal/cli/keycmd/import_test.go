package keycmd

import (
	"os"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/testing/nodetest"
)

// export writes the keys of app/ to the file f.
func (s *store) export(format string) {
	s.t.Helper()
	s.must(os.WriteFile("f", []byte(s.run("keys export app/ -o "+format, 0)), 0o600))
}

// replace edits the file f.
func (s *store) replace(old, text string) {
	s.t.Helper()
	data, err := os.ReadFile("f")
	s.must(err)
	if !strings.Contains(string(data), old) {
		s.t.Fatalf("%q is not in\n%s", old, data)
	}
	s.must(os.WriteFile("f", []byte(strings.Replace(string(data), old, text, 1)), 0o600))
}

func TestFileCanBeEditedAndImportedAgainAndAgain(t *testing.T) {
	for _, format := range []string{"yaml", "json"} {
		t.Run(format, func(t *testing.T) {
			s := newStore(t, "app/a=one", "app/b=\xff", "other=x")
			s.export(format)
			s.run("keys import f", 0, "nothing to change")
			s.replace("one", "two")
			s.run("keys import f --preview", 0, "change app/a", "one → two")
			s.run("keys import f", cmdline.ExitArguments, "--yes")
			s.holds("app/a=one app/b=\xff other=x")
			s.run("keys import f --yes", 0)
			s.replace("two", "one")
			s.replace("app/b", "app/c")
			s.run("keys import f --yes", 0, "--prune 1")
			s.holds("app/a=one app/b=\xff app/c=\xff other=x")
			s.run("keys import f --yes --prune", 0, "delete app/b")
			s.replace("app/c", "app/b")
			s.run("keys import f --yes --prune", 0)
			s.holds("app/a=one app/b=\xff other=x")
		})
	}
}

func TestImportKeepsNewerChanges(t *testing.T) {
	for name, c := range map[string]struct {
		theirs      clientv3.Op
		compact     bool
		fact, holds string
	}{
		"write":              {clientv3.OpPut("app/b", "theirs"), false, `"app/b" written`, "app/a=one app/b=theirs"},
		"new key":            {clientv3.OpPut("app/c", "theirs"), false, `"app/c" written`, "app/a=one app/b=x app/c=theirs"},
		"deletion":           {clientv3.OpDelete("app/b"), false, `"app/b" deleted`, "app/a=one"},
		"compacted deletion": {clientv3.OpDelete("app/b"), true, `"app/b" deleted`, "app/a=one"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, "app/a=one", "app/b=x")
			s.export("yaml")
			s.replace(`"one"`, "two\n  app/added: new")
			nodetest.Commit(t, s.client, c.theirs)
			if c.compact {
				nodetest.Compact(t, s.client)
			}
			s.run("keys import f --yes --prune", cmdline.ExitError, c.fact)
			s.holds(c.holds)
			s.run("keys import f --yes --prune --force", 0)
			s.holds("app/a=two app/added=new app/b=x")
		})
	}
}

func TestFileWithoutRevisionAlwaysApplies(t *testing.T) {
	s := newStore(t, "app/a=one")
	s.export("yaml")
	s.replace("revision: 2\n", "")
	s.put("app/a=theirs")
	s.run("keys import f --yes", 0)
	s.holds("app/a=one")
}

func TestImportOnlyReadsTheFile(t *testing.T) {
	s := newStore(t, "app/a=one", "app/b=x")
	s.export("yaml")
	s.replace("one", "two")
	before, err := os.ReadFile("f")
	s.must(err)
	s.run("keys import f --yes", 0)
	if after, err := os.ReadFile("f"); err != nil || string(after) != string(before) {
		t.Fatalf("the file is now %s, %v", after, err)
	}

	// The import counts as the file's own change, but not as that of a copy. Later changes count for neither.
	s.replace("two", "three")
	s.must(os.Link("f", "copy"))
	s.run("keys import copy --yes", cmdline.ExitError, `"app/a" written`)
	s.run("keys import f --yes", 0)
	s.put("app/a=theirs", "app/b=theirs")
	s.run("keys import f --yes", cmdline.ExitError, `"app/a" written`, `"app/b" written`, "revision 5")
	s.holds("app/a=theirs app/b=theirs")
}

func TestImportInPartsRepairsFullPrefix(t *testing.T) {
	s := newStore(t)
	s.fill("app/good", 70, "x")
	s.export("yaml")
	nodetest.Commit(t, s.client, clientv3.OpDelete("app/", clientv3.WithPrefix()))
	s.fill("app/junk", 80, "x")
	full := &keelsonpb.SetQuotaRequest{Prefix: []byte("app/"), MaxKeys: new(int64(80))}
	_, err := keelsonpb.NewQuotasClient(s.client.ActiveConnection()).Set(t.Context(), full)
	s.must(err)
	s.run("keys import f --yes --force --prune --in-parts", 0, "150")
}
