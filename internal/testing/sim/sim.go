package sim

import (
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/testing/sim/check"
)

// Config selects a simulation.
type Config struct {
	Scenario Scenario
	Trace    io.Writer // gets one line for each event; nil for none
	// Metrics may be shared by simulations that do not run at the same time, because creating them takes long.
	Metrics *metrics.Set
}

// Result is the outcome of a simulation.
type Result struct {
	Violations []string // empty if all checks passed
	Time       time.Duration
	Count      Count
}

// Count is what happened in a simulation.
type Count struct {
	Events, Messages                                 int
	Writes, Reads, Unknown, Refused                  int // of clients, by their outcome
	OverQuota                                        int // writes for which a prefix had no room
	OnReplicas, CutOff                               int // responses of read replicas; their ErrCutOff refusals
	Elections, Restarts, Snapshots, Changes          int
	Faults, LostMessages, DuplicateMessages          int
	FailedWrites, LostSectors, FlippedBits, SlowDisk int
}

// String implements fmt.Stringer.
func (c Count) String() string {
	return fmt.Sprintf("%d events; clients: %d writes, %d reads, %d calls without a response, %d refused; "+
		"members: %d elections, %d starts, %d snapshot transfers, %d membership changes; "+
		"faults: %d from the scenario, %d of %d messages lost, %d duplicated, %d failed writes and syncs, %d lost sectors, %d flipped bits, %d slow syncs",
		c.Events, c.Writes, c.Reads, c.Unknown, c.Refused, c.Elections, c.Restarts, c.Snapshots, c.Changes,
		c.Faults, c.LostMessages, c.Messages, c.DuplicateMessages, c.FailedWrites, c.LostSectors, c.FlippedBits, c.SlowDisk)
}

// Sim is one simulated cluster.
type Sim struct {
	config   Config
	setting  setting
	rand     *rand.Rand
	now      time.Duration
	queue    queue
	members  []*member // in the order in which they were added
	byID     map[uint64]*member
	clients  []*client
	watchers []*watcher
	leases   int64 // granted so far
	history  *check.History
	cuts     map[cutKey]int
	// founders are the members with which the cluster was created.
	founders []membership.Member
	pending  int           // members that are to join and have not started
	upgrades int           // members that are to be upgraded and restarted
	removal  time.Duration // when an operator last removed a member
	powerCut func()        // begins with the next vote; nil if none is planned
	settled  bool          // the last phase has begun: no more faults
	ended    bool
	count    Count
	logger   *slog.Logger
}

// epoch is the time at which each simulation begins.
func epoch() time.Time { return time.Unix(1_800_000_000, 0).UTC() }

// origin is the position at which the log of a new cluster begins.
const origin = 1

// Run simulates a cluster. The same configuration has the same result and the same trace.
func Run(c Config) (r Result) {
	if c.Metrics == nil {
		c.Metrics = metrics.New()
	}
	s := &Sim{
		config: c, rand: rand.New(rand.NewPCG(c.Scenario.Seed, 1)), byID: map[uint64]*member{}, cuts: map[cutKey]int{},
		logger: slog.New(slog.DiscardHandler),
	}
	s.history = check.NewHistory(origin, func() time.Duration { return s.now })
	defer func() {
		if p := recover(); p != nil {
			s.history.Fail("panic: %v\n%s", p, debug.Stack())
		}
		s.countDisks()
		r = Result{Violations: s.history.Problems(), Time: s.now, Count: s.count}
		for _, v := range r.Violations {
			s.trace("VIOLATION: %s", v)
		}
	}()
	if c.Trace != nil {
		s.logger = slog.New(&traceHandler{sim: s})
	}
	s.setting = newSetting(s.rand, c.Scenario)
	s.trace("%v", s.setting)
	s.createCluster()
	s.startClients()
	s.startWatchers()
	s.schedule(c.Scenario)
	for len(s.queue.events) > 0 && len(s.history.Problems()) == 0 && !s.ended {
		e := s.queue.next()
		s.now = e.at
		s.count.Events++
		e.run()
	}
	return r
}

// at runs f at a time.
func (s *Sim) at(t time.Duration, f func()) { s.queue.add(max(t, s.now), f) }

// after runs f after a delay.
func (s *Sim) after(d time.Duration, f func()) { s.queue.add(s.now+d, f) }

// between returns a random duration.
func (s *Sim) between(low, high time.Duration) time.Duration {
	if high <= low {
		return low
	}
	return low + time.Duration(s.rand.Int64N(int64(high-low)))
}

// happens returns true with a probability.
func (s *Sim) happens(p float64) bool { return p > 0 && s.rand.Float64() < p }

// tracing reports whether there is a trace. It saves callers the work of describing an event.
func (s *Sim) tracing() bool { return s.config.Trace != nil }

// trace writes a line to the trace: the time in seconds and what happened.
func (s *Sim) trace(format string, args ...any) {
	if s.tracing() {
		text := strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " ")
		fmt.Fprintf(s.config.Trace, "%11.6f  %s\n", s.now.Seconds(), text)
	}
}

func (s *Sim) countDisks() {
	for _, m := range s.members {
		c := m.disk.Count
		s.count.FailedWrites += c.FailedWrites + c.FailedSyncs
		s.count.LostSectors += c.LostSectors
		s.count.FlippedBits += c.FlippedBits
		s.count.SlowDisk += c.SlowSyncs
	}
}
