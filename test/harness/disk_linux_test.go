package harness

import (
	"os/exec"
	"testing"
)

// TestDiskEndsDespiteACopyOfItsMount lets a program copy all mounts, as other tests do at any time. Removing the disk
// must not wait for that program, or this test would hang.
func TestDiskEndsDespiteACopyOfItsMount(t *testing.T) {
	if err := exec.Command("unshare", "--mount", "true").Run(); err != nil {
		t.Skipf("NOT TESTED HERE: it needs a mount namespace: %v", err)
	}
	t.Run("disk", func(inner *testing.T) {
		NewDisk(inner)
		StartProgram(t, "unshare", "--mount", "sh", "-c", "echo copied; exec cat").WaitOut(inner, "copied")
	})
}
