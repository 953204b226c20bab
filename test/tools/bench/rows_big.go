package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// bigPrefix is the prefix of the pods in the large store, and bigEnd the end of their range.
const (
	bigPrefix = "/registry/pods/"
	bigEnd    = "/registry/pods0"
)

// bigQuota is the quota of the large store in bytes, which no size of it reaches.
const bigQuota = "--quota-backend-bytes=274877906944"

const bigImport = "bigimport"

// bigStartTimeout bounds a start on the large store, which may include an import.
const bigStartTimeout = time.Hour

var (
	bigTime    = metric{name: "duration", unit: "s"}
	bigCPU     = metric{name: "CPU", unit: "s"}
	bigWritten = metric{name: "written", unit: "MB"}
	bigMetrics = []metric{bigTime, streamRate, bigCPU, bigWritten, peakResident}
)

// bigStore is one member of the first product with -gigabytes of pods.
type bigStore struct {
	*server
	run  *run
	pods int
	// bytes is the size of the values that a step handles.
	bytes float64
	// alone are the background puts before a member joins, and more the figures of a step besides or instead of the usual ones.
	alone measurement
	more  figures
}

// bigStep is a row about the large store. Only do is measured.
type bigStep struct {
	id, title   string
	prepare, do func(*bigStore, context.Context) error
}

func bigSteps() []bigStep {
	return []bigStep{
		{id: "bigload", title: "load", do: func(b *bigStore, _ context.Context) error { return b.put(b.server, b.pods, 1) }},
		{id: "bigstart", title: "start after kill -9", do: func(b *bigStore, ctx context.Context) error { return b.restart(ctx, b.dir) }},
		{id: "bighash", title: "consistency check (HashKV)", do: func(b *bigStore, _ context.Context) error {
			return b.patiently(methodHashKV, nil)
		}},
		{id: "bigsnapshot", title: "stream of `snapshot save`", do: func(b *bigStore, _ context.Context) error {
			_, err := b.snapshot()
			return err
		}},
		{id: "bigjoin", title: "a member joins under 2,500 puts/s", prepare: (*bigStore).putAlone, do: (*bigStore).join},
		{id: "bigcompact", title: "compaction after updates of a fifth", prepare: (*bigStore).supersede, do: (*bigStore).compact},
		{id: "bigbackup", title: "start and first backup", do: (*bigStore).backUp},
		{id: "bigrestore", title: "restore from the backup, and start", prepare: (*bigStore).backUp, do: (*bigStore).restore},
		{id: bigImport, title: "start on etcd's directory", prepare: (*bigStore).fillEtcd, do: func(b *bigStore, ctx context.Context) error {
			return b.restart(ctx, b.dir+"-etcd")
		}},
	}
}

func bigGroup() group {
	g := group{name: "big", sheet: sheetBig, measure: measureBig, maxPairs: 1}
	for _, step := range bigSteps() {
		g.rows = append(g.rows, row{id: step.id, title: step.title, metrics: append(slices.Clip(bigMetrics), transfers, putP99, putP99Alone)})
	}
	return g
}

func measureBig(ctx context.Context, r *run, p product) (block, error) {
	found := block{}
	if p.slot != slotA { // most steps have no counterpart in etcd
		return found, nil
	}
	dir, err := os.MkdirTemp(r.dir, "big-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	b := &bigStore{run: r, pods: int(r.gigabytes * 1e9 / podBytes())}
	if b.server, _, err = startReady(ctx, p, dir+"/member", bigQuota); err != nil {
		return nil, err
	}
	defer func() { b.kill() }()
	for _, step := range chosenBigSteps(r) {
		r.logf("big: %s", step.title)
		if found[step.id], err = b.measure(ctx, step); err != nil {
			return nil, fmt.Errorf("%s: %w", step.id, err)
		}
		r.logf("big: %.4v", found[step.id]) // a large store takes an hour
	}
	return found, nil
}

// chosenBigSteps returns the chosen steps, after the load if one of them needs it. The import has pods of its own.
func chosenBigSteps(r *run) []bigStep {
	all := bigSteps()
	chosen := slices.DeleteFunc(slices.Clone(all[1:]), func(s bigStep) bool { return !r.chooses(s.id) })
	if r.chooses(all[0].id) || slices.ContainsFunc(chosen, func(s bigStep) bool { return s.id != bigImport }) {
		return append(all[:1], chosen...)
	}
	return chosen
}

// podBytes returns the size of a running pod.
func podBytes() float64 { return float64(len(loadTemplates("pod")[2].body)) }

// measure runs a step. Its costs are those of the server that runs at its end, with its background work. Writes are those of
// the whole disk.
func (b *bigStore) measure(ctx context.Context, step bigStep) (figures, error) {
	b.bytes, b.more = float64(b.pods)*podBytes(), nil
	if step.prepare != nil {
		if err := step.prepare(b, ctx); err != nil {
			return nil, err
		}
	}
	const resetPeak = "5"
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", b.pid()), []byte(resetPeak), 0); err != nil {
		return nil, err
	}
	diskBefore, errBefore := diskWritten(b.run.dir)
	m, err := startMeter(b.server)
	if err != nil {
		return nil, err
	}
	if err := step.do(b, ctx); err != nil {
		return nil, err
	}
	took := time.Since(m.began).Seconds()
	if m.servers[0] != b.server {
		m.servers[0], m.serverCPU = b.server, 0
	}
	if err := settle(b.server); err != nil {
		return nil, err
	}
	used, err := m.read()
	if err != nil {
		return nil, err
	}
	peak, err := peakMebibytes(b.pid())
	if err != nil {
		return nil, err
	}
	f := figures{
		bigTime.name: took, streamRate.name: b.bytes / 1e6 / took,
		bigCPU.name: used.serverCPU.Seconds(), peakResident.name: peak,
	}
	diskAfter, errAfter := diskWritten(b.run.dir)
	if err := cmp.Or(errBefore, errAfter); err != nil {
		b.run.logf("big: disk writes are not measured: %v", err)
	} else {
		f[bigWritten.name] = float64(diskAfter-diskBefore) / 1e6
	}
	maps.Copy(f, b.more)
	return f, b.checkPods(b.server)
}

// checkPods checks that a server has all pods.
func (b *bigStore) checkPods(s *server) error {
	reply := &pb.RangeResponse{}
	err := s.ask(methodRange, &pb.RangeRequest{Key: []byte(bigPrefix), RangeEnd: []byte(bigEnd), Limit: 1, Serializable: true}, reply)
	if err == nil && reply.GetCount() != int64(b.pods) {
		err = fmt.Errorf("the store has %d of %d pods", reply.GetCount(), b.pods)
	}
	return err
}

// put writes a version of count pods. Updates are scattered over the order in which the pods were created.
func (b *bigStore) put(s *server, count int, version int64) error {
	templates := loadTemplates("pod")
	var taken atomic.Int64
	conns, err := s.connect(fillConns)
	if err != nil {
		return err
	}
	defer closeAll(conns)
	_, err = runAll(conns, func() load {
		var value []byte
		return load{path: methodPut, inFlight: kubeInFlight, next: func(dst []byte) ([]byte, bool) {
			n := int(taken.Add(1)) - 1
			pod := n
			if version > 1 {
				const scatter = 2654435761 // a prime, so that no pod is chosen twice
				pod = n * scatter % b.pods
			}
			value = render(value[:0], templates, pod, version)
			dst, start := beginMessage(dst)
			dst = appendBytesField(appendBytesField(dst, 1, []byte(objectKey(bigPrefix, pod))), 2, value)
			return endMessage(dst, start), n < count
		}}
	})
	return err
}

// patiently makes a call whose duration grows with the store.
func (b *bigStore) patiently(path string, body []byte) error {
	c, err := b.dial()
	if err != nil {
		return err
	}
	defer c.close()
	c.setDeadline(time.Time{})
	message, start := beginMessage(nil)
	_, err = c.call(path, endMessage(append(message, body...), start))
	return err
}

// supersede updates a fifth of the pods after a compaction, so that the next one has only these updates to remove.
func (b *bigStore) supersede(ctx context.Context) error {
	if err := b.compact(ctx); err != nil {
		return err
	}
	b.bytes /= 5
	if err := b.put(b.server, b.pods/5, 2); err != nil {
		return err
	}
	return settle(b.server)
}

func (b *bigStore) compact(context.Context) error {
	revision, err := b.revision()
	if err != nil {
		return err
	}
	body, err := proto.Marshal(&pb.CompactionRequest{Revision: revision, Physical: true})
	if err != nil {
		return err
	}
	return b.patiently(methodCompact, body)
}

// restart kills the server and starts it on a directory.
func (b *bigStore) restart(ctx context.Context, dir string, flags ...string) error {
	b.kill()
	at := b.config
	at.dir, at.flags = dir, append(flags, bigQuota)
	s, err := launch(ctx, b.product, at)
	if err != nil {
		return err
	}
	b.server = s
	_, err = s.awaitReadWithin(bigStartTimeout)
	return err
}

func (b *bigStore) backupURL() string { return "file://" + b.dir + "-backup" }

func (b *bigStore) backUp(ctx context.Context) error {
	if err := b.restart(ctx, b.dir, "--backup", b.backupURL()); err != nil {
		return err
	}
	return b.awaitBackup(ctx)
}

// awaitBackup returns when the server's backup has all that it has applied.
func (s *server) awaitBackup(ctx context.Context) error {
	_, err := s.command(ctx, "backup", "now", "--endpoints", s.address, "--wait", "1h")
	return err
}

func (b *bigStore) restore(ctx context.Context) error {
	b.kill()
	if err := os.RemoveAll(b.dir); err != nil {
		return err
	}
	used, err := b.command(ctx, "restore", "--from", b.backupURL(), "--data-dir", b.dir, "--name", b.config.name,
		"--initial-cluster", b.config.initialCluster, "--initial-advertise-peer-urls", "http://"+b.config.peer)
	if err != nil {
		return err
	}
	b.more = figures{ // the command does the work, not the server
		bigCPU.name:       time.Duration(used.Utime.Nano() + used.Stime.Nano()).Seconds(),
		peakResident.name: float64(used.Maxrss) / 1024,
	}
	return b.restart(ctx, b.dir)
}

// fillEtcd gives the second product the same pods, in a directory beside the server's.
func (b *bigStore) fillEtcd(ctx context.Context) error {
	s, _, err := startReady(ctx, b.run.b, b.dir+"-etcd", bigQuota)
	if err != nil {
		return err
	}
	defer s.kill()
	b.config.client, b.config.peer, b.config.initialCluster = s.config.client, s.config.peer, s.config.initialCluster
	return b.put(s, b.pods, 1)
}

// command runs a command of the server's program, and returns what it has used.
func (s *server) command(ctx context.Context, args ...string) (*syscall.Rusage, error) {
	cmd := exec.CommandContext(ctx, s.product.binary, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%s: %w: %s", args[0], err, out)
	}
	return cmd.ProcessState.SysUsage().(*syscall.Rusage), nil
}

// bigTable returns the figures of the large store. It is empty without them.
func (r report) bigTable() string {
	pairs := r.pairsOf("big")
	if len(pairs) == 0 {
		return ""
	}
	lines := [][]string{{fmt.Sprintf("One member of %s, %g GB of pods", r.A, r.gigabytes), "Duration", "Speed", "CPU", "Written", "Peak memory"}}
	for _, step := range bigSteps() {
		f, found := pairs[0].A[step.id]
		if !found {
			continue
		}
		line := []string{step.title}
		for _, m := range bigMetrics {
			cell := "not measured"
			if value, found := f[m.name]; found {
				cell = quantity(value, m.unit)
			}
			line = append(line, cell)
		}
		lines = append(lines, line)
	}
	text := align(lines)
	if f, found := pairs[0].A["bigjoin"]; found {
		text += fmt.Sprintf("\nTransfers for the join: %s. The p99 of the puts was %s during it, and %s before.\n",
			number(f[transfers.name]), quantity(f[putP99.name], putP99.unit), quantity(f[putP99Alone.name], putP99.unit))
	}
	return text
}
