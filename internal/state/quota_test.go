package state

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/quota"
)

func quotaOf(prefix string, bytes, keys int64) *keelsonpb.SetQuotaRequest {
	return &keelsonpb.SetQuotaRequest{Prefix: []byte(prefix), MaxBytes: proto.Int64(bytes), MaxKeys: proto.Int64(keys)}
}

// held counts what a prefix holds.
func (f *fixture) held(prefix string) (a quota.Amount) {
	v := f.m.KV().View()
	defer v.Close()
	v.Items([]byte{0}, []byte{0}, func(it *mvcc.Item) bool {
		if strings.HasPrefix(it.Key(), prefix) {
			kv, err := keyValue(v, it)
			f.must(err)
			a.Bytes, a.Keys = a.Bytes+int64(len(kv.Key)+len(kv.Value)), a.Keys+1
		}
		return true
	})
	return a
}

func (f *fixture) checkQuotaUse() {
	f.t.Helper()
	for _, q := range f.m.Quotas().List() {
		if want := f.held(q.Prefix); q.Used != want || q.Counting() {
			f.t.Fatalf("%v has %+v (counting: %t), but holds %+v", q.Subject, q.Used, q.Counting(), want)
		}
	}
}

// A machine without quotas shows what each command would do.
func TestQuotaRefusesExactlyWhatWouldOverfill(t *testing.T) {
	refusals := 0
	for seed := range uint64(6) {
		limited, free := newFixture(t, vfs.NewMem(), mvcc.Options{HistoryBytes: 1, HistoryEvents: 1}), newFixture(t, vfs.NewMem(), mvcc.Options{})
		gen := &generator{rng: rand.New(rand.NewPCG(seed, 9)), m: newModel()}
		var accepted []command.Op
		for range 200 {
			if gen.n(10) == 0 {
				limited.must(limited.applyOne(quotaOf(string(gen.key()), []int64{0, 4, 3004}[gen.n(3)], int64(gen.n(3)))).Err)
			}
			op, before := gen.op(), limited.m.Quotas().List()
			free.applyOne(op)
			overfills := slices.ContainsFunc(before, func(q quota.Quota) bool {
				after := free.held(q.Prefix)
				return q.Max.Bytes > 0 && after.Bytes > max(q.Max.Bytes, q.Used.Bytes) || q.Max.Keys > 0 && after.Keys > max(q.Max.Keys, q.Used.Keys)
			})
			if err := limited.applyOne(op).Err; errors.Is(err, quota.ErrExceeded) != overfills {
				t.Fatalf("seed %d: %v with %+v: %v", seed, op, before, err)
			}
			limited.checkQuotaUse()
			if !overfills {
				accepted = append(accepted, op)
				continue
			}
			refusals++
			free = newFixture(t, vfs.NewMem(), mvcc.Options{})
			free.applyGroup(accepted...)
		}
		quotas := limited.m.Quotas().List()
		limited.must(limited.engine.Flush())
		limited.restart(limited.disk)
		if got := limited.m.Quotas().List(); !slices.Equal(got, quotas) {
			t.Fatalf("after a restart: %+v, want %+v", got, quotas)
		}
	}
	if refusals == 0 {
		t.Fatal("nothing was refused")
	}
}

func TestQuotaCountsLargePrefixInStepsBesideWrites(t *testing.T) {
	const keys = 7000
	f := newFixture(t, vfs.NewMem(), mvcc.Options{})
	key := func(i int) []byte { return fmt.Appendf(nil, "p/%05d", i) }
	var puts []command.Op
	for i := range keys {
		puts = append(puts, &pb.PutRequest{Key: key(i)})
	}
	f.applyGroup(puts...)
	f.applyOne(quotaOf("p/", 0, 0))
	steps := 0
	for ; f.m.Quotas().Counting(); steps++ {
		for i := steps; i < keys; i += 512 { // also the very key at which the count goes on
			f.applyGroup(&pb.PutRequest{Key: key(i), Value: []byte("more")}, &pb.DeleteRangeRequest{Key: key(i + 10), RangeEnd: key(i + 12)})
		}
		f.must(f.engine.Flush())
		f.restart(f.disk)
		f.applyOne(&command.QuotaCount{})
	}
	if steps < 3 {
		t.Errorf("%d keys were counted in %d further steps", keys, steps)
	}
	f.checkQuotaUse()
}

func TestQuotaIsChangedAndRemoved(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), mvcc.Options{})
	put, remove := &pb.PutRequest{Key: []byte("a/1"), Value: []byte("long")}, &keelsonpb.SetQuotaRequest{Prefix: []byte("a/"), Remove: true}
	for i, step := range []struct {
		op   command.Op
		want error
	}{
		{quotaOf("a/", 6, 0), nil},
		{&keelsonpb.SetQuotaRequest{Prefix: []byte("a/"), MaxKeys: proto.Int64(9)}, nil},
		{put, quota.ErrExceeded},
		{&keelsonpb.SetQuotaRequest{Prefix: []byte("a/"), ReportOnly: proto.Bool(true)}, nil},
		{put, nil},
		{remove, nil},
		{remove, quota.ErrNotFound},
	} {
		if err := f.applyOne(step.op).Err; !errors.Is(err, step.want) {
			t.Fatalf("step %d: %v, want %v", i, err, step.want)
		}
	}
	f.applyGroup(quotaOf("a/", 6, 0), remove)
	if rows := f.rowsText(); strings.Contains(rows, "quota") {
		t.Errorf("a removed quota has a row:\n%s", rows)
	}
}

func TestDigestCoversQuotas(t *testing.T) {
	a, b := newFixture(t, vfs.NewMem(), mvcc.Options{}), newFixture(t, vfs.NewMem(), mvcc.Options{})
	a.applyOne(quotaOf("a/", 6, 0))
	b.applyOne(quotaOf("a/", 7, 0))
	if a.otherHash() == b.otherHash() {
		t.Error("different quotas have the same digest")
	}
}

func TestQuotaTrend(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), mvcc.Options{})
	f.applyGroup(quotaOf("a/", 0, 0), &pb.PutRequest{Key: []byte("a/1")})
	for after, want := range map[time.Duration]float64{6 * time.Minute: 10, 15 * time.Minute: 4, time.Hour: 0} {
		if _, keys := f.m.Quotas().List()[0].GrowthPerHour(time.UnixMilli(timeOf(1)).Add(after)); keys != want {
			t.Errorf("after %v: %v keys per hour, want %v", after, keys, want)
		}
	}
}

// BenchmarkQuota overwrites keys without a quota, beside one, and below one.
func BenchmarkQuota(b *testing.B) {
	for _, prefix := range []string{"", "other", "key"} {
		b.Run("prefix="+prefix, func(b *testing.B) {
			f := newFixture(b, vfs.NewMem(), mvcc.Options{})
			f.mem = 0
			f.restart(f.disk)
			if prefix != "" {
				f.applyOne(quotaOf(prefix, 1<<30, 0))
			}
			var puts []command.Op
			for i := range 100 {
				puts = append(puts, &pb.PutRequest{Key: fmt.Append(nil, "key", i), Value: make([]byte, 100+i)})
			}
			for b.Loop() {
				f.applyGroup(puts...)
			}
		})
	}
}
