package state

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/testing/storagetest"
)

// modelFixture is a machine with its model.
type modelFixture struct {
	*fixture
	gen *generator
}

func newModelFixture(t testing.TB, disk storagetest.Disk, d *generator, o mvcc.Options) *modelFixture {
	d.m = newModel()
	return &modelFixture{fixture: newFixtureOn(t, disk, o), gen: d}
}

// applyRandomGroup applies random commands to both and compares the results.
func (f *modelFixture) applyRandomGroup() {
	f.t.Helper()
	f.m.Begin()
	for range 1 + f.gen.n(4) {
		op := f.gen.op()
		want, refused := f.gen.m.apply(op)
		f.append(op)
		got, err := f.applyEntry(f.log[len(f.log)-1])
		f.must(err)
		if !sameError(got.Err, refused) || int64(got.Rev) != f.gen.m.rev || !sameResponse(got.Response, want) {
			f.t.Fatalf("command %d, %T %v:\nmachine: revision %d, error %v, %v\nmodel:   revision %d, error %v, %v",
				len(f.log), op, op, got.Rev, got.Err, got.Response, f.gen.m.rev, refused, want)
		}
	}
	f.must(f.m.Commit(f.lastPosition()))
}

func sameResponse(got, want any) bool {
	if want == nil {
		return got == nil
	}
	x, ok := got.(proto.Message)
	return ok && proto.Equal(x, want.(proto.Message))
}

// compareView compares the state that readers see.
func (f *modelFixture) compareView() {
	f.t.Helper()
	view := f.m.KV().View()
	defer view.Close()
	if int64(view.Rev()) != f.gen.m.rev || int64(view.CompactRev()) != f.gen.m.compact {
		f.t.Fatalf("view at %d, compacted %d; model at %d, compacted %d", view.Rev(), view.CompactRev(), f.gen.m.rev, f.gen.m.compact)
	}
	for range 2 {
		r := f.gen.readTxn()
		want, refused := f.gen.m.read(r)
		got, _, err := ReadTxn(f.t.Context(), view, r)
		if !sameError(err, refused) || err == nil && !proto.Equal(got, want) {
			f.t.Fatalf("read %v:\nmachine: %v, %v\nmodel:   %v, %v", r, err, got, refused, want)
		}
	}
	for _, l := range f.gen.m.leases {
		got, ok := f.m.Leases().Get(l.ID)
		if keys := f.m.Leases().Keys(l.ID); !ok || got != l || !slices.Equal(keys, f.gen.m.leaseKeys(int64(l.ID))) {
			f.t.Fatalf("lease %+v %q, model has %+v %q", got, keys, l, f.gen.m.leaseKeys(int64(l.ID)))
		}
	}
	if n := f.m.Leases().Len(); n != len(f.gen.m.leases) {
		f.t.Fatalf("%d leases, model has %d", n, len(f.gen.m.leases))
	}
}

// compareHistory compares the keys at every readable revision, and the history since the compaction.
func (f *modelFixture) compareHistory() {
	f.t.Helper()
	view := f.m.KV().View()
	defer view.Close()
	m := f.gen.m
	low := max(m.compact, 1)
	for rev := low; rev <= m.rev; rev++ {
		result, err := view.Range(f.t.Context(), mvcc.RangeQuery{Key: []byte{0}, End: []byte{0}, Rev: mvcc.Rev(rev)})
		f.must(err)
		got, err := rangeResponse(result)
		f.must(err)
		state := m.state(rev)
		if len(got.Kvs) != len(state) || got.Count != int64(len(state)) {
			f.t.Fatalf("%d keys at revision %d, model has %d", len(got.Kvs), rev, len(state))
		}
		for _, kv := range got.Kvs {
			if !proto.Equal(kv, state[string(kv.Key)]) {
				f.t.Fatalf("at revision %d: %v, model has %v", rev, kv, state[string(kv.Key)])
			}
		}
	}
	events, upTo, err := f.m.KV().EventsAfter(mvcc.Rev(low-1), 1<<20, nil)
	f.must(err)
	want := m.changes
	for len(want) > 0 && want[0].rev < low {
		want = want[1:]
	}
	if int64(upTo) != m.rev || len(events) != len(want) {
		f.t.Fatalf("%d events up to %d, model has %d up to %d", len(events), upTo, len(want), m.rev)
	}
	for i, e := range events {
		if got := (change{int64(e.Pos.Rev), e.Pos.Sub, e.Delete, e.Key}); got != want[i] {
			f.t.Fatalf("event %+v, model has %+v", got, want[i])
		}
	}
}

// stepGC executes one step of the requested compactions.
func (f *modelFixture) stepGC() {
	_, _, err := f.m.KV().GC(f.t.Context(), 1+f.gen.n(20))
	f.must(err)
}

// restart closes or crashes the machine and applies the lost part of the log again.
func (f *modelFixture) restart() {
	f.t.Helper()
	before := f.tablesText()
	disk := f.disk
	if f.gen.n(2) == 0 {
		if f.gen.n(2) == 0 {
			f.must(f.engine.Flush())
		}
		disk = disk.Crash(rand.New(rand.NewPCG(uint64(f.gen.n(100)), 1)))
	}
	f.fixture.restart(disk)
	f.must(f.replay(func() int { return 1 + f.gen.n(5) }))
	if after := f.tablesText(); after != before {
		f.t.Fatalf("the restart changed %s", firstDifference(before, after))
	}
}

// TestRandomCommandsMatchModel applies a few thousand commands, mostly transactions, with restarts,
// crashes and GC in between. Half of the seeds use little memory for history, so that records are read
// from the engine.
func TestRandomCommandsMatchModel(t *testing.T) { storagetest.OnEachStore(t, testRandomCommands) }

func testRandomCommands(t *testing.T, disk storagetest.Disk) {
	groups := 500
	if testing.Short() {
		groups = 100
	}
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			o := mvcc.Options{}
			if seed%2 == 1 {
				o = mvcc.Options{HistoryBytes: 1, HistoryEvents: 1}
			}
			p := newModelFixture(t, disk.Empty(), &generator{rng: rand.New(rand.NewPCG(seed, 2))}, o)
			for i := range groups {
				p.applyRandomGroup()
				p.compareView()
				switch p.gen.n(20) {
				case 0:
					p.stepGC()
				case 1:
					p.compareHistory()
				}
				if i%50 == 49 {
					p.restart()
					p.compareView()
				}
			}
			p.compareHistory()
		})
	}
}

// FuzzTxn generates commands from the fuzzer's bytes.
func FuzzTxn(f *testing.F) {
	f.Add([]byte(nil))
	for seed := range uint64(6) {
		f.Add(seedBytes(seed, 50<<seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		p := newModelFixture(t, storagetest.Disk{FS: vfs.NewMem()}, &generator{bytes: b}, mvcc.Options{})
		for range 40 {
			if p.gen.exhausted() {
				break
			}
			p.applyRandomGroup()
			p.compareView()
		}
		p.compareHistory()
	})
}

// FuzzRequest applies any transaction that can be decoded from the bytes to a state with some data. The
// machine may return an error but must not panic.
func FuzzRequest(f *testing.F) {
	for seed := range uint64(20) {
		d := &generator{rng: rand.New(rand.NewPCG(seed, 4)), m: newModel()}
		b, err := proto.Marshal(d.txn(3))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r := new(pb.TxnRequest)
		if proto.Unmarshal(b, r) != nil {
			return
		}
		w := newFixture(t, vfs.NewMem(), mvcc.Options{})
		w.applyGroup(&pb.LeaseGrantRequest{ID: 1, TTL: 9}, &pb.PutRequest{Key: []byte("a"), Value: []byte("1"), Lease: 1},
			&pb.PutRequest{Key: []byte("b")}, &pb.DeleteRangeRequest{Key: []byte("b")}, &pb.CompactionRequest{Revision: 3})
		before := w.contentsText()
		got := w.applyOne(r)
		if after := w.contentsText(); got.Err != nil && after != before {
			t.Fatalf("a refused transaction changed %s", firstDifference(before, after))
		}
		for _, key := range w.m.Leases().Keys(1) {
			if kv := w.value(key); kv == nil || kv.Lease != 1 {
				t.Fatalf("lease 1 holds %q, which is %v", key, kv)
			}
		}
	})
}

// value returns the record of a live key, or nil.
func (f *fixture) value(key string) *mvccpb.KeyValue {
	f.t.Helper()
	view := f.m.KV().View()
	defer view.Close()
	it, ok := view.Get([]byte(key))
	if !ok {
		return nil
	}
	kv, err := keyValue(view, it)
	f.must(err)
	if !bytes.Equal(kv.Key, []byte(key)) {
		f.t.Fatalf("the record of %q is that of %q", key, kv.Key)
	}
	return kv
}
