package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/test/harness/runaway"
)

const (
	// runawayBytes is the size of the store, and runawayTime the duration of a runaway.
	runawayBytes = 90_000_000
	runawayTime  = 6 * time.Second
	// runawayLimit is the memory limit of a product that has one.
	runawayLimit = "--memory-limit=512MiB"
)

// The metrics of the rows about runaways.
var (
	peakMem      = metric{name: "peak VmRSS", unit: "MiB"}
	worstWrite   = metric{name: "another client's worst write", unit: "ms"}
	failedWrites = metric{name: "its failed writes", noRatio: true}
	runawayCalls = metric{name: "calls of the slowest runaway", noRatio: true}
)

// runawayRow is a row with its load.
type runawayRow struct {
	id, title string
	kinds     []runaway.Kind
	times     int
	duration  time.Duration
}

func runawayRows() []runawayRow {
	all := runaway.OverGRPC()
	return []runawayRow{
		{"runawaylists", "32 full lists of 90 MB in flight", all[0:1], 1, runawayTime},
		{"runawaysorts", "16 sorted lists in flight", all[1:2], 1, runawayTime},
		{"runawayputs", "256 puts of 1 MB in flight", all[2:3], 1, runawayTime},
		{"runawaywatches", "400 watch streams from revision 1 that never read", all[3:4], 1, runawayTime},
		{"runawaysmall", "10,000 puts of 5 KB in flight", runaway.Rare()[1:2], 1, runawayTime},
		{"runawayall", "the first four at once", all, 1, 2 * runawayTime},
		{"runawaytenfold", "ten times the first four, only with a memory limit", all, 10, 5 * runawayTime},
	}
}

func runawayGroup() group {
	g := group{name: "runaway", sheet: sheetResources, measure: measureRunaways, maxPairs: startPairs}
	for _, one := range runawayRows() {
		metrics := []metric{peakMem, worstWrite, failedWrites, runawayCalls}
		for i := range metrics {
			metrics[i].ownFigure = one.times > 1 // the other product may not take part
		}
		g.rows = append(g.rows, row{id: one.id, title: one.title, metrics: metrics})
	}
	return g
}

// measureRunaways measures each row with a new store. A product without a limit would exhaust the machine in the tenfold row.
func measureRunaways(ctx context.Context, r *run, p product) (block, error) {
	var flags []string
	if exec.CommandContext(ctx, p.binary, runawayLimit, "--version").Run() == nil { // an unknown flag is an error
		flags = []string{runawayLimit}
	}
	found := block{}
	for _, one := range runawayRows() {
		if !r.chooses(one.id) || one.times > 1 && flags == nil {
			continue
		}
		f, err := one.measure(ctx, r.dataDir(p, "runaway"), p, flags)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", one.id, err)
		}
		found[one.id] = f
	}
	return found, nil
}

func (one runawayRow) measure(ctx context.Context, dir string, p product, flags []string) (figures, error) {
	defer func() { _ = os.RemoveAll(dir) }()
	s, _, err := startReady(ctx, p, dir, flags...)
	if err != nil {
		return nil, err
	}
	defer s.kill()
	target := runaway.Server{Address: s.address}
	conn, err := target.Dial()
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	kv := pb.NewKVClient(conn)
	if err := runaway.Fill(ctx, kv, runawayBytes); err != nil {
		return nil, err
	}
	end := time.Now().Add(one.duration)
	var runaways errgroup.Group
	calls := make([]int64, len(one.kinds))
	for i, kind := range one.kinds {
		runaways.Go(func() (err error) {
			calls[i], err = kind.Run(ctx, target, one.times, end)
			return err
		})
	}
	writes := runaway.RenewLock(ctx, kv, "lock", end)
	if err := runaways.Wait(); err != nil {
		return nil, err
	}
	peakKiB, err := procNumber(fmt.Sprintf("/proc/%d/status", s.pid()), "VmHWM:")
	return figures{
		peakMem.name: float64(peakKiB) / 1024, worstWrite.name: millis(writes.Worst),
		failedWrites.name: float64(writes.Failed), runawayCalls.name: float64(slices.Min(calls)),
	}, err
}
