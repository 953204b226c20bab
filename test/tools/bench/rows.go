package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// metric is one measured quantity of a row.
type metric struct {
	name, unit   string
	moreIsBetter bool
	// noRatio metrics only explain the others.
	noRatio bool
	// ownFigure metrics compare a product with itself. Instead of a ratio, the table shows the range of the first
	// product's figures.
	ownFigure bool
}

// sheet is one of the tables that a run prints.
type sheet string

const (
	// sheetData has the rows about reads, writes and start-up.
	sheetData sheet = ""
	// sheetMaintenance has the rows about authentication and maintenance.
	sheetMaintenance sheet = "maintenance"
	// sheetShared has the rows about many calls on one connection.
	sheetShared sheet = "shared"
	// sheetResources has the rows about memory, written bytes and a fixed rate.
	sheetResources sheet = "resources"
	// sheetCluster has the rows about clusters of three members.
	sheetCluster sheet = "cluster"
	// sheetKubernetes has the rows about Kubernetes' load.
	sheetKubernetes sheet = "kubernetes"
	// sheetBig has the rows about one member with a large store.
	sheetBig sheet = "big"
	// sheetDatastore has the rows about servers above a SQL database, which are compared with kine only.
	sheetDatastore sheet = "datastore"
)

func sheets() []sheet {
	return []sheet{sheetKubernetes, sheetData, sheetResources, sheetMaintenance, sheetShared, sheetCluster, sheetDatastore}
}

// The metrics of several groups.
var (
	serverCPU   = metric{name: "server CPU", unit: "µs"}
	clientCPU   = metric{name: "client CPU", unit: "µs", noRatio: true}
	rate        = metric{name: "throughput", unit: "/s", moreIsBetter: true}
	p50         = metric{name: "p50", unit: "µs"}
	p99         = metric{name: "p99", unit: "µs"}
	p999        = metric{name: "p99.9", unit: "µs"}
	diskBytes   = metric{name: "disk writes", unit: "B"}
	written     = metric{name: "write_bytes", unit: "B", noRatio: true}
	lagP50      = metric{name: "latency p50", unit: "µs"}
	lagP99      = metric{name: "latency p99", unit: "µs"}
	eventRate   = metric{name: "events", unit: "/s", noRatio: true}
	startTime   = metric{name: "time to first read", unit: "ms"}
	startCPU    = metric{name: "server CPU", unit: "ms"}
	residentMem = metric{name: "VmRSS", unit: "MiB"}
	anonMem     = metric{name: "RssAnon", unit: "MiB"}
	fileMem     = metric{name: "RssFile", unit: "MiB", noRatio: true}
)

// Figures that the table does not show. They are in the JSON output and in the notes under the table.
const (
	operations  = "operations"
	otherShare  = "share of machine used by others"
	stolenShare = "share of machine stolen"
)

// row is a workload with its metrics, which has one line per metric in the table.
type row struct {
	id, title string
	metrics   []metric
}

// group is a set of rows that share a server process per block, which saves the time to start and fill servers.
type group struct {
	name  string
	sheet sheet
	rows  []row
	// prepare creates the data directory of one product before the first block, unless it is nil. The first pair
	// includes its measurements.
	prepare func(context.Context, *run, product) (block, error)
	// measure starts a new process, measures the chosen rows and stops it.
	measure func(context.Context, *run, product) (block, error)
	// requires returns an error if a program is missing, unless it is nil.
	requires func() error
	// maxPairs limits the pairs of a slow group; zero means no limit.
	maxPairs int
}

// groups lists all groups in the order of the table.
func groups() []group {
	return []group{
		kubeGroup("kube", "pod", "5 KB"), kubeGroup("largepod", "largepod", "22 KB"), backupBytesGroup(), replicaGroup(), bigGroup(),
		putGroup(), putRateGroup(), readGroup(), h2loadGroup(), createGroup(), watchGroup(), startGroup(), smallGroup(),
		importGroup(), runawayGroup(),
		authGroup(), loginGroup(), storeGroup(), compactGroup(), sharedGroup(),
		clusterPutGroup(), clusterGetGroup(), clusterReadGroup(), failoverGroup(), slowDiskGroup(), joinGroup(),
		datastoreGroup(),
	}
}

// options are the options of a run.
type options struct {
	rows   []string // chosen row IDs or prefixes of IDs; empty means all
	pairs  int
	quick  bool
	joinMB int // size of the store in the row "join"
	// pods and duration are the size of the store and the length of a load in the rows about Kubernetes.
	pods     int
	duration time.Duration
	// gigabytes is the size of the large store of pods.
	gigabytes float64
	// datastore chooses the rows about servers above a SQL database instead of all others.
	datastore bool
}

// chooses reports whether a row is chosen.
func (o options) chooses(id string) bool {
	return len(o.rows) == 0 || slices.ContainsFunc(o.rows, func(prefix string) bool { return strings.HasPrefix(id, prefix) })
}

// run is one benchmark run.
type run struct {
	options
	a, b     product
	dir      string
	progress io.Writer
	// pinned is the older revision for the rows that read pages, by product slot.
	pinned map[string]int64
	// configs are the members of the filled cluster, by product slot.
	configs map[string][]memberConfig
	// profiler profiles the servers while they are measured, unless it is nil.
	profiler *profiler
	// postgres keeps the data of the rows about datastores; nil in a run without them.
	postgres *postgres
}

// loadTime returns the duration of a load.
func (r *run) loadTime() time.Duration {
	if r.quick {
		return time.Second
	}
	return 3 * time.Second
}

// warmTime returns the duration of the warm-up in each block.
func (r *run) warmTime() time.Duration {
	if r.quick {
		return 500 * time.Millisecond
	}
	return time.Second
}

// dataDir returns the directory of a product for the data of a group.
func (r *run) dataDir(p product, group string) string {
	return filepath.Join(r.dir, fmt.Sprintf("%s-%s", group, p.slot))
}

// result is the result of one group.
type result struct {
	Group string `json:"group"`
	Pairs []pair `json:"pairs"`
}

// runGroups runs every group that has a chosen row. With an error, it returns the results so far.
func (r *run) runGroups(ctx context.Context) ([]result, error) {
	var results []result
	for _, g := range groups() {
		if !g.chosen(r.options) {
			continue
		}
		if g.requires != nil {
			if err := g.requires(); err != nil {
				r.logf("%s: left out: %v", g.name, err)
				continue
			}
		}
		pairs, err := r.runGroup(ctx, g)
		if err != nil {
			return results, fmt.Errorf("%s: %w", g.name, err)
		}
		results = append(results, result{Group: g.name, Pairs: pairs})
	}
	return results, nil
}

func (g group) chosen(o options) bool {
	return (g.sheet == sheetDatastore) == o.datastore && slices.ContainsFunc(g.rows, func(row row) bool { return o.chooses(row.id) })
}

// runGroup runs a group's pairs in the order AB BA AB BA, so that a drift of the machine affects both products.
func (r *run) runGroup(ctx context.Context, g group) ([]pair, error) {
	extra := map[string]block{}
	if g.prepare != nil {
		for _, p := range []product{r.a, r.b} {
			r.logf("%s: prepare %s", g.name, p.name)
			b, err := g.prepare(ctx, r, p)
			if err != nil {
				return nil, fmt.Errorf("prepare %s: %w", p.name, err)
			}
			extra[p.slot] = b
		}
	}
	count := r.pairs
	if g.maxPairs > 0 {
		count = min(count, g.maxPairs)
	}
	var pairs []pair
	for i := range count {
		one := pair{ABFirst: i%2 == 0}
		order := []product{r.a, r.b}
		if !one.ABFirst {
			slices.Reverse(order)
		}
		for _, p := range order {
			r.logf("%s: pair %d of %d: %s", g.name, i+1, count, p.name)
			b, err := g.measure(ctx, r, p)
			if err != nil {
				return nil, fmt.Errorf("measure %s: %w", p.name, err)
			}
			if i == 0 {
				maps.Copy(b, extra[p.slot])
			}
			if p.slot == slotA {
				one.A = b
			} else {
				one.B = b
			}
		}
		pairs = append(pairs, one)
	}
	return pairs, nil
}

func (r *run) logf(format string, args ...any) {
	_, _ = fmt.Fprintf(r.progress, format+"\n", args...)
}

// pause waits for a time or until the run is interrupted.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
