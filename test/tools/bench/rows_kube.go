package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"
)

// kubeRate is the number of writes per second in the steady rows.
const kubeRate = 1000

var (
	peakResident = metric{name: "peak memory of a member", unit: "MiB"}
	deliveryP50  = metric{name: "watch delivery p50", unit: "µs"}
	deliveryP99  = metric{name: "watch delivery p99", unit: "µs"}
	peerBytes    = metric{name: "peer traffic per follower", unit: "B"}
	logBytes     = metric{name: "written to each log", unit: "B"}
)

func (o *options) addKubeFlags(flags *flag.FlagSet) {
	flags.IntVar(&o.pods, "pods", 0, "`number` of pods in Kubernetes' load, ten per node (default 20000, with -quick 2000)")
	flags.Float64Var(&o.gigabytes, "gigabytes", 0, "`size` of the pods in the rows big* (default 0.9, with -quick 0.1)")
	flags.DurationVar(&o.duration, "duration", 0, "`length` of each of Kubernetes' loads (default 10s, with -quick 4s)")
}

// completeKubeFlags fills in the defaults and checks the values.
func (o *options) completeKubeFlags() error {
	if o.quick {
		o.gigabytes = cmp.Or(o.gigabytes, 0.1)
		o.pods, o.duration = cmp.Or(o.pods, 2000), cmp.Or(o.duration, 4*time.Second)
	}
	o.pods, o.duration = cmp.Or(o.pods, 20_000), cmp.Or(o.duration, 10*time.Second)
	if o.gigabytes = cmp.Or(o.gigabytes, 0.9); o.gigabytes < 0.001 {
		return errors.New("-gigabytes must be at least 0.001")
	}
	if o.pods < 1000 || o.duration < compactPeriod {
		return errors.New("-pods must be at least 1000 and -duration at least 2s, or the load is not Kubernetes'")
	}
	return nil
}

// kubeGroup has the rows of Kubernetes' load with one kind of pod.
func kubeGroup(name, podKind, size string) group {
	metrics := []metric{serverCPU, rate, p50, p99, deliveryP50, deliveryP99, peakResident, clientCPU}
	return group{
		name: name, sheet: sheetKubernetes,
		rows: []row{
			{id: name + "steady", title: fmt.Sprintf("Kubernetes, pods of %s, %s writes/s", size, number(kubeRate)), metrics: metrics},
			{id: name + "full", title: fmt.Sprintf("Kubernetes, pods of %s, %d in flight", size, kubeInFlight), metrics: metrics},
			{id: name + "bytes", title: "update of a pod of " + size, metrics: []metric{peerBytes, logBytes}},
		},
		measure: func(ctx context.Context, r *run, p product) (block, error) {
			c, cleanup, err := r.freshSecureCluster(ctx, p, name)
			if err != nil {
				return nil, err
			}
			defer cleanup()
			ctx, fail := context.WithCancelCause(ctx)
			defer fail(nil)
			found, err := r.measureKube(ctx, fail, c, name, podKind)
			return found, cmp.Or(context.Cause(ctx), err)
		},
	}
}

// freshSecureCluster is freshCluster with mutual TLS.
func (r *run) freshSecureCluster(ctx context.Context, p product, group string) (c *cluster, cleanup func(), err error) {
	dir, err := os.MkdirTemp(r.dir, "tls-")
	if err != nil {
		return nil, nil, fmt.Errorf("make a directory for the certificate: %w", err)
	}
	id, err := newIdentity(dir)
	if err != nil {
		return nil, nil, err
	}
	return r.freshCluster(ctx, p, group, func(configs []memberConfig) {
		for i := range configs {
			configs[i].tls, configs[i].flags = id, id.flags()
			configs[i].initialCluster = strings.ReplaceAll(configs[i].initialCluster, "http://", id.scheme())
		}
	})
}

func (r *run) measureKube(ctx context.Context, fail context.CancelCauseFunc, c *cluster, name, podKind string) (block, error) {
	k, err := newKubeLoad(ctx, c, podKind, r.pods)
	if err != nil {
		return nil, err
	}
	found := block{}
	if r.chooses(name + "bytes") {
		if found[name+"bytes"], err = k.updateBytes(ctx, c); err != nil {
			return nil, err
		}
	}
	if err := k.startWatches(ctx, fail, k.clients); err != nil {
		return nil, err
	}
	if err := settle(c.members...); err != nil {
		return nil, err
	}
	go every(ctx, fail, compactPeriod, k.compactor(ctx))
	if err := k.writeMix(ctx, compactPeriod, kubeRate); err != nil {
		return nil, fmt.Errorf("warm up: %w", err)
	}
	for i, id := range []string{name + "steady", name + "full"} {
		if !r.chooses(id) {
			continue
		}
		perSecond := []int{kubeRate, 0}[i]
		m, err := r.profiledFor(ctx, id, r.duration, c.members, func() (measurement, error) { return k.measure(ctx, c, r.duration, perSecond) })
		if err != nil {
			return nil, fmt.Errorf("%s: %w", id, err)
		}
		f := m.figures()
		f[deliveryP50.name], f[deliveryP99.name] = micros(k.delivery.percentile(0.5)), micros(k.delivery.percentile(0.99))
		for _, s := range c.members {
			peak, err := peakMebibytes(s.pid())
			if err != nil {
				return nil, err
			}
			f[peakResident.name] = max(f[peakResident.name], peak)
		}
		found[id] = f
	}
	return found, nil
}

// measure measures the mix of writes until all its events are delivered.
func (k *kubeLoad) measure(ctx context.Context, c *cluster, span time.Duration, perSecond int) (measurement, error) {
	if err := c.await("deliver all events", k.checkDelivered); err != nil {
		return measurement{}, err
	}
	k.writes, k.delivery = histogram{}, histogram{}
	m, err := startMeter(c.members...)
	if err != nil {
		return measurement{}, err
	}
	if err := k.writeMix(ctx, span, perSecond); err != nil {
		return measurement{}, err
	}
	done := measurement{result: &loadResult{calls: int(k.writes.total), latency: k.writes}, loadTime: time.Since(m.began)}
	if err := c.await("deliver all events", k.checkDelivered); err != nil {
		return measurement{}, err
	}
	done.used, err = m.read()
	return done, err
}

// updateBytes updates a tenth of the pods, and returns the traffic per update according to the members' metrics.
func (k *kubeLoad) updateBytes(ctx context.Context, c *cluster) (figures, error) {
	names := []string{"etcd_network_peer_sent_bytes_total", "etcd_disk_wal_write_bytes_total"}
	before, err := c.sumMetrics(ctx, names)
	if err != nil {
		return nil, err
	}
	updates := cap(k.pods.idle) / 10
	if err := k.writeMany(ctx, k.pods, updates); err != nil {
		return nil, err
	}
	after, err := c.sumMetrics(ctx, names)
	if err != nil {
		return nil, err
	}
	return figures{
		peerBytes.name: (after[0] - before[0]) / float64(updates*(clusterSize-1)),
		logBytes.name:  (after[1] - before[1]) / float64(updates*clusterSize),
	}, nil
}

// sumMetrics returns the sum of each counter over all labels and members, once they have applied all writes.
func (c *cluster) sumMetrics(ctx context.Context, names []string) ([]float64, error) {
	sums := make([]float64, len(names))
	for _, s := range c.members {
		if _, err := s.revision(); err != nil {
			return nil, err
		}
		text, err := s.get(ctx, "/metrics")
		if err != nil {
			return nil, err
		}
		for i, name := range names {
			for _, rest := range strings.Split(string(text), "\n"+name)[1:] {
				var labels string
				var value float64
				if _, err := fmt.Sscan("_"+rest, &labels, &value); err != nil {
					return nil, fmt.Errorf("read %s: %w", name, err)
				}
				sums[i] += value
			}
		}
	}
	return sums, nil
}

// kubeNotes explains the rows about Kubernetes' load.
func kubeNotes(line func(format string, args ...any)) {
	line("Writes are guarded transactions: 50 %% node leases, 30 %% pods, 20 %% new events. %d API servers watch each "+
		"resource with previous values, and every event is checked. History is compacted every %v.", apiServers, compactPeriod)
	line("In the rows about read replicas nothing is compacted, and the voters have no watchers. For the watchers, the leader has a "+
		"processor to itself; they are those of the API servers, and %s of single node leases. The far replica has the lowest priority "+
		"and its data in memory.",
		number(replicaWatchers))
	line("Peer traffic includes the writes that followers forward to the leader.")
	line("Latencies count from the scheduled time of a write. Peak memory is that since the start, with the creation of all objects.")
}
