package bootstrap

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/state/membership"
)

const ownURL = "http://127.0.0.1:1"

// newRunningCluster is a cluster of one member that was told of another one.
func newRunningCluster(t *testing.T) *fakePeer {
	p := newPeer(t, 0xabc)
	p.members = []membership.Member{{ID: 9, PeerURLs: []string{ownURL}}, {ID: 5, PeerURLs: []string{p.URL}, Name: "b", ClientURLs: []string{"http://127.0.0.1:2"}}}
	return p
}

func existingArgs(p *fakePeer) string {
	return fmt.Sprintf("--name=a --initial-cluster=a=%s,b=%s --initial-advertise-peer-urls=%s --initial-cluster-state=existing ", ownURL, p.URL, ownURL)
}

func TestAddedMemberJoinsExistingCluster(t *testing.T) {
	b := newRunningCluster(t)
	plan, err := resolveArgs(t, existingArgs(b), nil)
	wantPlan(t, plan, err, fmt.Sprintf("cluster abc local 9 existing true sources [%s]: 5=b[%s] 9=[%s]", b.URL, b.URL, ownURL))
	b.members[0].Learner = true
	plan, err = resolveArgs(t, existingArgs(b), nil)
	wantPlan(t, plan, err, fmt.Sprintf("cluster abc local 9 existing true sources [%s]: 5=b[%s] 9=[%s]L", b.URL, b.URL, ownURL))
	b.members[0].ClientURLs = []string{"http://127.0.0.1:3"}
	if plan, err = resolveArgs(t, existingArgs(b), nil); err != nil || plan.Local != 9 {
		t.Errorf("a member that has started before does not keep its ID: %+v %v", plan, err)
	}
}

// TestFirstRespondingMemberIsUsed has members that are dead, mute or speak nonsense before one that answers.
func TestFirstRespondingMemberIsUsed(t *testing.T) {
	b, mute := newRunningCluster(t), newPeer(t, 1)
	mute.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "[]") }) // no cluster's id
	dead := deadURL(t)
	b.members = append(b.members, membership.Member{ID: 3, PeerURLs: []string{dead}}, membership.Member{ID: 4, PeerURLs: []string{mute.URL}})
	args := existingArgs(b) + fmt.Sprintf("--initial-cluster=a=%s,b=%s,c=%s,d=%s", ownURL, b.URL, dead, mute.URL)
	plan, err := resolveArgs(t, args, nil)
	if err != nil || plan.Local != 9 || len(plan.Members) != 4 || len(plan.Sources) != 3 {
		t.Errorf("%s %v", summary(plan), err)
	}
	_, err = resolveArgs(t, fmt.Sprintf("--initial-cluster=default=http://localhost:2380,c=%s,d=%s --initial-cluster-state=existing", dead, mute.URL), nil)
	urls := []string{dead, mute.URL}
	slices.Sort(urls)
	wantError(t, "nobody answers", err, "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs…"+
		strings.Join(urls, ",")+"…")
	_, err = resolveArgs(t, "--initial-cluster-state=existing", nil)
	wantError(t, "nobody to ask", err, "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs…--initial-cluster-state new")
	b.members = nil
	_, err = resolveArgs(t, existingArgs(b), nil)
	wantError(t, "nobody in the cluster", err, "cannot fetch cluster info from peer urls: failed to get raft cluster member(s) from the given URLs")
}

func TestExistingClusterMismatchErrorsMatchEtcd(t *testing.T) {
	b := newRunningCluster(t)
	advice := func(listed string) string {
		return fmt.Sprintf("; the running cluster has (not started)=%s,b=%s, and --initial-cluster lists %s: they must name the same members, this one included", ownURL, b.URL, listed)
	}
	const existing = "--name=a --initial-cluster-state=existing --initial-cluster="
	for _, c := range []struct{ args, want string }{
		{existing + "a=" + ownURL + ",b=" + b.URL + ",c=http://127.0.0.1:2", "error validating peerURLs: member count is unequal" + advice("a="+ownURL+",b="+b.URL+",c=http://127.0.0.1:2")},
		{existing + "a=http://127.0.0.1:2,b=" + b.URL, "error validating peerURLs: PeerURLs: no match found for existing member (9, [" + ownURL + "]), " +
			`last resolver error (resolved urls: "` + ownURL + `" != "LAST")` + advice("a=http://127.0.0.1:2,b="+b.URL)},
		{existing + "a=http://127.0.0.1:2,a=" + ownURL + ",b=" + b.URL, "error validating peerURLs: PeerURLs: no match found for existing member (9, [" + ownURL + "]), " +
			`last resolver error (`},
		{existing + "a=" + ownURL + ",b=" + ownURL, "initial cluster a=" + ownURL + ",b=" + ownURL + " has duplicate url"},
		{existing + "c=" + ownURL + ",b=" + b.URL, `couldn't find local name "a" in the initial cluster configuration: --name must be one of the names in --initial-cluster=b=` + b.URL + ",c=" + ownURL},
		{"--name=a --initial-cluster-state=existing --discovery-endpoints=d:1 --discovery-token=t", "discovery URL should not be set when joining existing initial cluster"},
	} {
		_, err := resolveArgs(t, c.args, nil)
		got := fmt.Sprint(err)
		// Which of two candidates is compared last depends on their ids, and so on the port of this run.
		got = strings.NewReplacer(`!= "http://127.0.0.1:2"`, `!= "LAST"`, `!= "`+b.URL+`"`, `!= "LAST"`).Replace(got)
		if strings.HasSuffix(c.want, "(") {
			got = got[:min(len(got), len(c.want))]
		}
		if got != c.want {
			t.Errorf("%s\n got  %s\n want %s", c.args, got, c.want)
		}
	}
}

// TestMembersAreMatchedByAddress has a running member whose name leads to this member's address.
func TestMembersAreMatchedByAddress(t *testing.T) {
	b := newRunningCluster(t)
	dns := &fakeDNS{hosts: map[string]string{"a.example": "127.0.0.1", "b.example": "10.0.0.7"}}
	b.members[0].PeerURLs = []string{"http://a.example:1"}
	plan, err := resolveArgs(t, existingArgs(b), dns)
	if err != nil || plan.Local != 9 {
		t.Errorf("its name leads to its address: %s %v", summary(plan), err)
	}
	// Two of the cluster are meant by one on the list, and this member by nobody.
	c := &remoteCluster{members: []membership.Member{{ID: 1, PeerURLs: []string{"http://127.0.0.1:7"}}, {ID: 2, PeerURLs: []string{"http://127.0.0.1:7"}}}}
	search := &planner{config: parseArgs(t, "--name=a --initial-cluster=a="+ownURL+",b=http://127.0.0.1:7"), hosts: &hostCache{resolver: dns}}
	_, err = search.findLocalMember(t.Context(), initialCluster(search.config.InitialCluster), c)
	wantError(t, "nobody is this one", err, "PeerURLs: no member of the running cluster has ["+ownURL+"]: add this member first, with \"member add\"")
}

func TestIncompatibleClusterVersionIsRejected(t *testing.T) {
	const refused = "incompatible with current running cluster"
	for _, c := range []struct {
		version, downgrade string
		ok                 bool
	}{
		{"3.7.0", "false", true},
		{"3.0.0", "nonsense", true},
		{"3.8.0", "false", false},
		{"4.0.0", "false", false},
		{"2.9.0", "false", false},
		{"not_decided", "false", false},
		{"3.8.0", "true", true},
		{"3.7.0", "true", false},
	} {
		b := newRunningCluster(t)
		b.version, b.downgrade = c.version, c.downgrade
		_, err := resolveArgs(t, existingArgs(b), nil)
		if c.ok && err != nil {
			t.Errorf("%+v: %v", c, err)
		} else if !c.ok {
			wantError(t, fmt.Sprint(c), err, refused)
		}
	}
	// One that does not know does not spoil it, one that is too new does.
	b, other := newRunningCluster(t), newPeer(t, 0xabc)
	b.members = append(b.members, membership.Member{ID: 6, PeerURLs: []string{other.URL}})
	args := existingArgs(b) + "--initial-cluster=a=" + ownURL + ",b=" + b.URL + ",c=" + other.URL
	other.version = "not_decided"
	other.members = b.members
	if _, err := resolveArgs(t, args, nil); err != nil {
		t.Error(err)
	}
	other.version = "3.9.0"
	_, err := resolveArgs(t, args, nil)
	wantError(t, "one too new", err, refused)
}

func TestTooManyLearnersAreRefused(t *testing.T) {
	b := newRunningCluster(t)
	b.members[0].Learner, b.members[1].Learner = true, true
	_, err := resolveArgs(t, existingArgs(b), nil)
	wantError(t, "two learners", err, "membership: too many learner members in cluster")
	if _, err := resolveArgs(t, existingArgs(b)+"--max-learners=2", nil); err != nil {
		t.Error(err)
	}
}

// TestInvalidMemberListsAreRejected reads what no member says.
func TestInvalidMemberListsAreRejected(t *testing.T) {
	header := http.Header{clusterIDHeader: nil}
	header.Set(clusterIDHeader, "abc")
	for _, body := range []string{"", "{", "[]", "null", `[{"id":0}]`, `[{"id":1},{"id":1}]`, `[{"id":-1}]`, `[{"id":"x"}]`} {
		if c, err := parseCluster([]byte(body), header); err == nil {
			t.Errorf("%q: %v", body, c)
		}
	}
	good := []byte(`[{"id":18446744073709551615,"peerURLs":["http://a:1"],"new":{}}]`)
	if c, err := parseCluster(good, header); err != nil || c.members[0].ID != 1<<64-1 {
		t.Errorf("%v %v", c, err)
	}
	for _, id := range []string{"", "xyz", "1ffffffffffffffff"} {
		header.Set(clusterIDHeader, id)
		if c, err := parseCluster(good, header); err == nil {
			t.Errorf("%q: %v", id, c)
		}
	}
	b, other := newRunningCluster(t), newRunningCluster(t)
	for name, handler := range map[string]http.HandlerFunc{
		"endless": func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, maxResponseBytes+1)) },
		"redirected": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, other.URL+"/members", http.StatusFound)
		},
		"refused": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, strings.Repeat("no ", 9999), http.StatusTeapot)
		},
	} {
		b.Config.Handler = handler
		_, err := (peerClient{client: &http.Client{}}).members(t.Context(), b.URL, memberListTimeout)
		if err == nil || len(err.Error()) > 2*maxErrorBytes {
			t.Errorf("%s: %.600v", name, err)
		}
	}
}

func FuzzParseCluster(f *testing.F) {
	f.Add(`[{"id":1,"peerURLs":["http://a:1"],"name":"a","clientURLs":["http://a:2"],"isLearner":true}]`, "abc")
	f.Fuzz(func(t *testing.T, body, id string) {
		header := http.Header{}
		header.Set(clusterIDHeader, id)
		c, err := parseCluster([]byte(body), header)
		if (c == nil) == (err == nil) {
			t.Fatalf("cluster %v with error %v", c, err)
		}
		if c != nil {
			if plan := c.plan(c.members[0].ID); plan.Local == 0 || len(plan.Members) == 0 || c.String() == "" {
				t.Fatalf("an impossible plan: %+v", plan)
			}
		}
	})
}
