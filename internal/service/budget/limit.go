package budget

import (
	"cmp"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/dustin/go-humanize"
)

const (
	// MinLimit is the smallest memory limit (bytes).
	MinLimit = 64 << 20
	// maxWorkBytes caps the budget. More work in progress is no faster, and small requests queue behind it.
	maxWorkBytes = 256 << 20
	// waiterBytes is the part of the limit that allows one place in the queue. A waiting call holds up to 80 KiB, so
	// a longer queue would refuse fewer calls and could take more than a sixth of the limit.
	waiterBytes = 512 << 10
	// connectionBytes is the part of the limit that allows one connection, with its buffers and a few streams.
	connectionBytes = 128 << 10
	// assumedMachineBytes stands in for the memory of a machine that does not report it.
	assumedMachineBytes = 8 << 30
)

// Limit is the ceiling for the resident memory of a member (bytes).
type Limit int64

// FindLimit returns the value of --memory-limit or, if that is 0, the limit that the surroundings allow now.
func FindLimit(flag int64) Limit {
	if flag > 0 {
		return Limit(flag)
	}
	// Both are 0 after an error, which means that there is no such limit or that it cannot be read.
	cgroup, _ := memlimit.FromCgroup()
	machine, _ := memlimit.FromSystem()
	runtime := int64(math.MaxInt64)
	if os.Getenv("GOMEMLIMIT") != "" {
		runtime = debug.SetMemoryLimit(-1) // a negative value only asks
	}
	return defaultLimit(machine, min(cmp.Or(cgroup, math.MaxUint64), cgroupHigh(os.DirFS("/"))), runtime)
}

// defaultLimit leaves a quarter of a cgroup to the page cache, and half of a machine to other programs.
func defaultLimit(machine, cgroup uint64, runtime int64) Limit {
	machine = cmp.Or(machine, assumedMachineBytes)
	return Limit(max(min(machine/2, cgroup/4*3, uint64(runtime)), MinLimit))
}

// cgroupHigh returns the lowest memory.high of this process's cgroup and its parents, above which the kernel stalls
// the process. Only cgroup v2 has that setting.
func cgroupHigh(root fs.FS) uint64 {
	const mount = "sys/fs/cgroup"
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // without it, the root group is tried
	_, own, _ := strings.Cut("\n"+string(groups), "\n0::")
	own, _, _ = strings.Cut(own, "\n")
	lowest := uint64(math.MaxUint64)
	for dir := path.Join(mount, own); strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
		text, _ := fs.ReadFile(root, dir+"/memory.high") // a missing file and "max" both mean no limit
		if high, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			lowest = min(lowest, high)
		}
	}
	return lowest
}

// String returns the limit as people write it.
func (l Limit) String() string { return humanize.IBytes(uint64(l)) }

// Quarter is the most that one response may need, that open streams and watchers may take, and that the index of keys
// should take (bytes).
func (l Limit) Quarter() int64 { return int64(l) / 4 }

// work returns the budget for requests and responses (bytes).
func (l Limit) work() int64 { return min(l.Quarter(), maxWorkBytes) }

// Connections returns how many client connections the limit allows.
func (l Limit) Connections() int { return int(min(l/connectionBytes, math.MaxInt32)) }

// WatchQueues returns how many bytes of events may be queued for all watch streams that lag.
func (l Limit) WatchQueues() int64 { return int64(l) / 16 }

// Cache returns the size of a cache that has usual bytes from a limit of 1 GiB on, and for the zero Limit.
func (l Limit) Cache(usual int64) int64 {
	const ample, unit = 1 << 30, 1 << 20
	if l == 0 || l >= ample {
		return usual
	}
	return max(usual*int64(l/unit)/(ample/unit), min(usual, unit))
}
