package server

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// TestChangedPeerURLsArePublished restarts one member with the same, other and no peer URLs in its flags.
func TestChangedPeerURLsArePublished(t *testing.T) {
	t.Parallel()
	const a, b, c, d, taken = "http://127.0.0.1:1001", "http://127.0.0.1:1002", "http://127.0.0.1:1003", "http://127.0.0.1:1004", "http://127.0.0.1:1005"
	disk := vfs.NewMem()
	flag := func(url string) []string { return []string{"--initial-advertise-peer-urls", url} }
	var r *serverFixture
	listed := func() string {
		members := r.data.machine.Members()
		local, _ := members.Get(members.LocalID())
		return local.PeerURLs[0]
	}
	for i, step := range []struct {
		name   string
		flags  []string
		want   string // the URL in the member list afterwards
		update string // the URL for a `member update` after that
	}{
		{"founded", append(flag(a), "--initial-cluster", "default="+a), a, ""},
		{"moved", flag(b), b, c},
		{"the same flags as before, behind a member update", flag(b), c, ""},
		{"no flag", nil, c, ""},
		{"the same flags once more", flag(b), c, ""},
		{"flags that the list has already", flag(c), c, ""},
		{"moved again", flag(d), d, ""},
	} {
		r = startServer(t, disk, step.flags...)
		waitUntil(t, step.name+": the flags are noted", func() bool {
			last, err := readLines(disk, "d/member/peer-urls")
			return err == nil && (step.flags == nil || slices.Equal(last, step.flags[1:2]))
		})
		if got := listed(); got != step.want {
			t.Errorf("%d, %s: the list has %s, want %s", i, step.name, got, step.want)
		}
		if step.update != "" {
			id := uint64(r.data.machine.Members().LocalID())
			if _, err := pb.NewClusterClient(r.conn).MemberUpdate(t.Context(), &pb.MemberUpdateRequest{ID: id, PeerURLs: []string{step.update}}); err != nil {
				t.Fatal(err)
			}
		}
		if err := r.shutDown(t); err != nil {
			t.Fatal(err)
		}
	}

	r = startServer(t, disk, flag(d)...)
	cluster := pb.NewClusterClient(r.conn)
	other, err := cluster.MemberAdd(t.Context(), &pb.MemberAddRequest{PeerURLs: []string{taken}, IsLearner: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.shutDown(t); err != nil {
		t.Fatal(err)
	}
	r = startServer(t, disk, flag(taken)...)
	if got := listed(); got != d {
		t.Errorf("the list has %s, which another member holds", got)
	}
	if _, err := pb.NewClusterClient(r.conn).MemberRemove(t.Context(), &pb.MemberRemoveRequest{ID: other.Member.ID}); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the address is free and told", func() bool { return listed() == taken })
	if err := r.shutDown(t); err != nil {
		t.Fatal(err)
	}
}

// waitUntil waits until a condition holds.
func waitUntil(t *testing.T, what string, holds func() bool) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		if time.Now().After(deadline) {
			t.Fatalf("it did not happen in time: %s", what)
		}
		<-tick.C
	}
}
