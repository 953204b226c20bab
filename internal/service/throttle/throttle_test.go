package throttle

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/state/quota"
	"github.com/keelson-db/keelson/internal/storage"
)

func newThrottle(t *testing.T, quotas ...*keelsonpb.SetQuotaRequest) *Throttle {
	t.Helper()
	e, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	table, err := quota.Open(e)
	if err = errors.Join(err, e.Close()); err != nil {
		t.Fatal(err)
	}
	for _, q := range quotas {
		if err := table.Set(nil, q); err != nil {
			t.Fatal(err)
		}
	}
	table.Publish()
	return New(table.View, new(meter.HeldBack))
}

// admitted sends a request that cannot wait 100 times at once.
func (t *Throttle) admitted(user string, request any) (n int) {
	for range 100 {
		if t.Take(meter.Client{User: user}, t.Rates(user, request), time.Now()) == nil {
			n++
		}
	}
	return n
}

func TestRates(t *testing.T) {
	th := newThrottle(t,
		&keelsonpb.SetQuotaRequest{Prefix: []byte("a/"), MaxWrites: proto.Int64(10)},
		&keelsonpb.SetQuotaRequest{Prefix: []byte("a/b/"), MaxReads: proto.Int64(7)},
		&keelsonpb.SetQuotaRequest{Prefix: []byte("r\xff"), MaxWrites: proto.Int64(1), ReportOnly: proto.Bool(true)},
		&keelsonpb.SetQuotaRequest{User: "bob", MaxWrites: proto.Int64(3)})
	put := &pb.PutRequest{Key: []byte("a/b/1")}
	op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name, user string
			request    any
			want       int
		}{
			{"the user's rate", "bob", put, 3},
			{"what is left of the outer prefix", "alice", &pb.TxnRequest{Success: []*pb.RequestOp{op}, Failure: []*pb.RequestOp{op}}, 7},
			{"reads", "bob", &pb.RangeRequest{Key: put.Key}, 7},
			{"deletes", "bob", &pb.DeleteRangeRequest{Key: put.Key}, 100},
			{"another prefix", "alice", &pb.PutRequest{Key: []byte("b")}, 100},
			{"only reported", "carol", &pb.PutRequest{Key: []byte("r\xff")}, 100},
		} {
			if got := th.admitted(c.user, c.request); got != c.want {
				t.Errorf("%s: %d admitted, want %d", c.name, got, c.want)
			}
		}
		carol := func(h *keelsonpb.HeldBack) bool { return h.User == "carol" && h.Requests == 99 && h.ReportOnly }
		if held := th.held.List(); len(held) != 4 || !slices.ContainsFunc(held, carol) {
			t.Errorf("held back: %v", held)
		}
		time.Sleep(time.Second / 2)
		if got := th.admitted("", put); got != 5 {
			t.Errorf("after half a second: %d admitted, want 5", got)
		}
		time.Sleep(2 * meter.HeldBackTime)
		if held := th.held.List(); len(held) > 0 {
			t.Errorf("still held back: %v", held)
		}
	})
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(th.Collector())
	if families, err := registry.Gather(); err != nil || len(families) != 2 || len(families[0].Metric) != 4 {
		t.Errorf("metrics: %v, %v", families, err)
	}
}

func TestRateDelaysWithinTheDeadline(t *testing.T) {
	th := newThrottle(t, &keelsonpb.SetQuotaRequest{User: "u", MaxWrites: proto.Int64(2)})
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		take := func(deadline time.Time) *Turn {
			return th.Take(meter.Client{}, th.Rates("u", new(pb.PutRequest)), deadline)
		}
		turns := []*Turn{take(time.Time{}), take(time.Time{}), take(start.Add(time.Second))}
		if err := take(start.Add(time.Second / 2)).Wait(t.Context()); !errors.Is(err, ErrRate) {
			t.Errorf("a turn after the deadline: %v", err)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if err := take(time.Time{}).Wait(gone); !errors.Is(err, context.Canceled) {
			t.Errorf("a caller that has gone: %v", err)
		}
		turns = append(turns, take(time.Time{})) // neither of the two has used up a turn
		for i, want := range []time.Duration{0, 0, time.Second / 2, time.Second} {
			if err := turns[i].Wait(t.Context()); err != nil || time.Since(start) != want {
				t.Errorf("request %d: %v after %v, want it after %v", i, err, time.Since(start), want)
			}
		}
	})
}

func TestWhatCountsForARate(t *testing.T) {
	th := newThrottle(t, &keelsonpb.SetQuotaRequest{User: "u", MaxReads: proto.Int64(1), MaxWrites: proto.Int64(1)})
	read := func(r *pb.RangeRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	}
	get, list := read(new(pb.RangeRequest)), read(&pb.RangeRequest{RangeEnd: []byte("z")})
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: new(pb.PutRequest)}}
	remove := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: new(pb.DeleteRangeRequest)}}
	txn := func(then, otherwise *pb.RequestOp) *pb.TxnRequest {
		return &pb.TxnRequest{Success: []*pb.RequestOp{then}, Failure: []*pb.RequestOp{otherwise}}
	}
	for name, c := range map[string]struct {
		request proto.Message
		want    string
	}{
		"Kubernetes' health check": {&pb.RangeRequest{Key: []byte("/registry/health")}, ""},
		"etcdctl's health check":   {&pb.RangeRequest{Key: []byte("health")}, ""},
		"a list from that key on":  {&pb.RangeRequest{Key: []byte("health"), RangeEnd: []byte{0}}, "reads"},
		"Kubernetes' delete":       {txn(remove, get), ""},
		"Kubernetes' update":       {txn(put, get), "writes"},
		"a list beside a delete":   {txn(remove, list), "reads"},
		"gets in a transaction":    {txn(get, get), "reads"},
	} {
		got := ""
		for _, r := range th.Rates("u", c.request) {
			got += string(r.resource)
		}
		if got != c.want {
			t.Errorf("%s counts for %q, want %q", name, got, c.want)
		}
	}
}
