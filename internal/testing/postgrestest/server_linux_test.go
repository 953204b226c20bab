package postgrestest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestNothingRemains checks that a killed server leaves no shared memory behind.
func TestNothingRemains(t *testing.T) {
	id := 0
	t.Run("server", func(t *testing.T) {
		s := Start(t)
		var ok bool
		if id, ok = sharedMemory(t, s.DataDir()); !ok {
			t.Fatal("the server has no shared memory")
		}
		maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", s.process.Process.Pid))
		if err != nil || strings.Contains(string(maps), "/dev/shm/") {
			t.Errorf("the server has shared memory outside of its directory: %v\n%s", err, maps)
		}
	})
	var description unix.SysvShmDesc
	if _, err := unix.SysvShmCtl(id, unix.IPC_STAT, &description); !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.EIDRM) {
		t.Errorf("the shared memory %d of the killed server is still there: %v", id, err)
	}
}
