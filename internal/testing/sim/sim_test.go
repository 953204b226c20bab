package sim

import (
	"bytes"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/keelson-db/keelson/internal/base/metrics"
)

// firstSeed is the first of the seeds that TestSeeds simulates.
const firstSeed = 1

// TestSeeds simulates a minute of many clusters.
func TestSeeds(t *testing.T) {
	seeds := uint64(200)
	if testing.Short() {
		seeds = 20
	}
	set, count := metrics.New(), Count{}
	for seed := uint64(firstSeed); seed < firstSeed+seeds; seed++ {
		r := Run(Config{Scenario: Generate(seed, 0, time.Minute), Metrics: set})
		if len(r.Violations) > 0 {
			t.Errorf("seed %d: %s\n`make sim SEED=%d DURATION=1m` prints the trace", seed, r.Violations[0], seed)
		}
		count.Writes += r.Count.Writes
		count.OverQuota += r.Count.OverQuota
		count.Reads += r.Count.Reads
		count.Faults += r.Count.Faults
		count.Snapshots += r.Count.Snapshots
		count.Changes += r.Count.Changes
	}
	if n := int(seeds); count.Writes < 20*n || count.Reads < 5*n || count.Faults < n || count.Snapshots < n/10 || count.Changes < n/10 || count.OverQuota < n/10 {
		t.Errorf("too little happens in %d simulations: %+v", seeds, count)
	}
}

// TestReplicaSeeds simulates a minute of clusters with read replicas.
func TestReplicaSeeds(t *testing.T) {
	seeds := 60
	if testing.Short() {
		seeds = 10
	}
	set, answered, cutOff := metrics.New(), 0, 0
	for i := range seeds {
		seed := uint64(replicaSeeds + i)
		r := Run(Config{Scenario: Generate(seed, 0, time.Minute), Metrics: set})
		if len(r.Violations) > 0 {
			t.Errorf("seed %d: %s\n`make sim SEED=%d DURATION=1m` prints the trace", seed, r.Violations[0], seed)
		}
		answered, cutOff = answered+r.Count.OnReplicas, cutOff+r.Count.CutOff
	}
	if answered < 20*seeds || cutOff < seeds/2 {
		t.Errorf("in %d simulations, replicas answer %d calls and refuse %d writes as cut off", seeds, answered, cutOff)
	}
}

// TestSameSeedSameTrace runs the same scenarios with one and with several processors.
func TestSameSeedSameTrace(t *testing.T) {
	trace := func(seed uint64, processors int) string {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(processors))
		var b bytes.Buffer
		Run(Config{Scenario: Generate(seed, 0, 30*time.Second), Trace: &b})
		return b.String()
	}
	for _, seed := range []uint64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, replicaSeeds, replicaSeeds + 1} {
		first, second := strings.Split(trace(seed, 1), "\n"), strings.Split(trace(seed, 4), "\n")
		for i := range min(len(first), len(second)) {
			if first[i] != second[i] {
				t.Fatalf("seed %d, line %d differs:\n%s\n%s", seed, i+1, first[i], second[i])
			}
		}
		if len(first) != len(second) || len(first) < 50 {
			t.Errorf("the traces of seed %d have %d and %d lines", seed, len(first), len(second))
		}
	}
}

// TestScenarios runs the scenarios in testdata. Each has shown a bug of Keelson or of the simulator.
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			c, err := ParseScenario(d.Cmd + " " + d.CmdArgs[0].String() + " " + d.CmdArgs[1].String() + " " + d.CmdArgs[2].String() + "\n" + d.Input)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			if r := Run(Config{Scenario: c}); len(r.Violations) > 0 {
				return r.Violations[0]
			}
			return "no violation"
		})
	})
}

// TestShrink shrinks a scenario that fails if a certain fault is in it.
func TestShrink(t *testing.T) {
	c := Generate(3, 3, time.Hour)
	needed := c.Faults[len(c.Faults)/3]
	got := Shrink(c, func(c Scenario) bool {
		for _, f := range c.Faults {
			if f.String() == needed.String() {
				return true
			}
		}
		return false
	})
	if len(got.Faults) != 1 || got.Faults[0].String() != needed.String() || got.Duration > needed.At+needed.For {
		t.Errorf("%d faults were reduced to %s", len(c.Faults), got.Text())
	}
	if f, err := ParseFault(needed.String()); err != nil || f.String() != needed.String() {
		t.Errorf("%q is read as %q, %v", needed, f, err)
	}
}
