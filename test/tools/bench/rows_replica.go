package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// replicaRate is the number of writes per second in the rows about read replicas. Four servers and the client must fit
	// on one processor.
	replicaRate = 200
	// replicaWatchers is the number of watchers of single keys on the replicas, and replicaStreams that of their streams.
	replicaWatchers, replicaStreams = 10_000, 100
	// farRoundTrip is the distance of the far replica.
	farRoundTrip = 100 * time.Millisecond
	// farTurn is how long the clusters with and without the far replica are loaded at a time.
	farTurn = 500 * time.Millisecond
)

var (
	leaderAlone   = metric{name: "leader's CPU without", unit: "µs", ownFigure: true}
	leaderFeeding = metric{name: "leader's CPU with", unit: "µs", ownFigure: true}
	replicaCPU    = metric{name: "a replica's CPU", unit: "µs", ownFigure: true}
	replicaMemory = metric{name: "a replica's peak memory", unit: "MiB", ownFigure: true}
	replicaEvents = metric{name: "watch delivery p50", unit: "µs", ownFigure: true}
	p50Alone      = metric{name: "voters' p50 without", unit: "µs", ownFigure: true}
	p50Feeding    = metric{name: "voters' p50 with", unit: "µs", ownFigure: true}
	p99Alone      = metric{name: "voters' p99 without", unit: "µs", ownFigure: true}
	p99Feeding    = metric{name: "voters' p99 with", unit: "µs", ownFigure: true}
	typicalTurn   = metric{name: "the same for the median turn", ownFigure: true}
	withToWithout = metric{name: "with ÷ without", ownFigure: true}
)

// replicaGroup compares a cluster with read replicas with itself. A product without replicas has no figures.
func replicaGroup() group {
	load := fmt.Sprintf("Kubernetes, %d writes/s, ", replicaRate)
	return group{
		name: "replica", sheet: sheetKubernetes,
		rows: []row{
			{id: "replicawatch", title: load + number(replicaWatchers) + " watchers on two read replicas",
				metrics: []metric{leaderAlone, leaderFeeding, withToWithout, replicaCPU, replicaMemory, replicaEvents}},
			{id: "replicafar", title: load + "a read replica " + farRoundTrip.String() + " away",
				metrics: []metric{p50Alone, p50Feeding, p99Alone, p99Feeding, withToWithout, typicalTurn}},
		},
		measure: func(ctx context.Context, r *run, p product) (block, error) {
			found := block{}
			if !p.hasFlag(ctx, "--read-replica") {
				return found, nil
			}
			for id, measure := range map[string]func(*replicaRun, context.Context) (figures, error){
				"replicawatch": (*replicaRun).measureWatchers, "replicafar": (*replicaRun).measureFar,
			} {
				if !r.chooses(id) {
					continue
				}
				var err error
				if found[id], err = r.onReplicaRun(ctx, p, id, measure); err != nil {
					return nil, fmt.Errorf("%s: %w", id, err)
				}
			}
			return found, nil
		},
	}
}

// replicaRun is a cluster with Kubernetes' objects, whose API servers write to the voters.
type replicaRun struct {
	*run
	voters  *cluster
	leader  *server
	load    *kubeLoad
	fail    context.CancelCauseFunc
	scratch string // a directory that is removed at the end, or empty
}

func (r *run) onReplicaRun(ctx context.Context, p product, name string, measure func(*replicaRun, context.Context) (figures, error)) (figures, error) {
	c, cleanup, err := r.freshSecureCluster(ctx, p, name)
	if err != nil {
		return nil, err
	}
	defer cleanup()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	rr := &replicaRun{run: r, voters: c, fail: fail}
	defer func() { _ = os.RemoveAll(rr.scratch) }()
	if rr.load, err = newKubeLoad(ctx, c, "pod", r.pods); err != nil {
		return nil, err
	}
	if rr.leader, err = c.leader(); err != nil {
		return nil, err
	}
	found, err := measure(rr, ctx)
	return found, cmp.Or(context.Cause(ctx), err)
}

// join starts a read replica and waits until it has caught up. With a round trip, the voters reach it through a delay line.
func (r *replicaRun) join(ctx context.Context, dir string, roundTrip time.Duration) (*server, error) {
	free, err := freeAddresses(3)
	if err != nil {
		return nil, err
	}
	voter := r.leader.config
	at := memberConfig{name: filepath.Base(dir), dir: dir, client: free[0], peer: free[1], tls: voter.tls}
	at.flags = append(voter.tls.flags(), "--join", voter.tls.scheme()+voter.peer, "--read-replica")
	if roundTrip > 0 {
		if err := startDelayLine(ctx, free[2], at.peer, roundTrip); err != nil {
			return nil, err
		}
		at.flags = append(at.flags, "--initial-advertise-peer-urls", voter.tls.scheme()+free[2])
	}
	return r.start(ctx, at)
}

func (r *replicaRun) start(ctx context.Context, at memberConfig) (*server, error) {
	s, err := launch(ctx, r.leader.product, at)
	if err != nil {
		return nil, err
	}
	_, err = s.awaitRead()
	return s, err
}

// write measures the mix of writes on some servers, after a warm-up.
func (r *replicaRun) write(ctx context.Context, span time.Duration, servers ...*server) (measurement, error) {
	if err := r.load.writeMix(ctx, r.warmTime(), replicaRate); err != nil {
		return measurement{}, fmt.Errorf("warm up: %w", err)
	}
	return r.load.measure(ctx, &cluster{members: servers}, span, replicaRate)
}

// measureWatchers measures the leader without replicas and watchers, and then with two replicas that serve the API servers' watches
// and those of the node leases.
func (r *replicaRun) measureWatchers(ctx context.Context) (figures, error) {
	restore, err := giveOwnProcessor(r.leader, r.voters.without(r.leader))
	if err != nil {
		return nil, err
	}
	defer restore()
	if err := settle(r.voters.members...); err != nil {
		return nil, err
	}
	alone, err := r.write(ctx, r.duration, r.leader)
	if err != nil {
		return nil, err
	}
	near := &cluster{}
	defer near.kill()
	for _, name := range []string{"r0", "r1"} {
		s, err := r.join(ctx, filepath.Join(filepath.Dir(r.leader.dir), name), 0)
		if err != nil {
			return nil, err
		}
		near.members = append(near.members, s)
	}
	delivered, err := r.watchOn(ctx, near)
	if err != nil {
		return nil, err
	}
	if err := settle(slices.Concat(r.voters.members, near.members)...); err != nil {
		return nil, err
	}
	var measured [2]measurement
	for i, s := range []*server{near.members[0], r.leader} {
		if measured[i], err = r.write(ctx, r.duration/time.Duration(2-i), s); err != nil {
			return nil, err
		}
	}
	if err := near.await("deliver all events", delivered); err != nil {
		return nil, err
	}
	f := measured[1].figures()
	f[leaderAlone.name], f[leaderFeeding.name] = alone.figures()[serverCPU.name], f[serverCPU.name]
	f[withToWithout.name], f[replicaCPU.name] = f[leaderFeeding.name]/f[leaderAlone.name], measured[0].figures()[serverCPU.name]
	f[replicaEvents.name] = micros(r.load.delivery.percentile(0.5))
	f[replicaMemory.name], err = peakMebibytes(near.members[0].pid())
	return f, err
}

// watchOn starts the watchers on the replicas. The function that it returns reports events that those of single keys have missed.
func (r *replicaRun) watchOn(ctx context.Context, near *cluster) (delivered func() error, err error) {
	k := r.load
	clients, err := connectAPIServers(ctx, near)
	if err != nil {
		return nil, err
	}
	if err := k.startWatches(ctx, r.fail, clients); err != nil {
		return nil, err
	}
	var streams []clientv3.Watcher
	for i := range replicaStreams {
		streams = append(streams, clientv3.NewWatcher(clients[i%len(clients)].Client))
	}
	nodes, before := cap(k.leases.idle), k.leases.written.Load()
	perNode := (replicaWatchers + nodes - 1) / nodes
	var seen atomic.Int64
	for i := range perNode * nodes {
		responses := streams[i%len(streams)].Watch(ctx, objectKey(k.leases.prefix, i/perNode))
		go func() {
			for response := range responses {
				seen.Add(int64(len(response.Events)))
			}
		}()
	}
	return func() error {
		if got, want := seen.Load(), int64(perNode)*(k.leases.written.Load()-before); got != want {
			return fmt.Errorf("the watchers of node leases saw %d of %d events", got, want)
		}
		return nil
	}, nil
}

// measureFar compares this cluster with an equal one that has a far replica. The two take turns, because the machine's percentiles
// drift.
func (r *replicaRun) measureFar(ctx context.Context) (figures, error) {
	return r.onReplicaRun(ctx, r.leader.product, "far", func(feeding *replicaRun, ctx context.Context) (figures, error) {
		far, err := feeding.joinFar(ctx)
		if err != nil {
			return nil, err
		}
		defer far.kill()
		if err := settle(slices.Concat(r.voters.members, feeding.voters.members)...); err != nil {
			return nil, err
		}
		var sums [2]measurement
		var turns [2][]float64
		for range 3 * r.duration / farTurn {
			for i, one := range []*replicaRun{r, feeding} {
				m, err := one.load.measure(ctx, one.voters, farTurn, replicaRate)
				if err != nil {
					return nil, err
				}
				turns[i] = append(turns[i], m.figures()[p99.name])
				sums[i].merge(m)
			}
		}
		r.logf("replica: p99 of each turn in µs, without: %.0f; with: %.0f", turns[0], turns[1])
		without, f := sums[0].figures(), sums[1].figures()
		f[p50Alone.name], f[p50Feeding.name] = without[p50.name], f[p50.name]
		f[p99Alone.name], f[p99Feeding.name], f[withToWithout.name] = without[p99.name], f[p99.name], f[p99.name]/without[p99.name]
		f[typicalTurn.name] = median(turns[1]) / median(turns[0])
		return f, r.voters.await("keep the far replica current", func() error { _, err := far.revision(); return err })
	})
}

// joinFar adds a read replica that the voters reach through a delay line. Its data is in memory, because it would not share their disk.
func (r *replicaRun) joinFar(ctx context.Context) (*server, error) {
	dir, err := os.MkdirTemp("/dev/shm", "bench-")
	if err != nil {
		return nil, fmt.Errorf("make a directory in memory: %w", err)
	}
	r.scratch = dir
	far, err := r.join(ctx, filepath.Join(dir, "far"), farRoundTrip)
	if err != nil {
		return nil, err
	}
	far.kill()
	// Members use the connections of whoever dials. With a certificate that the voters refuse, only those through the line remain.
	stranger, err := newIdentity(dir)
	if err != nil {
		return nil, err
	}
	far.config.flags = append(far.config.flags, "--peer-client-cert-file", stranger.file, "--peer-client-key-file", stranger.key)
	if far, err = r.start(ctx, far.config); err != nil {
		return nil, err
	}
	began := time.Now()
	if _, err := far.revision(); err != nil || time.Since(began) < farRoundTrip {
		return nil, cmp.Or(err, fmt.Errorf("a linearizable read on the far replica took only %v", time.Since(began)))
	}
	return far, yieldProcessors(far)
}
