// Command bench compares two servers of the etcd v3 API on one machine: by default Keelson, built from this repository,
// and a real etcd, built from its Go module.
//
// It starts one server at a time on loopback and loads it with its own HTTP/2 client. A normal gRPC client would use
// more processor time than the servers and hide their difference. Each server process runs for a short block. Blocks
// come in pairs in ABBA order, and ratios are taken within pairs, so that a slow change of the machine's speed does not
// affect them. Rows about authentication and maintenance also compare a product with itself: with authentication
// enabled and disabled, and background puts with and without another operation. Rows about clusters start three members
// of one product and add up their costs.
//
// Goroutines: one per connection of a load; one that samples memory; one that waits for each server process; one per
// member and put of a prober; one that delays the syncs of a member, with one more per delayed sync. Each connection
// and its histogram belong to one goroutine; results are merged after all have ended. Limits: Linux only, because it
// reads /proc and delays syncs with seccomp; requests must fit the window of a new stream (64 KiB).
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/keelson-db/keelson/test/harness/runaway"
)

// usualPairs is the number of block pairs per group, quickPairs that with -quick.
const (
	usualPairs = 4
	quickPairs = 1
)

// settings are the parsed flags.
type settings struct {
	options
	a, b, dir, write, output, profile, postgres string
}

func main() {
	runaway.Main()
	if len(os.Args) > 1 && os.Args[1] == delayCommand {
		_, _ = fmt.Fprintf(os.Stderr, "bench: %v\n", execWithDelay(os.Args[2:]))
		os.Exit(1)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := bench(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		_, _ = fmt.Fprintf(os.Stderr, "bench: %v\n", err)
		os.Exit(1)
	}
}

// bench runs the benchmark with the given arguments and prints the result.
func bench(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	set, err := parseFlags(args, stderr)
	if err != nil {
		return err
	}
	if _, err := os.Stat("go.mod"); err != nil {
		return fmt.Errorf("find the module: %w; run this in the directory test, as in: cd test && go run ./tools/bench", err)
	}
	dir, err := os.MkdirTemp(set.dir, "bench-")
	if err != nil {
		return fmt.Errorf("make a working directory: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	r := &run{options: set.options, dir: dir, progress: stderr, pinned: map[string]int64{}, configs: map[string][]memberConfig{}}
	r.logf("building %s and %s", set.a, set.b)
	if r.a, err = buildProduct(ctx, set.a, slotA, dir, set.quick); err != nil {
		return err
	}
	if r.b, err = buildProduct(ctx, set.b, slotB, dir, set.quick); err != nil {
		return err
	}
	if set.datastore {
		if r.postgres, err = openPostgres(ctx, set.postgres); err != nil {
			return err
		}
		r.b.version += "; PostgreSQL " + r.postgres.version
	}
	if set.profile != "" {
		if err := r.profileTo(set.profile); err != nil {
			return err
		}
	}
	if r.a.name == r.b.name {
		r.a.name, r.b.name = r.a.name+" (a)", r.b.name+" (b)"
	}
	rep := report{
		Command: commandLine(args), Date: time.Now(),
		A: r.a.name, B: r.b.name, AVer: r.a.version, BVer: r.b.version,
		keys: number(float64(r.startSpace().size)), chosen: r.chooses, gigabytes: r.gigabytes,
	}
	if rep.Host, err = describeHost(dir); err != nil {
		return err
	}
	began := time.Now()
	rep.Results, err = r.runGroups(ctx)
	if ctx.Err() != nil {
		err = fmt.Errorf("interrupted; the servers are stopped and their data is removed")
	}
	if err != nil {
		set.write = "" // print the results so far, but do not replace a complete table with them
		return errors.Join(err, set.print(rep, stdout))
	}
	r.logf("done in %v", time.Since(began).Round(time.Second))
	return set.print(rep, stdout)
}

// commandLine returns the command for the notes. It shortens absolute paths to their last element.
func commandLine(args []string) string {
	words := []string{"go run ./tools/bench"}
	for _, arg := range args {
		_, value, found := strings.Cut(arg, "=")
		if !found {
			value = arg
		}
		if filepath.IsAbs(value) {
			arg = strings.TrimSuffix(arg, value) + filepath.Base(value)
		}
		words = append(words, arg)
	}
	return strings.Join(words, " ")
}

// print prints the report, and then writes the document, so that a failure to write loses no results.
func (set settings) print(rep report, stdout io.Writer) error {
	var err error
	if set.output == "json" {
		encoder := json.NewEncoder(stdout)
		encoder.SetIndent("", " ")
		err = encoder.Encode(rep)
	} else {
		_, err = io.WriteString(stdout, rep.tables())
	}
	if set.write != "" {
		err = errors.Join(err, writeDocument(set.write, rep.headline()))
	}
	return err
}

func parseFlags(args []string, stderr io.Writer) (settings, error) {
	var set settings
	var rows string
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&set.a, "a", "keelson", "first `product`: keelson, etcd or the path of a server with etcd's flags")
	flags.StringVar(&set.b, "b", "etcd", "second `product`, the one compared with; kine chooses the rows about servers above PostgreSQL")
	flags.StringVar(&set.postgres, "postgres", "", "`URL` of the PostgreSQL server on this machine for the comparison with kine")
	flags.StringVar(&rows, "rows", "", "comma-separated `rows` or prefixes of their names: "+strings.Join(rowIDs(), " "))
	flags.IntVar(&set.pairs, "blocks", 0, fmt.Sprintf("`pairs` of blocks per group (default %d, with -quick %d, with -write %d)",
		usualPairs, quickPairs, headlinePairs))
	flags.BoolVar(&set.quick, "quick", false, "short blocks and a tenth of the keys, for a first impression")
	flags.IntVar(&set.joinMB, "join-mb", 1000, "`megabytes` of data in the store that a member joins")
	flags.StringVar(&set.output, "o", "table", "output `form`: table or json")
	flags.StringVar(&set.write, "write", "", "measure the headline rows and replace their table in this Markdown `document`")
	flags.StringVar(&set.profile, "profile", "", "`directory` for processor profiles of the servers and their summaries, by row")
	flags.StringVar(&set.dir, "dir", "", "`directory` for the servers' data (default the system's temporary directory)")
	set.addKubeFlags(flags)
	if err := flags.Parse(args); err != nil {
		return set, err
	}
	if flags.NArg() > 0 {
		return set, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if set.output != "table" && set.output != "json" {
		return set, fmt.Errorf("unknown output form %q: table or json", set.output)
	}
	if set.datastore = set.b == kineName; set.datastore != (set.postgres != "") {
		return set, errors.New("-b kine and -postgres must be used together")
	}
	if rows != "" {
		set.rows = strings.Split(rows, ",")
	}
	for _, name := range set.rows {
		if name == "" || !slices.ContainsFunc(rowIDs(), func(id string) bool { return strings.HasPrefix(id, name) }) {
			return set, fmt.Errorf("unknown row %q; there are: %s", name, strings.Join(rowIDs(), " "))
		}
	}
	for _, g := range groups() {
		if len(set.rows) > 0 && g.chosen(set.options) && g.requires != nil {
			if err := g.requires(); err != nil {
				return set, err
			}
		}
	}
	if set.write != "" {
		if err := set.chooseHeadline(); err != nil {
			return set, err
		}
	}
	if set.pairs <= 0 {
		set.pairs = usualPairs
		if set.quick {
			set.pairs = quickPairs
		}
	}
	err := set.completeKubeFlags()
	return set, err
}

// rowIDs returns the IDs of all rows.
func rowIDs() []string {
	var ids []string
	for _, g := range groups() {
		for _, row := range g.rows {
			ids = append(ids, row.id)
		}
	}
	return ids
}
