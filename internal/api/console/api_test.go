package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/doctor"
)

// member is one of two members; the other is down. A token is the name of its user.
type member struct{ users bool }

func (m member) UsersEnabled() bool { return m.users }

func (member) Members() ([]*doctor.Member, uint64) {
	return []*doctor.Member{{ID: 1, Name: "a"}, {ID: 2, Name: "b"}}, 1
}

func (member) Report(context.Context, uint64) (doctor.SelfReport, error) {
	return doctor.SelfReport{Status: &pb.StatusResponse{Leader: 1}}, nil
}

func (m member) Identify(r *http.Request) (bool, error) {
	user := r.Header.Get("Authorization")
	if m.users && user == "" {
		return false, errors.New("no user")
	}
	return !m.users || user == "root", nil
}

func (member) Load(_ context.Context, id uint64, _ *keelsonpb.TopRequest) (*keelsonpb.TopResponse, error) {
	if id == 2 {
		return nil, errors.New("down")
	}
	return &keelsonpb.TopResponse{Member: "a"}, nil
}

func TestRoutesNeedAUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHandler(t, true)
		for _, c := range []struct {
			route, user string
			status      int
			body        string
		}{
			{"health", "", 401, ""}, {"trend", "", 401, ""}, {"load", "", 401, ""}, {"search", "", 401, ""}, {"decode", "", 401, ""},
			{"health", "ann", 200, `"self":"a"`}, {"trend", "ann", 200, "[]"}, {"load", "ann", 403, ""},
			{"load", "root", 200, `[{"name":"a","top":{"member":"a"}},{"name":"b","error":"down"}]`},
		} {
			got := get(h, apiPath+c.route, func(r *http.Request) { r.Header.Set("Authorization", c.user) })
			if got.Code != c.status || !strings.Contains(got.Body.String(), c.body) {
				t.Errorf("%+v: %d %s", c, got.Code, got.Body)
			}
		}
	})
}

func TestDecode(t *testing.T) {
	object := []byte("k8s\x00\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x07\x0a\x05\x0a\x03web")
	for _, c := range []struct {
		values [][]byte
		status int
		body   string
	}{
		{[][]byte{[]byte("text"), object, object[:9]}, 200, `{"1":{"apiVersion":"v1","kind":"Pod","metadata":{"name":"web"}}}`},
		{slices.Repeat([][]byte{object}, maxDecodeValues+1), 400, "at most"},
		{[][]byte{make([]byte, maxDecodeBytes)}, 400, "at most"},
	} {
		body, err := json.Marshal(c.values)
		if err != nil {
			t.Fatal(err)
		}
		got := get(newHandler(t, false), apiPath+"decode", func(r *http.Request) {
			r.Method, r.Body = http.MethodPost, io.NopCloser(strings.NewReader(string(body)))
		})
		if got.Code != c.status || !strings.Contains(got.Body.String(), c.body) {
			t.Errorf("%d values: %d %s", len(c.values), got.Code, got.Body)
		}
	}
}

// slowKeys answers ranges of sorted keys, each in half of maxSearchTime.
type slowKeys struct {
	pb.KVClient
	keys []string
}

func (s slowKeys) Range(_ context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	time.Sleep(maxSearchTime / 2) // in synctest
	from, _ := slices.BinarySearch(s.keys, string(r.Key))
	to, _ := slices.BinarySearch(s.keys, string(r.RangeEnd))
	out := &pb.RangeResponse{Count: int64(to - from), More: to-from > int(r.Limit)}
	for _, key := range s.keys[from:min(to, from+int(r.Limit))] {
		out.Kvs = append(out.Kvs, &mvccpb.KeyValue{Key: []byte(key)})
	}
	return out, nil
}

func TestSearchIsBoundedAndContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv := slowKeys{keys: []string{"a/Web-999"}}
		for i := range 5 * searchPageKeys {
			kv.keys = append(kv.keys, fmt.Sprintf("b/Web-%04d", i))
		}
		for text, want := range map[string]struct{ keys, requests int }{"wEB-999": {10, 3}, "-00": {100, 4}, "none": {0, 3}} {
			keys, requests, searched := 0, 0, int64(0)
			for found := (matches{Left: 1}); found.Left > 0; requests++ {
				var err error
				if found, err = search(t.Context(), kv, "b/", string(found.Last), text); err != nil {
					t.Fatal(err)
				}
				keys, searched = keys+len(found.Keys), searched+found.Searched
			}
			if keys != want.keys || requests != want.requests || searched != 5*searchPageKeys {
				t.Errorf("%s: %d of %d keys in %d requests, want %+v", text, keys, searched, requests, want)
			}
		}
	})
}

func TestTrendHasTheLastHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		puts := prometheus.NewCounter(prometheus.CounterOpts{Name: "etcd_mvcc_put_total"})
		syncs := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "etcd_disk_wal_fsync_duration_seconds", Buckets: []float64{1, 2, 4}})
		registry := prometheus.NewRegistry()
		registry.MustRegister(puts, syncs)
		h, err := New(Options{Member: member{}, Metrics: registry})
		if err != nil {
			t.Fatal(err)
		}
		go h.Run(t.Context())
		syncs.Observe(3)
		time.Sleep(2*trendLength + time.Second)
		puts.Add(50)
		syncs.Observe(1.5)
		time.Sleep(trendInterval)
		points := h.trend.after(0)
		first, last := points[0], points[len(points)-1]
		if last.UnixMilli-first.UnixMilli != trendLength.Milliseconds() || first.Sync != 0 || last.Puts != 5 || math.Abs(last.Sync-1.99) > 1e-9 {
			t.Errorf("%d points from %+v to %+v", len(points), first, last)
		}
		if again := h.trend.after(last.UnixMilli); len(again) > 0 {
			t.Errorf("sent again: %+v", again)
		}
	})
}
