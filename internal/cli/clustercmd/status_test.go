package clustercmd

import (
	"errors"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/testing/clitest"
)

func TestStatusOutputFormats(t *testing.T) {
	addr := clitest.StartStatusServer(t)
	t.Setenv("ETCDCTL_ENDPOINTS", "127.0.0.1:1")
	t.Setenv("KEELSON_ENDPOINTS", addr)
	code, out, errs := clitest.Run(t, Commands, "status")
	if code != 0 || errs != "" {
		t.Errorf("exit %d: %s", code, errs)
	}
	clitest.CheckFacts(t, out, addr+" a1 leader", "Keelson 0.1.0 etcd 3.7.3", "revision 8", "5.0 MiB 1.5 KiB", "term 2 index 9 applied 9",
		"catch-up 40 entries 3s",
		"file:///b up to date this member proven "+time.UnixMilli(1_800_000_000_000).Format(time.DateTime), "s3://c behind 2m5s full disk", "problem alarm:NOSPACE")
	want := `{"endpoint":"` + addr + `","cluster_id":"c1","member_id":"a1","leader":"a1","version":"3.7.3","keelson_version":"0.1.0","revision":8,` +
		`"db_size":5242880,"db_size_in_use":1500,"raft_term":2,"raft_index":9,"raft_applied_index":9,"problems":["memberID:161 alarm:NOSPACE"],` +
		`"backups":[{"store":"file:///b","lag_seconds":0.3,"writing":true,"proven":"2027-01-15T08:00:00Z"},{"store":"s3://c","lag_seconds":125.9,"writing":false,"unproven":"full disk"}],` +
		`"catching_up":{"phase":"replaying","left":40,"seconds_left":3}}` + "\n"
	if code, out, errs := clitest.Run(t, Commands, "status -w json"); code != 0 || out != want || errs != "" {
		t.Errorf("exit %d\n%s%s\nwant\n%s", code, out, errs, want)
	}
}

func TestDataSize(t *testing.T) {
	for _, c := range []struct {
		total, inUse int64
		want         string
	}{
		{1, 1, "empty"}, {3000, 3000, "2.9 KiB"}, {20480, 4096, "20.0 KiB, of which 4.0 KiB in use"},
	} {
		if got := dataSize(c.total, c.inUse); got != c.want {
			t.Errorf("%d bytes, %d in use: %q, want %q", c.total, c.inUse, got, c.want)
		}
	}
}

func TestStatusReportsUnreachableServer(t *testing.T) {
	addr := clitest.StartStatusServer(t)
	code, out, errs := clitest.Run(t, Commands, "status --endpoints "+addr+",127.0.0.1:1")
	if code != cmdline.ExitError || !strings.Contains(out, "member a1, leader") || !strings.Contains(out, "127.0.0.1:1: no server responds") || !strings.Contains(errs, "not all") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}

func TestStatusOfCluster(t *testing.T) {
	_, addr := clitest.StartFakeCluster(t)
	code, out, errs := clitest.Run(t, Commands, "status --cluster --endpoints "+addr)
	clitest.CheckFacts(t, out, "a1 follower", "b2 leader", "c3 learner")
	if code != 0 || errs != "" {
		t.Errorf("exit %d: %s", code, errs)
	}
}

func TestStatusWithoutQuorumNamesMembers(t *testing.T) {
	var members []*pb.Member
	var list []endpointStatus
	for i, name := range []string{"a", "b", "c"} {
		members = append(members, &pb.Member{ID: uint64(i + 1), Name: name, PeerURLs: []string{"peer"}, ClientURLs: []string{name + ":1"}})
		list = append(list, endpointStatus{endpoint: name + ":1", err: errors.New("no server responds")})
	}
	list[0].status, list[0].err = &clientv3.StatusResponse{Header: &pb.ResponseHeader{MemberId: 1}}, nil
	clitest.CheckFacts(t, describeQuorum(members, list), "1 of 3 voters 2 needed b, c recover")
	list[1].status, list[1].err = &clientv3.StatusResponse{Header: &pb.ResponseHeader{MemberId: 2}, Leader: 1}, nil
	if text := describeQuorum(members, list); strings.Contains(text, "recover") || nameAt(members, "c:1") != "c" {
		t.Errorf("with a quorum: %s", text)
	}
}
