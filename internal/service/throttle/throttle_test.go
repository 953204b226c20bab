package throttle

import (
	"errors"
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
	return New(table.View)
}

// admitted sends a request 100 times at once.
func (t *Throttle) admitted(user string, request any) (n int) {
	for range 100 {
		if t.Admit(meter.Client{User: user}, t.Rates(user, request)) == nil {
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
		if held := th.HeldBack(); len(held) != 4 || held[0].User != "carol" || held[0].Requests != 99 || !held[0].ReportOnly {
			t.Errorf("held back: %v", held)
		}
		time.Sleep(time.Second / 2)
		if got := th.admitted("", put); got != 5 {
			t.Errorf("after half a second: %d admitted, want 5", got)
		}
		time.Sleep(2 * heldBackPeriod)
		if held := th.HeldBack(); len(held) > 0 {
			t.Errorf("still held back: %v", held)
		}
	})
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(th.Collector())
	if families, err := registry.Gather(); err != nil || len(families) != 2 || len(families[0].Metric) != 4 {
		t.Errorf("metrics: %v, %v", families, err)
	}
}
