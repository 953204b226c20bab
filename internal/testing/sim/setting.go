package sim

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// setting is the environment of a simulation. Each seed switches some faults off, because a fault that is always there
// hides what only happens without it.
type setting struct {
	nodes      int
	heartbeat  time.Duration
	election   time.Duration
	leaseReads bool
	oldRelease bool // the first members run an older release, until an operator upgrades them

	minLatency, maxLatency time.Duration // of a message
	lost, duplicated       float64       // probabilities for a message
	reordered              bool          // messages may overtake others of the same connection

	drift        int64 // maximum deviation of a member's clock, in parts per million
	slowApply    float64
	segmentBytes int64
	keepEntries  uint64 // of the log, for members that are behind
	flush        float64

	clients int
	pause   time.Duration // average time between two calls of a client
	keys    int
	quotas  bool // clients also set quotas
}

func newSetting(r *rand.Rand, c Scenario) setting {
	duration := func(list ...time.Duration) time.Duration { return list[r.IntN(len(list))] }
	often := func(p float64) float64 {
		if r.IntN(2) == 0 {
			return 0
		}
		return p
	}
	s := setting{nodes: c.Nodes, heartbeat: 100 * time.Millisecond, leaseReads: r.IntN(2) == 0}
	s.election = duration(5, 10, 20) * s.heartbeat
	s.minLatency = duration(50*time.Microsecond, 500*time.Microsecond, 10*time.Millisecond)
	s.maxLatency = s.minLatency * duration(2, 4, 8)
	s.lost, s.duplicated, s.reordered = often(0.01), often(0.01), r.IntN(2) == 0
	s.drift = []int64{0, 100, 40_000}[r.IntN(3)]
	s.slowApply = often(0.02)
	s.segmentBytes = int64(16<<10) << r.IntN(4)
	s.keepEntries = []uint64{2, 20, 500}[r.IntN(3)]
	s.flush = []float64{0.02, 0.2, 1}[r.IntN(3)]
	s.oldRelease = r.IntN(3) == 0 && !c.hasReplicas()
	s.clients, s.pause, s.keys = 2+r.IntN(4), duration(300, 1000, 3000)*time.Millisecond, 2+r.IntN(8)
	s.quotas = c.Seed%7 == 3
	return s
}

// String implements fmt.Stringer.
func (s setting) String() string {
	return fmt.Sprintf("%d members, election timeout %v, lease reads %v; latency %v to %v, lost %v, duplicated %v, reordered %v; "+
		"old release %v; clock drift %d ppm; segments of %d bytes, %d entries kept; "+
		"%d clients with a pause of %v, %d keys, quotas %v",
		s.nodes, s.election, s.leaseReads, s.minLatency, s.maxLatency, s.lost, s.duplicated, s.reordered,
		s.oldRelease, s.drift, s.segmentBytes, s.keepEntries, s.clients, s.pause, s.keys, s.quotas)
}
