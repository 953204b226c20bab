// Command testreport runs go test in several modules and reports what ran:
//
//	testreport DIR... -- ARGUMENTS OF GO TEST
//
// It prints a line for each package and the output of what fails. It ends with the skipped tests and their reasons, the
// failed ones, and the totals. Unlike go test, it does not call a package "ok" in which no test has passed, and it
// fails if no test ran at all. It starts no goroutine.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	split := slices.Index(args, "--")
	if split < 1 {
		return errors.New("usage: testreport DIR... -- ARGUMENTS OF GO TEST")
	}
	r := newReport(os.Stdout)
	var errs []error
	for _, dir := range args[:split] {
		if err := goTest(ctx, dir, args[split+1:], r); err != nil {
			errs = append(errs, fmt.Errorf("go test in %s: %w", dir, err))
		}
	}
	return errors.Join(append(errs, r.finish())...)
}

// goTest runs go test in a directory and adds its events to the report.
func goTest(ctx context.Context, dir string, args []string, r *report) error {
	c := exec.CommandContext(ctx, "go", append([]string{"test", "-json"}, args...)...)
	c.Dir, c.Stderr = dir, os.Stderr
	events, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	if err := r.read(events); err != nil {
		return errors.Join(err, c.Process.Kill(), c.Wait())
	}
	return c.Wait()
}
