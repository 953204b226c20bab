package doctor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// reportingCluster has three members, of which m1 examines. Those without a report do not answer.
type reportingCluster struct {
	reports map[uint64]SelfReport
	asked   atomic.Int32
}

func (*reportingCluster) UsersEnabled() bool { return true }

func (*reportingCluster) Members() (all []*Member, self uint64) {
	for id := uint64(1); id <= 3; id++ {
		all = append(all, &Member{ID: id, Name: fmt.Sprint("m", id), PeerURLs: []string{fmt.Sprintf("https://10.0.0.%d:2380", id)}})
	}
	return all, 1
}

func (c *reportingCluster) Report(_ context.Context, id uint64) (SelfReport, error) {
	c.asked.Add(1)
	r, ok := c.reports[id]
	if !ok {
		return r, errors.New("no answer")
	}
	body, err := r.Encode(1 << 20)
	if err != nil {
		return r, err
	}
	return DecodeSelfReport(body)
}

// reportOf returns the report of a member that knows a leader and is connected to some others.
func reportOf(leader uint64, peers ...int) SelfReport {
	r := SelfReport{Status: &pb.StatusResponse{Leader: leader}, Metrics: "os_fd_used 1\n"}
	for _, id := range peers {
		r.Metrics += fmt.Sprintf("etcd_network_active_peers{Remote=\"%d\"} 1\n", id)
	}
	return r
}

func examine(t *testing.T, e *Examiner, withLoad bool) *Examination {
	t.Helper()
	x, err := e.Examine(t.Context(), withLoad)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func TestExaminationFromAMember(t *testing.T) {
	earlierRelease := SelfReport{Status: new(pb.StatusResponse)}
	for _, c := range []struct {
		name      string
		reports   map[uint64]SelfReport
		want      string
		unchecked int
	}{
		{"healthy", map[uint64]SelfReport{1: reportOf(1, 2, 3), 2: reportOf(1, 1, 3), 3: reportOf(1, 1, 2)}, "", 0},
		{"one dead", map[uint64]SelfReport{1: reportOf(1, 2), 2: reportOf(1, 1)}, "member-down certain [m3];", 0},
		{"alone", map[uint64]SelfReport{1: reportOf(0)}, "no-leader likely [];member-down likely [m2];member-down likely [m3];", 0},
		{"broken link", map[uint64]SelfReport{1: reportOf(2, 2), 2: reportOf(2, 1, 3)}, "member-unreachable-from-here likely [m3];", 0},
		{"earlier release", map[uint64]SelfReport{1: reportOf(1, 2, 3), 2: reportOf(1, 1, 3), 3: earlierRelease}, "", 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			x, got := examine(t, NewExaminer(&reportingCluster{reports: c.reports}), true), ""
			for _, f := range x.Findings {
				got += fmt.Sprintf("%s %s %v;", f.ID, f.Certainty, f.Members)
				if strings.Contains(f.Advice, "client port") {
					t.Errorf("%s: no client port was tried: %s", c.name, f.Advice)
				}
			}
			if got != c.want || len(x.Unchecked) != c.unchecked {
				t.Errorf("%s: found %q, want %q; not checked: %q", c.name, got, c.want, x.Unchecked)
			}
		})
	}
}

func TestCallersShareReportsButNotTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := reportOf(1, 2, 3)
		slow.Metrics += "keelson_watch_lag_revisions 5000\n"
		slow.Top = &keelsonpb.TopResponse{Watchers: []*keelsonpb.WatcherLoad{{Key: "secret/", Lag: 5000}}}
		c := &reportingCluster{reports: map[uint64]SelfReport{1: slow, 2: reportOf(1, 1, 3), 3: reportOf(1, 1, 2)}}
		e := NewExaminer(c)
		for _, root := range []bool{true, false, true} {
			found := examine(t, e, root).Findings
			if len(found) != 1 || strings.Contains(found[0].Happened, "secret/") != root {
				t.Errorf("root is %v, and sees %+v", root, found)
			}
		}
		if asked := c.asked.Load(); asked != 6 {
			t.Errorf("%d reports were requested, want two of each member", asked)
		}
		delete(c.reports, 3)
		time.Sleep(roundLife + time.Millisecond)
		if examine(t, e, true).Members[2].Answers {
			t.Error("an old report stands in for a member that is gone")
		}
	})
}

func TestRestartBetweenTwoSamples(t *testing.T) {
	m := &Member{First: sample(t, -time.Second, fsyncs+`_bucket{le="0.128"} 9`, fsyncs+"_count 9"), Last: sample(t, 0)}
	if slow(m.between(fsyncs, "")) {
		t.Error("a member without syncs has a slow disk")
	}
}

func TestLongKeysDoNotSilenceAMember(t *testing.T) {
	r := reportOf(1)
	r.Top = new(keelsonpb.TopResponse)
	for range 200 {
		r.Top.Watchers = append(r.Top.Watchers, &keelsonpb.WatcherLoad{Key: rand.Text()})
	}
	if body, err := r.Encode(1000); err != nil || len(body) > 1000 {
		t.Errorf("%d bytes, %v", len(body), err)
	}
}
