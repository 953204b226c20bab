package rpc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
)

// fakeCluster is the Cluster of a fixture.
type fakeCluster struct {
	*fakeReplica
	*fakeConnectivity
	*fakeLeader
}

// fakeConnectivity holds the connections of a fixture.
type fakeConnectivity struct {
	mu    sync.Mutex
	since map[uint64]time.Time
}

func (w *fakeConnectivity) ActiveSince(id uint64) (time.Time, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	since, ok := w.since[id]
	return since, ok
}

// connect reports a member as connected for the given time; with a negative age, only from a time in the
// future on.
func (w *fakeConnectivity) connect(id uint64, age time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.since[id] = time.Now().Add(-age)
}

// disconnectAll ends all connections.
func (w *fakeConnectivity) disconnectAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.since)
}

// fakeLeader is a LeaderClient whose answers the test provides.
type fakeLeader struct {
	promote    func(id uint64) error
	renew      func(id lease.ID) (int64, error)
	timeToLive func(id lease.ID) (left, granted int64, ok bool, err error)
}

func (f *fakeLeader) Promote(_ context.Context, id uint64) error { return f.promote(id) }

func (f *fakeLeader) Renew(_ context.Context, id lease.ID) (int64, error) { return f.renew(id) }

func (f *fakeLeader) TimeToLive(_ context.Context, id lease.ID) (left, granted int64, ok bool, err error) {
	return f.timeToLive(id)
}

// clusterFixture is a fixture whose cluster has several members.
type clusterFixture struct {
	*fixture
	connectivity *fakeConnectivity
	leader       *fakeLeader
}

func newClusterFixture(t *testing.T, change func(*Deps)) *clusterFixture {
	t.Helper()
	v := &clusterFixture{connectivity: &fakeConnectivity{since: map[uint64]time.Time{}}, leader: new(fakeLeader)}
	v.fixture = newFixture(t, func(d *Deps) {
		d.Cluster, d.Leader = fakeCluster{d.Replica.(*fakeReplica), v.connectivity, v.leader}, v.leader
		if change != nil {
			change(d)
		}
	})
	return v
}

// applyChange applies a membership change. A member with a name counts as started.
func (v *clusterFixture) applyChange(t *testing.T, id uint64, kind command.ChangeKind, name string) {
	t.Helper()
	change := command.MemberChange{Kind: kind, Member: id, PeerURLs: []string{fmt.Sprintf("http://m%d:1", id)}}
	if res, err := v.replica.ChangeMembership(t.Context(), change); err != nil || res.Err != nil {
		t.Fatal(err, res.Err)
	}
	if _, err := v.replica.Propose(t.Context(), &command.MemberPublish{ID: id, Name: name}); err != nil {
		t.Fatal(err)
	}
}

func newURL(n int) []string { return []string{fmt.Sprintf("http://new%d:1", n)} }

func TestMemberAddUpdateRemove(t *testing.T) {
	h, ctx := newFixture(t, nil), context.Background()
	second := time.Now().Truncate(time.Second)
	added, err := h.cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{" http://b:2", "http://a:1 "}})
	if err != nil {
		t.Fatal(err)
	}
	wantHeader(t, "add", added.Header, 0)
	urls := []string{"http://a:1", "http://b:2"}
	if m := added.Member; !slices.Equal(m.PeerURLs, urls) || m.IsLearner || m.Name != "" || len(m.ClientURLs) != 0 || len(added.Members) != 2 {
		t.Errorf("added %v", added)
	}
	for ; added.Member.ID != newMemberID(urls, second); second = second.Add(time.Second) {
		if second.After(time.Now()) {
			t.Fatalf("the ID is %x", added.Member.ID)
		}
	}
	updated, err := h.cluster.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: added.Member.ID, PeerURLs: []string{"http://d:1", "http://c:1"}})
	if err != nil {
		t.Fatal(err)
	}
	wantHeader(t, "update", updated.Header, 0)
	list, err := h.cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	if err != nil || len(list.Members) != 2 || len(updated.Members) != 2 {
		t.Fatal(list, updated, err)
	}
	for _, m := range list.Members {
		if m.ID == added.Member.ID && !slices.Equal(m.PeerURLs, []string{"http://d:1", "http://c:1"}) {
			t.Errorf("after the update: %v", m)
		}
	}
	removed, err := h.cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: added.Member.ID})
	if err != nil || len(removed.Members) != 1 || removed.Members[0].ID != testMemberID {
		t.Fatal(removed, err)
	}
	wantHeader(t, "remove", removed.Header, 0)
	for name, call := range map[string]func(id uint64) error{
		"remove": func(id uint64) error {
			_, err := h.cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
			return err
		},
		"update": func(id uint64) error {
			_, err := h.cluster.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: id, PeerURLs: newURL(1)})
			return err
		},
		"update to no URL": func(id uint64) error {
			_, err := h.cluster.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: id})
			return err
		},
		"promote": func(id uint64) error {
			_, err := h.cluster.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: id})
			return err
		},
	} {
		for _, id := range []uint64{added.Member.ID, 404, 0} {
			wantError(t, name, call(id), rpctypes.ErrGRPCMemberNotFound)
		}
	}
}

func TestPeerURLsAreChecked(t *testing.T) {
	h, ctx := newFixture(t, nil), context.Background()
	for _, bad := range [][]string{
		nil, {""}, {"nonsense"}, {"ftp://a:1"}, {"http://a"}, {"http://a:1/"}, {"http://a:1/path"}, {"http://a:1", "b"}, {"http://%zz:1"},
	} {
		_, err := h.cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: bad})
		wantError(t, fmt.Sprintf("add %q", bad), err, rpctypes.ErrGRPCMemberBadURLs)
	}
	for _, good := range [][]string{{"https://a:1", "http://[::1]:2"}, {"unix://some/path"}, {"unixs://a:1"}, {"http://:0"}} {
		if _, err := h.cluster.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: testMemberID, PeerURLs: good}); err != nil {
			t.Errorf("update to %q: %v", good, err)
		}
	}
	if _, err := h.cluster.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: testMemberID, PeerURLs: newURL(1)}); err != nil {
		t.Fatal(err)
	}
	_, err := h.cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"http://x:1", newURL(1)[0]}})
	wantError(t, "add with a URL that is taken", err, rpctypes.ErrGRPCPeerURLExist)
}

// TestMemberIsAddedAgainAtOnce adds and removes the same URLs so often that some rounds share a second.
func TestMemberIsAddedAgainAtOnce(t *testing.T) {
	h := newFixture(t, nil)
	for round := range 10 {
		added, err := h.cluster.MemberAdd(t.Context(), &pb.MemberAddRequest{PeerURLs: newURL(1), IsLearner: true})
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if _, err := h.cluster.MemberRemove(t.Context(), &pb.MemberRemoveRequest{ID: added.Member.ID}); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
}

// TestMemberIDMatchesEtcd compares with an ID that etcd 3.7.3 generated.
func TestMemberIDMatchesEtcd(t *testing.T) {
	if id := newMemberID([]string{"http://127.0.0.1:32381", "http://127.0.0.1:32380"}, time.Unix(1795840080, 0)); id != 0x810fcc67dd1898fc {
		t.Errorf("got %x", id)
	}
}

func TestMaxLearnersIsEnforced(t *testing.T) {
	h, ctx := newFixture(t, func(d *Deps) { d.MaxLearners = 2 }), context.Background()
	add := func(urls []string, learner bool) error {
		_, err := h.cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: urls, IsLearner: learner})
		return err
	}
	for n := range 2 {
		if err := add(newURL(n), true); err != nil {
			t.Fatal(err)
		}
	}
	wantError(t, "a third learner", add(newURL(3), true), rpctypes.ErrGRPCTooManyLearners)
	// Other errors take precedence.
	wantError(t, "a third learner of a known URL", add([]string{newURL(0)[0], "http://else:1"}, true), rpctypes.ErrGRPCPeerURLExist)
	if err := add(newURL(4), false); err != nil {
		t.Errorf("a voter: %v", err)
	}
}

// TestStrictReconfigKeepsQuorum tries changes in all kinds of clusters. A member is connected (u), named and
// disconnected (d), connected only recently (n), or added and never started (a); a capital letter is a
// learner. This member is always connected.
func TestStrictReconfigKeepsQuorum(t *testing.T) {
	const few, sick = "not enough started", "unhealthy"
	for _, tc := range []struct{ others, voter, learner, self, last string }{
		{"", "", "", few, ""},
		{"u", "", "", "", ""},
		{"n", sick, sick, sick, sick},
		{"d", sick, sick, sick, ""},
		{"a", few, sick, few, ""},
		{"U", "", "", few, ""},
		{"uu", "", "", "", ""},
		{"un", sick, sick, sick, sick},
		{"ud", sick, sick, sick, ""},
		{"ua", few, sick, few, ""},
		{"dd", sick, sick, sick, ""},
		{"aa", few, sick, few, few},
		{"uuu", "", "", "", ""},
		{"uud", "", "", "", ""},
		{"uudd", sick, sick, sick, ""},
		{"uuA", "", "", "", ""},
	} {
		for _, strict := range []bool{true, false} {
			v := newClusterFixture(t, func(d *Deps) { d.StrictReconfigCheck = strict })
			for i, kind := range tc.others {
				id, name, as := uint64(i+1), "named", command.AddVoter
				if kind < 'a' {
					as = command.AddLearner
				}
				switch kind | 0x20 {
				case 'u':
					v.connectivity.connect(id, time.Minute)
				case 'n':
					v.connectivity.connect(id, healthInterval/2)
				case 'a':
					name = ""
				}
				v.applyChange(t, id, as, name)
			}
			rules := v.deps.reconfig()
			for what, got := range map[string]struct {
				err  error
				want string
			}{
				"add a voter":      {rules.validateAdd(false), tc.voter},
				"add a learner":    {rules.validateAdd(true), tc.learner},
				"remove this":      {rules.validateRemove(testMemberID), tc.self},
				"remove the last":  {rules.validateRemove(uint64(len(tc.others))), tc.last},
				"remove a learner": {rules.validateRemove(uint64(strings.IndexFunc(tc.others, func(r rune) bool { return r < 'a' }) + 1)), ""},
			} {
				if what == "remove a learner" && strings.ToLower(tc.others) == tc.others || what == "remove the last" && tc.others == "" {
					continue
				}
				want := got.want
				if !strict {
					want = ""
				}
				if text := fmt.Sprint(got.err); (got.err != nil) != (want != "") || !strings.Contains(text, want) {
					t.Errorf("members %q, strict %v: %s: %v, want %q", tc.others, strict, what, got.err, want)
				}
			}
		}
	}
}

func TestRefusedChangesAreNotProposed(t *testing.T) {
	v := newClusterFixture(t, nil)
	v.applyChange(t, 2, command.AddVoter, "two")
	before := v.replica.proposals.Load()
	_, err := v.cluster.MemberAdd(t.Context(), &pb.MemberAddRequest{PeerURLs: newURL(1)})
	wantError(t, "add", err, rpctypes.ErrGRPCUnhealthy)
	_, err = v.cluster.MemberRemove(t.Context(), &pb.MemberRemoveRequest{ID: testMemberID})
	wantError(t, "remove", err, rpctypes.ErrGRPCUnhealthy)
	if n := v.replica.proposals.Load() - before; n != 0 {
		t.Errorf("%d proposals", n)
	}
}

// TestAddLearnerStopsWhenClientCancels adds a learner while another one is being added.
func TestAddLearnerStopsWhenClientCancels(t *testing.T) {
	s := &clusterServer{addLearnerSem: make(chan struct{}, 1)}
	s.addLearnerSem <- struct{}{}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.addLearner(ctx, command.MemberChange{Kind: command.AddLearner}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestTimeoutsReportLostConnections(t *testing.T) {
	v := newClusterFixture(t, func(d *Deps) { d.StrictReconfigCheck = false })
	v.applyChange(t, 2, command.AddVoter, "two")
	v.applyChange(t, 3, command.AddVoter, "three")
	timeout := replication.ErrTimeout
	for _, tc := range []struct {
		leader uint64
		ages   map[uint64]time.Duration
		want   error
	}{
		{testMemberID, nil, rpctypes.ErrGRPCTimeoutDueToConnectionLost},
		{testMemberID, map[uint64]time.Duration{2: time.Hour}, rpctypes.ErrGRPCTimeout},
		{testMemberID, map[uint64]time.Duration{2: -time.Hour}, rpctypes.ErrGRPCTimeoutDueToConnectionLost},
		{2, map[uint64]time.Duration{2: time.Hour}, rpctypes.ErrGRPCTimeout},
		{2, map[uint64]time.Duration{3: time.Hour}, rpctypes.ErrGRPCTimeoutDueToConnectionLost},
		{0, nil, rpctypes.ErrGRPCTimeout},
	} {
		v.replica.setLeader(tc.leader)
		v.connectivity.disconnectAll()
		for id, age := range tc.ages {
			v.connectivity.connect(id, age)
		}
		v.replica.proposeErr.Store(&timeout)
		_, err := v.kv.Put(t.Context(), &pb.PutRequest{Key: []byte("a")})
		wantError(t, fmt.Sprintf("put with leader %x and %v", tc.leader, tc.ages), err, tc.want)
		_, err = v.cluster.MemberAdd(t.Context(), &pb.MemberAddRequest{PeerURLs: newURL(1)})
		wantError(t, fmt.Sprintf("add with leader %x and %v", tc.leader, tc.ages), err, tc.want)
	}
}
