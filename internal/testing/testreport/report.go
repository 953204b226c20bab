package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// modulePrefix is left out of the names of packages.
const modulePrefix = "github.com/keelson-db/keelson/"

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// suite is the state of one package.
type suite struct {
	output                  map[string][]string // of the tests that have not ended, and under "" of the package
	passed, failed, skipped int
}

// report follows the events of go test.
type report struct {
	out             io.Writer
	running         map[string]*suite
	passed          int
	failed, skipped []string
}

func newReport(out io.Writer) *report { return &report{out: out, running: map[string]*suite{}} }

// read handles all events of a stream.
func (r *report) read(events io.Reader) error {
	d := json.NewDecoder(events)
	for {
		var e event
		if err := d.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the events: %w", err)
		}
		r.handle(e)
	}
}

func (r *report) handle(e event) {
	name := strings.TrimPrefix(e.Package, modulePrefix)
	if r.running[name] == nil {
		r.running[name] = &suite{output: map[string][]string{}}
	}
	switch s := r.running[name]; e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			s.output[e.Test] = append(s.output[e.Test], e.Output)
		}
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.endSuite(name, s, e)
		} else {
			r.endTest(name, s, e)
		}
	}
}

func (r *report) endTest(name string, s *suite, e event) {
	output := s.output[e.Test]
	delete(s.output, e.Test)
	switch e.Action {
	case "pass":
		s.passed++
	case "fail":
		s.failed++
		r.failed = append(r.failed, name+" "+e.Test)
		fmt.Fprint(r.out, strings.Join(output, ""))
	case "skip":
		s.skipped++
		reason := "no reason given"
		if len(output) > 1 { // the last line is go test's own
			reason = strings.TrimSpace(output[len(output)-2])
		}
		r.skipped = append(r.skipped, name+" "+e.Test+": "+reason)
	}
}

func (r *report) endSuite(name string, s *suite, e event) {
	delete(r.running, name)
	r.passed += s.passed
	verdict, took := "ok", fmt.Sprintf("%.1fs", e.Elapsed)
	if slices.ContainsFunc(s.output[""], func(line string) bool { return strings.Contains(line, "\t(cached)") }) {
		took = "cached"
	}
	switch {
	case e.Action == "fail":
		verdict = "FAIL"
		for _, test := range slices.Sorted(maps.Keys(s.output)) { // a panic or a timeout ends no test
			fmt.Fprint(r.out, strings.Join(s.output[test], ""))
		}
		if s.failed == 0 {
			r.failed = append(r.failed, name)
		}
	case s.passed+s.skipped == 0:
		return // it has no tests, or none that match -run
	case s.passed == 0:
		verdict = "NOT RUN"
	}
	fmt.Fprintf(r.out, "%-8s%s  %s, %d passed, %d failed, %d skipped\n",
		verdict, name, took, s.passed, s.failed, s.skipped)
}

// finish prints the summary, and returns an error unless tests have run and none has failed.
func (r *report) finish() error {
	for _, test := range r.skipped {
		fmt.Fprintln(r.out, "skipped:", test)
	}
	for _, test := range r.failed {
		fmt.Fprintln(r.out, "failed:", test)
	}
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), len(r.skipped))
	switch {
	case len(r.failed) > 0:
		return errors.New("tests have failed")
	case r.passed == 0:
		return errors.New("no test has run")
	}
	return nil
}
