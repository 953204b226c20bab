package backup

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keelson-db/keelson/test/harness"
)

// TestTimeAfterTheEnd restores the moment after a member was killed. A warning or an error must say that the backup ends before it.
func TestTimeAfterTheEnd(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.ToSlash(t.TempDir())
	startBackup(t, url).Kill9(t)
	r := harness.Run(t, timeout, t.TempDir(), nil, harness.Programs(t).Server, "restore", "--from", url, "--data-dir", "restored",
		"--at", time.Now().Format("2006-01-02 15:04:05.000000"))
	if !strings.Contains(r.Err, "the backup ends at") {
		t.Errorf("exit code %d\n%s%s", r.Code, r.Out, r.Err)
	}
}
