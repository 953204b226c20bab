package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// diskFixture is a state machine in a real directory.
type diskFixture struct {
	b       *testing.B
	engine  *storage.Engine
	machine *state.Machine
	rng     *rand.ChaCha8
}

func newDiskFixture(b *testing.B, o mvcc.Options) *diskFixture {
	e, err := storage.Open(storage.Options{FS: vfs.Default, Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = e.Close() })
	f := state.InitialState{Origin: state.Position{Index: 1, Term: 1}, Cluster: 1, Local: 1, Members: []membership.Member{{ID: 1}}}
	if err := state.Create(e, f); err != nil {
		b.Fatal(err)
	}
	m, err := state.Open(e, o)
	if err != nil {
		b.Fatal(err)
	}
	return &diskFixture{b: b, engine: e, machine: m, rng: rand.NewChaCha8([32]byte{})}
}

// applyEntry applies commands as one log entry.
func (d *diskFixture) applyEntry(ops ...any) {
	d.machine.Begin()
	d.machine.SetTime(time.Now().UnixMilli())
	for _, op := range ops {
		if r, err := d.machine.Apply(op); err != nil || r.Err != nil {
			d.b.Fatal(err, r.Err)
		}
	}
	if err := d.machine.Commit(state.Position{Index: d.machine.Applied().Index + 1, Term: 1}); err != nil {
		d.b.Fatal(err)
	}
}

// puts returns n puts with random keys out of the given number of keys.
func (d *diskFixture) puts(n, keys, size int) (ops []any) {
	for range n {
		value := make([]byte, size)
		_, _ = d.rng.Read(value[:size/2]) // half of the value is compressible
		ops = append(ops, &pb.PutRequest{Key: fmt.Appendf(nil, "/registry/things/%010d", d.rng.Uint64()%uint64(keys)), Value: value})
	}
	return ops
}

func (d *diskFixture) compact() {
	d.applyEntry(&pb.CompactionRequest{Revision: int64(d.machine.KV().Stats().Rev)})
}

func (d *diskFixture) collect(ctx context.Context) time.Duration {
	start := time.Now()
	s := NewRevisionGC(d.machine.KV(), nil, metrics.New().MVCC, slog.New(slog.DiscardHandler))
	if err := s.collect(ctx); err != nil && ctx.Err() == nil {
		d.b.Error(err)
	}
	return time.Since(start)
}

// measurePuts applies puts at a steady rate until done is closed, and returns their durations in ascending order.
func (d *diskFixture) measurePuts(done <-chan struct{}) (took []time.Duration) {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-done:
			slices.Sort(took)
			return took
		case <-tick.C:
		}
		ops := d.puts(5, 100_000, 256)
		start := time.Now()
		d.applyEntry(ops...)
		took = append(took, time.Since(start))
	}
}

func report(b *testing.B, what string, took []time.Duration) {
	for name, q := range map[string]float64{"p50": .5, "p99": .99, "max": 1} {
		b.ReportMetric(float64(took[int(q*float64(len(took)-1))].Microseconds()), what+"-"+name+"-us")
	}
}

// BenchmarkPutsDuringGC applies 5,000 puts per second, first alone and then while 500,000 versions are
// removed.
func BenchmarkPutsDuringGC(b *testing.B) {
	const versions = 500_000
	for b.Loop() {
		d := newDiskFixture(b, mvcc.Options{})
		for range versions / 100 {
			d.applyEntry(d.puts(100, 100_000, 256)...)
		}
		alone := make(chan struct{})
		time.AfterFunc(5*time.Second, func() { close(alone) })
		report(b, "alone", d.measurePuts(alone))
		d.compact()
		swept := make(chan struct{})
		var took time.Duration
		go func() { took = d.collect(b.Context()); close(swept) }()
		report(b, "gc", d.measurePuts(swept))
		b.ReportMetric(float64(took.Milliseconds()), "gc-ms")
	}
}

// BenchmarkDiskUnderChurn overwrites 50,000 keys of 1 KB twenty times with frequent compactions, and compares
// the engine's disk usage with the size of the data that is kept.
func BenchmarkDiskUnderChurn(b *testing.B) {
	const keys, size = 50_000, 1024
	for b.Loop() {
		d := newDiskFixture(b, mvcc.Options{})
		var worst float64
		for i := range 20 * keys / 100 {
			d.applyEntry(d.puts(100, keys, size)...)
			if i%250 == 249 {
				d.compact()
				d.collect(b.Context())
				st := d.engine.Stats()
				ratio := float64(st.DiskBytes) / float64(d.machine.KV().Bytes())
				if i > 2000 {
					worst = max(worst, ratio)
				}
			}
		}
		st := d.engine.Stats()
		mb := func(n int64) float64 { return float64(n) / (1 << 20) }
		b.ReportMetric(mb(d.machine.KV().Bytes()), "kept-MB")
		b.ReportMetric(mb(st.DiskBytes), "disk-MB")
		b.ReportMetric(mb(st.LiveBytes), "tables-MB")
		b.ReportMetric(worst, "worst-disk/kept")
		// After all keys are deleted, measure how much disk space remains in use, and for how long.
		d.applyEntry(&pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		d.compact()
		d.collect(b.Context())
		if err := d.engine.Flush(); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(mb(d.machine.KV().Bytes()), "emptied-kept-MB")
		b.ReportMetric(mb(d.engine.Stats().DiskBytes), "emptied-disk-MB")
		end := time.Now().Add(10 * time.Second)
		for time.Now().Before(end) && d.engine.Stats().DiskBytes > 32<<20 {
			<-time.After(50 * time.Millisecond)
		}
		b.ReportMetric(mb(d.engine.Stats().DiskBytes), "later-disk-MB")
	}
}

// BenchmarkArchive overwrites 20,000 keys of 1 KB with frequent compactions, without and with an archive, and reports the
// processor time for each put and the bytes that are written to the disk.
func BenchmarkArchive(b *testing.B) {
	const keys, size, puts = 20_000, 1024, 100_000
	for name, policy := range map[string]archive.Policy{
		"none": {}, "1GiB": {Retentions: []archive.Retention{{Keep: time.Hour.Milliseconds()}}, MaxBytes: 1 << 30},
		"100MiB": {Retentions: []archive.Retention{{Keep: time.Hour.Milliseconds()}}, MaxBytes: 100 << 20},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				d := newDiskFixture(b, mvcc.Options{Archive: policy})
				before := processorTime(b)
				var collecting time.Duration
				for i := range puts / 100 {
					d.applyEntry(d.puts(100, keys, size)...)
					if i%100 == 99 {
						d.compact()
						collecting += d.collect(b.Context())
					}
				}
				b.ReportMetric(float64((processorTime(b)-before).Microseconds())/puts, "cpu-us/put")
				b.ReportMetric(float64(collecting.Microseconds())/puts, "gc-us/put")
				b.ReportMetric(float64(d.engine.Stats().DiskBytes)/(1<<20), "disk-MB")
			}
		})
	}
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
