package mvcc

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/storage"
)

// BenchmarkLargeRecords loads b.N objects of 6 KB, starts, lists them, and updates as many with compactions and an archive. It reports
// the CPU time of the process for each object and, on Linux, the bytes written for each byte of a value. Set b.N with -benchtime=150000x.
func BenchmarkLargeRecords(b *testing.B) {
	for _, form := range []string{"inline", "apart"} {
		b.Run(form, func(b *testing.B) {
			e, err := storage.Open(storage.Options{FS: vfs.Default, Dir: b.TempDir()})
			mustSucceed(b, err)
			defer func() { mustSucceed(b, e.Close()) }()
			d, rng := &fixture{t: b, engine: e}, rand.New(rand.NewPCG(1, 1))
			open := func() {
				d.store, err = Open(e, Options{Archive: archive.Policy{MaxBytes: 256 << 20, Retentions: []archive.Retention{{Keep: 1 << 40}}}})
				mustSucceed(b, err)
				if form == "apart" {
					d.store.SeparateLargeRecords()
				}
			}
			open()
			order := rng.Perm(b.N)
			measure(b, "load", func() { d.putObjects(rng, order) })
			measure(b, "start", open)
			measure(b, "list", func() { d.listObjects(b.N) })
			rng.Shuffle(b.N, func(i, j int) { order[i], order[j] = order[j], order[i] })
			measure(b, "update", func() {
				for step := max(b.N/5, 1); len(order) > 0; order = order[min(step, len(order)):] {
					d.putObjects(rng, order[:min(step, len(order))])
					d.compactEverything()
					for done := false; !done; {
						done, err = d.store.ExpireHistory(archive.At(1), 1000)
						mustSucceed(b, err)
					}
				}
			})
			b.ReportMetric(float64(e.Stats().LiveBytes)/float64(b.N*objectBytes), "files/B")
		})
	}
}

const objectBytes = 6000

func objectKey(n int) []byte { return fmt.Appendf(nil, "/registry/pods/default/pod-%08d", n) }

// putObjects writes objects of which a third cannot be compressed.
func (d *fixture) putObjects(rng *rand.Rand, numbers []int) {
	value := []byte(strings.Repeat("containers", objectBytes/10))
	for ; len(numbers) > 0; numbers = numbers[min(32, len(numbers)):] {
		d.group(func(w *Writer) {
			w.SetAuthor(1, 0)
			for _, n := range numbers[:min(32, len(numbers))] {
				for i := 0; i < objectBytes/3; i += 8 {
					for j, bits := 0, rng.Uint64(); j < 8; j, bits = j+1, bits>>8 {
						value[i+j] = byte(bits)
					}
				}
				tx := w.NewTx()
				tx.Put(objectKey(n), value, 0)
				tx.End()
			}
		})
	}
	mustSucceed(d.t, d.engine.Flush())
}

func (d *fixture) listObjects(count int) {
	v := d.store.View()
	defer v.Close()
	for n := 0; n < count; n += 500 {
		res, err := v.Range(d.t.Context(), RangeQuery{Key: objectKey(n), End: objectKey(n + 500)})
		mustSucceed(d.t, err)
		res.Release()
	}
}

func measure(b *testing.B, name string, work func()) {
	b.Helper()
	usage := func() (cpu time.Duration, written int64) {
		var u syscall.Rusage
		mustSucceed(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		if io, err := os.ReadFile("/proc/self/io"); err == nil {
			_, err = fmt.Sscanf(string(io), "rchar: %d\nwchar: %d", new(int64), &written)
			mustSucceed(b, err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano()), written
	}
	cpu, written := usage()
	work()
	cpuAfter, writtenAfter := usage()
	b.ReportMetric(float64((cpuAfter-cpu).Microseconds())/float64(b.N), name+"-µs")
	if name == "load" || name == "update" {
		b.ReportMetric(float64(writtenAfter-written)/float64(b.N*objectBytes), name+"-written/B")
	}
}
