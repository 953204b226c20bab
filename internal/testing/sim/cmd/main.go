// Command cmd simulates clusters. `make sim` runs it; docs/internals/testing.md explains how to use it.
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/testing/sim"
)

// options are the flags of the command.
type options struct {
	seed      uint64
	runs      int
	nodes     int
	duration  time.Duration
	results   string
	scenario  string
	scenarios string
	verbose   bool
}

// gcPercent lets the heap grow more than usual between two collections, because it is small.
const gcPercent = 800

func main() {
	var o options
	flag.Uint64Var(&o.seed, "seed", 0, "first seed; 0 continues after the last one in the results file, or with 1")
	flag.IntVar(&o.runs, "runs", 0, "number of seeds; 0 runs one seed and prints its trace")
	flag.IntVar(&o.nodes, "nodes", 0, "number of members at the start; 0 lets the seed decide")
	flag.DurationVar(&o.duration, "duration", 2*time.Minute, "simulated time of each seed")
	flag.StringVar(&o.results, "results", "", "file with the sum of all results; the next call continues after its last seed")
	flag.StringVar(&o.scenario, "scenario", "", "file with a scenario whose trace is printed")
	flag.StringVar(&o.scenarios, "scenarios", "internal/testing/sim/testdata",
		"directory for the scenarios of failing seeds")
	flag.BoolVar(&o.verbose, "v", false, "print a line for each seed")
	flag.Parse()
	debug.SetGCPercent(gcPercent)
	if err := run(o, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "sim:", err)
		os.Exit(1)
	}
}

func run(o options, w io.Writer) error {
	earlier, err := readResults(o.results)
	if err != nil {
		return err
	}
	if o.seed == 0 {
		o.seed = earlier.last + 1
	}
	if o.scenario != "" {
		text, err := os.ReadFile(o.scenario)
		if err != nil {
			return fmt.Errorf("read the scenario: %w", err)
		}
		c, err := sim.ParseScenario(string(text))
		if err != nil {
			return err
		}
		return trace(c, w)
	}
	if o.runs == 0 {
		return trace(sim.Generate(o.seed, o.nodes, o.duration), w)
	}
	return simulate(o, earlier, w)
}

// reportEvery is the number of seeds after which the results are printed and stored.
const reportEvery = 16

// simulate simulates seeds with all processors, without a trace.
func simulate(o options, earlier results, w io.Writer) error {
	sets := make([]*metrics.Set, min(runtime.GOMAXPROCS(0), o.runs))
	for i := range sets {
		sets[i] = metrics.New()
	}
	began, now := cpuTime(), results{first: o.seed, last: o.seed - 1}
	for left := o.runs; left > 0; left -= reportEvery {
		first := now.last + 1
		for i, r := range runAll(o, first, min(left, reportEvery), sets) {
			seed := first + uint64(i)
			now.add(seed, r)
			if o.verbose {
				fmt.Fprintf(w, "seed %d: %v: %v\n", seed, r.Time.Round(time.Second), r.Count)
			}
			if len(r.Violations) > 0 {
				if err := report(o, seed, r.Violations[0], sets[0], w); err != nil {
					return err
				}
			}
		}
		now.cpu = cpuTime() - began
		fmt.Fprintln(w, now)
		if err := earlier.with(now).store(o.results); err != nil {
			return err
		}
	}
	if o.results != "" {
		fmt.Fprintln(w, "in all:", earlier.with(now))
	}
	if now.violations > 0 {
		return fmt.Errorf("%d of %d seeds violate a check", now.violations, o.runs)
	}
	return nil
}

// runAll simulates n seeds, at most as many at a time as there are sets of metrics.
func runAll(o options, first uint64, n int, sets []*metrics.Set) []sim.Result {
	list := make([]sim.Result, n)
	var next atomic.Int64
	var all sync.WaitGroup
	for _, set := range sets {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				list[i] = sim.Run(sim.Config{Scenario: sim.Generate(first+uint64(i), o.nodes, o.duration), Metrics: set})
			}
		})
	}
	all.Wait()
	return list
}

// trace prints the trace of a scenario.
func trace(c sim.Scenario, w io.Writer) error {
	b := bufio.NewWriter(w)
	fmt.Fprint(b, c.Text())
	r := sim.Run(sim.Config{Scenario: c, Trace: b})
	fmt.Fprintf(b, "\n%v\n", r.Count)
	if err := b.Flush(); err != nil {
		return fmt.Errorf("print the trace: %w", err)
	}
	if len(r.Violations) > 0 {
		return errors.New("the scenario violates a check")
	}
	return nil
}

// report prints a violation, and writes the shortest scenario with one to a file.
func report(o options, seed uint64, violation string, set *metrics.Set, w io.Writer) error {
	fmt.Fprintf(w, "seed %d: %s\n", seed, violation)
	last := violation
	small := sim.Shrink(sim.Generate(seed, o.nodes, o.duration), func(c sim.Scenario) bool {
		r := sim.Run(sim.Config{Scenario: c, Metrics: set})
		if len(r.Violations) > 0 {
			last = r.Violations[0]
		}
		return len(r.Violations) > 0
	})
	name := filepath.Join(o.scenarios, fmt.Sprintf("seed-%d.txt", seed))
	last, _, _ = strings.Cut(last, "\n")
	if err := os.WriteFile(name, fmt.Appendf(nil, "# Violation: %s\n%s----\nno violation\n", last, small.Text()), 0o600); err != nil {
		return fmt.Errorf("write the scenario: %w", err)
	}
	fmt.Fprintf(w, "the shortest scenario with a violation (%d faults) is in %s\n", len(small.Faults), name)
	return nil
}
