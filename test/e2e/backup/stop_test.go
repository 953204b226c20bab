package backup

import (
	"path/filepath"
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

// TestStoppedClusterIsInTheBackup stops the only member right after a write.
func TestStoppedClusterIsInTheBackup(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.ToSlash(t.TempDir())
	n := startBackup(t, url)
	if _, err := n.Client(t).Put(harness.Ctx(t), "key", "last"); err != nil {
		t.Fatal(err)
	}
	n.Stop(t)
	restored := filepath.Join(t.TempDir(), "restored")
	if r := harness.Run(t, timeout, t.TempDir(), nil, harness.Programs(t).Server, "restore", "--from", url, "--data-dir", restored); r.Code != 0 {
		t.Fatalf("exit code %d\n%s%s", r.Code, r.Out, r.Err)
	}
	checkValue(t, harness.Start(t, harness.Options{Dir: restored}).Client(t), "last")
}
