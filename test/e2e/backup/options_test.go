package backup

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// restoreMode is a set of the kinds of restore.
type restoreMode int

const (
	fileToDirectory restoreMode = 1 << iota
	backupToDirectory
	fileToDatastore
	backupToDatastore
	backupToKeys

	toDirectory = fileToDirectory | backupToDirectory
	toDatastore = fileToDatastore | backupToDatastore
	fromBackup  = backupToDirectory | backupToDatastore | backupToKeys
	anyMode     = toDirectory | toDatastore | backupToKeys
)

// exitArguments is the exit code for flags that do not fit together.
const exitArguments = 128

// restoreOption is a flag of "keelson restore", with those that it needs, and the kinds of restore that accept it.
type restoreOption struct {
	flags string // $NAME is replaced by restoreSource.values
	modes restoreMode
}

func (o restoreOption) name() string { return strings.Fields(strings.ReplaceAll(o.flags, "=", " "))[0] }

func restoreOptions() []restoreOption {
	return []restoreOption{
		{"--encryption-key=$KEY", anyMode}, {"--output=json", anyMode}, {"--work-dir=.", anyMode},
		{"--from=$URL", fromBackup}, {"--at=$AT", fromBackup}, {"--revision=4", fromBackup}, {"--before=$CHANGE", fromBackup},
		{"--cluster=$CLUSTER", fromBackup}, {"--dry-run", fromBackup},
		{"--skip-hash-check", toDirectory | toDatastore}, {"--bump-revision=100 --mark-compacted", toDirectory | toDatastore},
		{"--data-dir=data", toDirectory}, {"--wal-dir=wal", toDirectory}, {"--initial-cluster-token=t", toDirectory},
		{"--encrypt-data --encryption-key=$KEY", toDirectory},
		{"--name=a --initial-cluster=a=http://127.0.0.1:1 --initial-advertise-peer-urls=http://127.0.0.1:1", toDirectory},
		{"--datastore=sqlite:log.db", toDatastore},
		{"--prefix=/app/", backupToKeys}, {"--yes", backupToKeys}, {"--skip-changed", backupToKeys}, {"--command-timeout=1m", backupToKeys},
		{"--endpoints=$ENDPOINT", backupToKeys},
	}
}

// restoreSource is a running server with a backup and a snapshot file. Revision 3 is the put of "change", and 5 the newest.
type restoreSource struct {
	node   *harness.Node
	values map[string]string
}

func newRestoreSource(t *testing.T, key string, encrypted bool) *restoreSource {
	t.Helper()
	url, file := "file://"+filepath.ToSlash(t.TempDir()), filepath.Join(t.TempDir(), "copy.db")
	args := []string{"--backup=" + url}
	if encrypted {
		args = append(args, "--encryption-key="+key)
	}
	n := harness.Start(t, harness.Options{Args: args})
	s := &restoreSource{n, map[string]string{"URL": url, "FILE": file, "KEY": key, "ENDPOINT": n.URL(), "CHANGE": "put of change"}}
	s.must(t, "backup now --endpoints=$ENDPOINT")
	for _, key := range []string{"/app/k", "change", "other", "last"} {
		at := time.Now()
		s.values["AT"] = at.UTC().Format("2006-01-02T15:04:05.000Z")
		for !time.Now().Truncate(time.Millisecond).After(at) { // the put gets a later time
			continue
		}
		if _, err := n.Client(t).Put(harness.Ctx(t), key, "good"); err != nil {
			t.Fatal(err)
		}
	}
	s.must(t, "backup now --endpoints=$ENDPOINT")
	s.must(t, "backup now $FILE --endpoints=$ENDPOINT")
	s.values["CLUSTER"] = strings.Fields(strings.Split(s.must(t, "backup list $URL"), "\n")[1])[0]
	return s
}

func (s *restoreSource) run(t *testing.T, line string) harness.Result {
	t.Helper()
	args := strings.Fields(line)
	for i, arg := range args {
		args[i] = os.Expand(arg, func(name string) string { return s.values[name] })
	}
	return harness.Run(t, timeout, t.TempDir(), nil, harness.Programs(t).Server, args...)
}

func (s *restoreSource) must(t *testing.T, line string) string {
	t.Helper()
	r := s.run(t, line)
	if r.Code != 0 {
		t.Fatalf("keelson %s: exit code %d\n%s%s", line, r.Code, r.Out, r.Err)
	}
	return r.Out
}

// TestRestoreOptionPairs combines each two options of "keelson restore". A pair that a kind of restore accepts must reach the right
// revision there, from an encrypted backup if it has a key. Any other pair must be refused.
func TestRestoreOptionPairs(t *testing.T) {
	t.Parallel()
	keyFile := filepath.Join(t.TempDir(), "key")
	writeKeys(t, keyFile, "a")
	key, options := "file://"+filepath.ToSlash(keyFile), restoreOptions()
	plain, encrypted := newRestoreSource(t, key, false), newRestoreSource(t, key, true)
	checkOptionsAreComplete(t, plain.must(t, "restore --help"), options)
	for i, a := range options {
		for _, b := range options[i+1:] {
			flags, source := a.flags+" "+b.flags, plain
			if strings.Contains(flags, "$KEY") {
				source = encrypted
			}
			modes := a.modes & b.modes
			if modes == 0 || a.name() == "--at" && b.name() == "--revision" {
				if line := restoreLine(a.modes&-a.modes, flags); source.run(t, line).Code != exitArguments {
					t.Errorf("keelson %s is not refused", line)
				}
				continue
			}
			for mode := fileToDirectory; mode <= backupToKeys; mode <<= 1 {
				// The key is tried with each kind of restore, and the others with the first that accepts them.
				if modes&mode != 0 && (i == 0 || mode == modes&-modes) {
					checkRestored(t, source, restoreLine(mode, flags))
				}
			}
		}
	}
	client := encrypted.node.Client(t)
	if _, err := client.Delete(harness.Ctx(t), "/app/", clientv3.WithPrefix()); err != nil {
		t.Fatal(err)
	}
	encrypted.must(t, restoreLine(backupToKeys, "--encryption-key=$KEY --revision=4"))
	if r, err := client.Get(harness.Ctx(t), "/app/k"); err != nil || len(r.Kvs) != 1 {
		t.Errorf("a key was not restored from the encrypted backup: %v, %v", r, err)
	}
}

// checkOptionsAreComplete fails if the help has a flag that is neither an option of the test nor one of all commands.
func checkOptionsAreComplete(t *testing.T, help string, options []restoreOption) {
	t.Helper()
	common := []string{"--help", "--write-out", "--user", "--password", "--cacert", "--cert", "--key", "--insecure-skip-tls-verify", "--context", "--dial-timeout"}
	for _, m := range regexp.MustCompile(`(?m)^ +(?:-., )?(--[a-z-]+)`).FindAllStringSubmatch(help, -1) {
		if !slices.Contains(common, m[1]) && !slices.ContainsFunc(options, func(o restoreOption) bool { return strings.Contains(o.flags, m[1]) }) {
			t.Errorf("%s is missing in restoreOptions", m[1])
		}
	}
}

// restoreLine returns the command for a kind of restore with further flags.
func restoreLine(mode restoreMode, flags string) string {
	line := "restore $FILE"
	if mode&fromBackup != 0 {
		line = "restore --from=$URL"
	}
	switch {
	case mode&toDatastore != 0:
		line += " --datastore=sqlite:log.db"
	case mode == backupToKeys:
		line += " --prefix=/app/ --endpoints=$ENDPOINT --yes"
		if strings.Contains(flags, "--before") && !strings.Contains(flags, "--at") {
			line += " --revision=4" // a script has to say up to where the change is searched
		}
	}
	return line + " " + flags
}

// checkRestored runs a restore and checks the revision that it reports.
func checkRestored(t *testing.T, s *restoreSource, line string) {
	t.Helper()
	want := int64(5)
	switch {
	case strings.Contains(line, "--before"):
		want = 2
	case strings.Contains(line, "--at") || strings.Contains(line, "--revision"):
		want = 4
	}
	if strings.Contains(line, "--bump-revision") && !strings.Contains(line, "--dry-run") {
		want += 100
	}
	r := s.run(t, line)
	right := regexp.MustCompile(fmt.Sprintf(`revision %d\b`, want)).MatchString(r.Out + r.Err)
	if strings.Contains(line, "--output=json") {
		right = json.Valid([]byte(r.Out)) && regexp.MustCompile(fmt.Sprintf(`revision":%d\b`, want)).MatchString(r.Out)
	}
	if r.Code != 0 || !right {
		t.Errorf("keelson %s: exit code %d, want revision %d\n%s%s", line, r.Code, want, r.Out, r.Err)
	}
}
