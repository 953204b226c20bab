package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// cgroupRoot is where Linux mounts the controllers of cgroup v1.
const cgroupRoot = "/sys/fs/cgroup"

// Cgroup is a control group of version 1 for the servers of one test, below the group of the test process.
type Cgroup struct{ dir string }

// NewCgroup creates a group of a controller such as "cpu" or "memory", and removes it when the test ends. Where that
// is not allowed, the test is skipped.
func NewCgroup(t testing.TB, controller string) *Cgroup {
	t.Helper()
	dir, err := createCgroup(controller)
	if err != nil {
		t.Skipf("NOT TESTED HERE: it needs root and the controller %q of cgroup v1: %v", controller, err)
	}
	g := &Cgroup{dir}
	t.Cleanup(func() {
		Eventually(t, SettleTimeout, "the cgroup is removed", func() error {
			g.Release(t)
			return os.Remove(dir)
		})
	})
	return g
}

func createCgroup(controller string) (string, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) == 3 && slices.Contains(strings.Split(fields[1], ","), controller) {
			return os.MkdirTemp(filepath.Join(cgroupRoot, controller, fields[2]), "keelson-test-")
		}
	}
	return "", fmt.Errorf("this process is in no such group: %q", own)
}

// Set writes a number into one of the group's files, such as "memory.limit_in_bytes".
func (g *Cgroup) Set(t testing.TB, file string, value int) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(g.dir, file), []byte(strconv.Itoa(value)), 0); err != nil {
		t.Fatalf("configure the cgroup: %v", err)
	}
}

// Add moves a process into the group.
func (g *Cgroup) Add(t testing.TB, p *Proc) {
	t.Helper()
	g.Set(t, "cgroup.procs", p.Pid())
}

// Release moves the group's processes back into the group of the test process.
func (g *Cgroup) Release(t testing.TB) {
	t.Helper()
	pids, err := os.ReadFile(filepath.Join(g.dir, "cgroup.procs"))
	if err != nil {
		t.Fatalf("list the processes of the cgroup: %v", err)
	}
	for pid := range strings.FieldsSeq(string(pids)) {
		// This fails for a process that has just ended.
		_ = os.WriteFile(filepath.Join(filepath.Dir(g.dir), "cgroup.procs"), []byte(pid), 0)
	}
}
