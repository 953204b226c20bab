package budget

import (
	"math"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// MinLimit is the smallest memory limit (bytes).
	MinLimit = 64 << 20
	// assumedMachineBytes stands in for the memory of a machine that does not report it.
	assumedMachineBytes = 8 << 30
	// programBytes is the resident memory that the Go runtime does not manage, mostly the program's code.
	programBytes = 32 << 20
	// minGarbageBytes is the least that the heap may grow between two collections.
	minGarbageBytes = 12 << 20
	// waiterBytes is what a waiting request holds: its goroutine, and what the client may send before it is admitted.
	waiterBytes = 80 << 10
	// connectionBytes is the part of the limit that allows one client connection.
	connectionBytes = 128 << 10
	// The capacities of the pools do not grow beyond these sizes, because more work in flight only adds delay (bytes).
	maxRequestsBytes, maxReadsBytes, maxWatchesBytes = 16 << 20, 192 << 20, 128 << 20
)

// Plan divides a memory limit. About half of it stays free for the index, connections and the garbage collector.
type Plan struct {
	// Limit is the ceiling for the resident memory of the process (bytes).
	Limit int64
	// Explicit is set if the operator has chosen the limit. Then it is strict about connections, calls and single responses.
	Explicit bool
}

// NewPlan returns the plan for a limit. For 0 it takes three quarters of the cgroup's limit or half of the machine's
// memory, whichever is less.
func NewPlan(limit int64) Plan {
	if limit > 0 {
		return Plan{Limit: limit, Explicit: true}
	}
	// Both are 0 after an error, which means that there is no such limit or that it cannot be read.
	cgroup, _ := memlimit.FromCgroup()
	machine, _ := memlimit.FromSystem()
	return Plan{Limit: defaultLimit(cgroup, machine)}
}

func defaultLimit(cgroup, machine uint64) int64 {
	if machine == 0 {
		machine = assumedMachineBytes
	}
	limit := machine / 2
	if cgroup > 0 {
		limit = min(limit, cgroup/4*3)
	}
	return max(int64(limit), MinLimit)
}

// Cache returns the size of a cache or buffer that has usual bytes when memory is ample, which is from 1 GiB on. The zero
// Plan returns usual.
func (p Plan) Cache(usual int64) int64 {
	const ample, unit = 1 << 30, 1 << 20
	if p.Limit == 0 || p.Limit >= ample {
		return usual
	}
	return max(usual*(p.Limit/unit)/(ample/unit), min(usual, unit))
}

// Connections returns how many client connections the limit allows; 0 means any number.
func (p Plan) Connections() int {
	if !p.Explicit {
		return 0
	}
	return int(min(p.Limit/connectionBytes, math.MaxInt32))
}

// WatchQueues returns how many bytes of events may be queued for all watch streams that lag.
func (p Plan) WatchQueues() int64 { return p.Limit / 16 }

// LimitForIndex returns the smallest limit that leaves room for an index of this size (bytes).
func LimitForIndex(indexBytes int64) int64 { return 4 * indexBytes }

// largestShare returns the size above which a single piece of work is refused (bytes).
func (p Plan) largestShare() int64 {
	if !p.Explicit {
		return 2 * p.Limit // no less than the machine or the cgroup has
	}
	return p.Limit / 2
}

// callsBytes returns the memory for open calls and watchers.
func (p Plan) callsBytes() int64 {
	if !p.Explicit {
		return p.Limit / 2
	}
	return p.Limit / 5
}

// runtimeLimit returns the soft limit of the Go runtime, which counts the live heap and an overhead (bytes). It stays above
// both, because a process that collects garbage all the time serves nobody.
func (p Plan) runtimeLimit(live, overhead int64) int64 {
	garbage := live / 4
	if p.Explicit {
		garbage = live / 8
	}
	return max(p.Limit-p.Limit/8-programBytes, live+overhead+max(garbage, minGarbageBytes))
}
