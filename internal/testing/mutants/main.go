// Command mutants plants one deliberate bug at a time into the product and checks that a test detects it.
//
// The bugs are in the text files of this directory; docs/internals/testing.md describes how to add one. The source
// files stay as they are: the Go command compiles each changed file in place of the original. A bug that no test
// detects is a missing test.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"time"
)

// dir is the directory of the mutants, relative to the repository.
const dir = "internal/testing/mutants"

// everything is the pattern that selects all mutants.
const everything = "."

func main() {
	run := flag.String("run", everything, "only the mutants whose names match this regular `expression`")
	record := flag.String("record", "bin/mutants.txt", "`file` with the results of a run that was interrupted; the next run continues it")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	ok, err := check(ctx, *run, *record)
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
	}
	if err != nil || !ok {
		stop()
		os.Exit(1)
	}
}

// check runs the tests of all selected mutants and reports whether each was detected.
func check(ctx context.Context, pattern, recordFile string) (ok bool, err error) {
	selected, err := regexp.Compile(pattern)
	if err != nil {
		return false, err
	}
	all, err := load(dir)
	if err != nil {
		return false, err
	}
	list := slices.DeleteFunc(all, func(m mutant) bool { return !selected.MatchString(m.name) })
	if len(list) == 0 {
		return false, fmt.Errorf("no mutant matches %q", pattern)
	}
	temp, err := os.MkdirTemp("", "mutants-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(temp)
	if pattern != everything { // a partial run neither continues nor ends a complete one
		recordFile = filepath.Join(temp, "record.txt")
	}
	r := &runner{temp: temp, built: map[string]string{}, passes: map[test]bool{}}
	done, err := openRecord(recordFile)
	if err != nil {
		return false, err
	}
	defer done.close()

	var survivors []string
	started := time.Now()
	for i, m := range list {
		result, known := done.results[m.name]
		if !known {
			began := time.Now()
			killers, err := r.killers(ctx, &m)
			switch {
			case ctx.Err() != nil:
				return false, ctx.Err()
			case err != nil:
				result = err.Error()
			case killers == "":
				result = "SURVIVES: " + m.breaks
			default:
				result = fmt.Sprintf("%5.1f s  %s", time.Since(began).Seconds(), killers)
				if err := done.add(m.name, result); err != nil {
					return false, err
				}
			}
			if killers == "" {
				survivors = append(survivors, m.name)
			}
		}
		fmt.Printf("%3d/%d  %-34s %s\n", i+1, len(list), m.name, result)
	}
	fmt.Printf("%d mutants, %d not detected, %s\n", len(list), len(survivors), time.Since(started).Round(time.Second))
	if len(survivors) > 0 {
		fmt.Println("Write a test that detects these bugs, or correct the mutants:", survivors)
	}
	return len(survivors) == 0, done.finish()
}
