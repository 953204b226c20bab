package doctor

import (
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// TestBackupProblemsNeedNoLag reports a backup that cannot be restored although it lacks no write.
func TestBackupProblemsNeedNoLag(t *testing.T) {
	for id, b := range map[string]*keelsonpb.BackupStatus{
		"backup-failing":       {Writing: true, Problem: "the reason"},
		"backup-undecryptable": {Writing: true, MissingKey: "the reason"},
	} {
		f := &Facts{Members: []*Member{{}}}
		f.backUp(b)
		if found := checkBackups(f); len(found) != 1 || found[0].ID != id || !strings.Contains(found[0].Happened, "the reason") {
			t.Errorf("found %+v, want %s", found, id)
		}
	}
}
