package maintenance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// testCluster is a cluster of three members that apply the same commands.
type testCluster struct {
	t         *testing.T
	mu        sync.Mutex
	index     uint64
	members   map[uint64]*state.Machine
	noChecker map[uint64]bool // members without a ConsistencyChecker
}

func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	c := &testCluster{t: t, index: 1, members: map[uint64]*state.Machine{}, noChecker: map[uint64]bool{}}
	for _, id := range []uint64{3, 4, 5} {
		e, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "state"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { e.Close() })
		err = state.Create(e, state.InitialState{
			Origin: state.Position{Index: 1, Term: 1}, Cluster: 5, Local: membership.ID(id),
			// The order of the addresses makes no difference.
			Members: []membership.Member{{ID: 3, PeerURLs: []string{"http://a", "http://b"}}, {ID: 4}, {ID: 5}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if c.members[id], err = state.Open(e, mvcc.Options{}); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// Propose implements Proposer: it applies a command on all members.
func (c *testCluster) Propose(_ context.Context, op command.Op) (result state.Result, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	for _, m := range c.members {
		if result, err = c.applyTo(m, op); err != nil {
			return result, err
		}
	}
	return result, nil
}

// applyTo applies commands to one member as one log entry.
func (c *testCluster) applyTo(m *state.Machine, ops ...command.Op) (result state.Result, err error) {
	m.Begin()
	for _, op := range ops {
		if result, err = m.Apply(op); err != nil {
			return result, err
		}
	}
	return result, m.Commit(state.Position{Index: c.index, Term: 1})
}

func (c *testCluster) put(key, value string) {
	c.t.Helper()
	if _, err := c.Propose(c.t.Context(), &pb.PutRequest{Key: []byte(key), Value: []byte(value)}); err != nil {
		c.t.Fatal(err)
	}
}

// putDifferent writes a different value on one member than on the others.
func (c *testCluster) putDifferent(id uint64, key string) {
	c.t.Helper()
	put := func(value string) command.Op { return &pb.PutRequest{Key: []byte(key), Value: []byte(value)} }
	c.applyDifferent(id, put("right"), put("wrong"))
}

// applyDifferent applies a different command on one member than on the others.
func (c *testCluster) applyDifferent(id uint64, right, wrong command.Op) {
	c.t.Helper()
	c.index++
	for at, m := range c.members {
		op := right
		if at == id {
			op = wrong
		}
		if _, err := c.applyTo(m, op); err != nil {
			c.t.Fatal(err)
		}
	}
}

// HashKV implements PeerHasher.
func (c *testCluster) HashKV(ctx context.Context, id uint64, rev mvcc.Rev) (mvcc.Hash, error) {
	h, _, err := c.members[id].KV().HashKV(ctx, rev)
	return h, err
}

// runCheckers runs the ConsistencyCheckers of all members for five seconds and returns the result of each.
func (c *testCluster) runCheckers(log *bytes.Buffer) map[uint64]error {
	c.t.Helper()
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	var wg sync.WaitGroup
	ended, mu := map[uint64]error{}, new(sync.Mutex)
	logger := slog.New(slog.NewTextHandler(log, nil))
	for id, m := range c.members {
		if c.noChecker[id] {
			continue
		}
		comparer := NewConsistencyChecker(ConsistencyCheckerOptions{
			Interval: time.Second, Machine: m, Proposer: c, Leadership: &fakeLeadership{term: 1, leads: id == 3}, Peers: c,
			Logger: logger,
		})
		wg.Go(func() {
			err := comparer.Run(ctx)
			mu.Lock()
			defer mu.Unlock()
			ended[id] = err
		})
	}
	time.Sleep(5 * time.Second)
	cancel()
	wg.Wait()
	return ended
}

func (c *testCluster) alarmMembers() (ids []uint64) {
	for _, a := range c.members[3].Alarms() {
		ids = append(ids, a.MemberID)
	}
	return ids
}

func TestEqualMembersPassConsistencyCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		for i := range 50 {
			c.put(fmt.Sprint(i%7), fmt.Sprint(i))
		}
		if _, err := c.Propose(t.Context(), &pb.CompactionRequest{Revision: 20}); err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		for id, err := range c.runCheckers(&log) {
			if err != nil {
				t.Errorf("%d ended with %v", id, err)
			}
		}
		marks, _ := c.members[4].Marks()
		if len(marks) != 2 || len(marks[0].Reports) != 3 || len(c.alarmMembers()) > 0 {
			t.Errorf("%d marks, alarms of %x, %s", len(marks), c.alarmMembers(), log.String())
		}
	})
}

func TestDivergedMemberStopsAndLogsDifference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		for i := range 20 {
			c.put("a", fmt.Sprint(i))
		}
		c.putDifferent(5, "odd")
		for i := range 20 {
			c.put("b", fmt.Sprint(i))
		}
		var log bytes.Buffer
		for id, err := range c.runCheckers(&log) {
			if want := id == 5; errors.Is(err, ErrDiverged) != want {
				t.Errorf("%d ended with %v", id, err)
			}
		}
		if got := c.alarmMembers(); len(got) > 0 {
			t.Errorf("alarms of %x stop the writes of the majority", got)
		}
		if want := `first-difference="revision 22, key \"odd\""`; !strings.Contains(log.String(), want) {
			t.Errorf("the log does not say %s:\n%s", want, log.String())
		}
		// An alarm, as earlier releases raise it, is removed together with the member, so that the cluster accepts
		// writes when its replacement joins.
		alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 5, Alarm: pb.AlarmType_CORRUPT}
		if err := propose(t.Context(), c, alarm); err != nil || len(c.alarmMembers()) != 1 {
			t.Fatalf("alarms of %x: %v", c.alarmMembers(), err)
		}
		m := c.members[3]
		m.Begin()
		if _, err := m.ApplyMemberChange(command.MemberChange{Kind: command.RemoveMember, Member: 5}); err != nil {
			t.Fatal(err)
		}
		if err := m.Commit(state.Position{Index: c.index + 1, Term: 1}); err != nil {
			t.Fatal(err)
		}
		if got := c.alarmMembers(); len(got) > 0 {
			t.Errorf("alarms of %x after the removal", got)
		}
	})
}

func TestEvaluateReports(t *testing.T) {
	report := func(id uint64, compact int64, hash uint64) command.DigestReport {
		return command.DigestReport{Mark: 1, Member: id, CompactRevision: compact, Hash: hash}
	}
	for name, c := range map[string]struct {
		reports            []command.DigestReport
		voters             []uint64
		differs, undecided bool
	}{
		"three of five, late or not":  {[]command.DigestReport{report(1, 0, 9), report(2, 0, 7), report(3, 0, 7), report(4, 0, 7)}, []uint64{1, 2, 3, 4, 5}, true, false},
		"no majority can come":        {[]command.DigestReport{report(1, 0, 9), report(2, 0, 7), report(3, 0, 8)}, []uint64{1, 2, 3, 4}, false, true},
		"alone with it":               {[]command.DigestReport{report(1, 0, 9), report(2, 0, 7), report(3, 0, 7)}, []uint64{1, 2, 3}, true, false},
		"with most":                   {[]command.DigestReport{report(1, 0, 7), report(2, 0, 7), report(3, 0, 9)}, []uint64{1, 2, 3}, false, false},
		"most have not told":          {[]command.DigestReport{report(1, 0, 9), report(2, 0, 7)}, []uint64{1, 2, 3}, false, false},
		"compacted differently":       {[]command.DigestReport{report(1, 5, 9), report(2, 0, 7), report(3, 0, 7)}, []uint64{1, 2, 3}, false, false},
		"two of two":                  {[]command.DigestReport{report(1, 0, 9), report(2, 0, 7)}, []uint64{1, 2}, false, true},
		"three of three":              {[]command.DigestReport{report(1, 0, 9), report(2, 0, 7), report(3, 0, 8)}, []uint64{1, 2, 3}, false, true},
		"a learner that differs":      {[]command.DigestReport{report(1, 0, 9), report(2, 0, 7), report(3, 0, 7)}, []uint64{2, 3}, true, false},
		"learners do not outvote":     {[]command.DigestReport{report(1, 0, 9), report(2, 0, 7), report(3, 0, 7)}, []uint64{1}, false, false},
		"all the same, one is silent": {[]command.DigestReport{report(1, 0, 7), report(2, 0, 7)}, []uint64{1, 2, 3}, false, false},
	} {
		reports := map[uint64]command.DigestReport{}
		for _, r := range c.reports {
			reports[r.Member] = r
		}
		if v := evaluateReports(c.reports[0], reports, c.voters, false); v.differs != c.differs || v.undecided != c.undecided {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// TestDifferenceIsReportedWithoutAllReports checks that a difference between two of three members is reported
// even if the third one never answers.
func TestDifferenceIsReportedWithoutAllReports(t *testing.T) {
	reports := map[uint64]command.DigestReport{1: {Member: 1, Hash: 9}, 2: {Member: 2, Hash: 7}}
	for late, want := range map[bool]bool{false: false, true: true} {
		if v := evaluateReports(reports[1], reports, []uint64{1, 2, 3}, late); v.undecided != want || v.differs {
			t.Errorf("late %v: %+v", late, v)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.noChecker[5] = true
		c.put("a", "1")
		c.putDifferent(4, "odd")
		var log bytes.Buffer
		for id, err := range c.runCheckers(&log) {
			if err != nil {
				t.Errorf("%d ended with %v", id, err)
			}
		}
		if got := c.alarmMembers(); !slices.Equal(got, []uint64{3, 4}) {
			t.Errorf("alarms of %x", got)
		}
		if want := `first-difference="revision 3, key \"odd\""`; strings.Count(log.String(), want) < 2 {
			t.Errorf("the logs do not say %s:\n%s", want, log.String())
		}
	})
}

// TestDifferenceOutsideKeysIsDetected uses members that differ in one lease, user or role, but not in their
// keys.
func TestDifferenceOutsideKeysIsDetected(t *testing.T) {
	for name, ops := range map[string][2]command.Op{
		"lease": {&pb.LeaseGrantRequest{ID: 8, TTL: 60}, &pb.LeaseGrantRequest{ID: 9, TTL: 60}},
		"user":  {&pb.AuthUserAddRequest{Name: "ann"}, &pb.AuthUserAddRequest{Name: "bob"}},
		"role":  {&pb.AuthRoleAddRequest{Name: "ann"}, &pb.AuthRoleAddRequest{Name: "bob"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestCluster(t)
			c.put("a", "1")
			c.applyDifferent(4, ops[0], ops[1])
			var log bytes.Buffer
			for id, err := range c.runCheckers(&log) {
				if want := id == 4; errors.Is(err, ErrDiverged) != want {
					t.Errorf("%s: %d ended with %v", name, id, err)
				}
			}
			if !strings.Contains(log.String(), "the keys are the same") {
				t.Errorf("%s: the log does not say where:\n%s", name, log.String())
			}
		})
	}
}

// TestMarkBetweenPutsOfOneBatchIsReported checks a mark that is applied in the same batch as earlier and
// later puts.
func TestMarkBetweenPutsOfOneBatchIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		m := c.members[3]
		ctx, cancel := context.WithCancel(t.Context())
		comparer := NewConsistencyChecker(ConsistencyCheckerOptions{
			Machine: m, Proposer: c, Leadership: &fakeLeadership{}, Peers: c, Logger: slog.New(slog.DiscardHandler),
		})
		ended := make(chan error)
		go func() { ended <- comparer.Run(ctx) }()
		synctest.Wait()
		m.Begin()
		for _, op := range []command.Op{&pb.PutRequest{Key: []byte("a")}, &command.DigestMark{ID: 7}, &pb.PutRequest{Key: []byte("a")}} {
			if _, err := m.Apply(op); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait() // a ConsistencyChecker that is notified too early runs now
		if marks, _ := m.Marks(); len(marks) > 0 {
			t.Errorf("a mark is visible before its batch is committed")
		}
		c.index++
		if err := m.Commit(state.Position{Index: c.index, Term: 1}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if marks, _ := m.Marks(); len(marks) != 1 || marks[0].Rev != 2 || len(marks[0].Reports) != 1 {
			t.Errorf("the marks are %+v", marks)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// TestDivergedMemberDoesNotRestart starts the member again, first with the others and then alone.
func TestDivergedMemberDoesNotRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.putDifferent(5, "odd")
		c.runCheckers(new(bytes.Buffer))
		run := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return NewConsistencyChecker(ConsistencyCheckerOptions{
				Machine: c.members[5], Proposer: c, Leadership: &fakeLeadership{}, Peers: c, Logger: slog.New(slog.DiscardHandler),
			}).Run(ctx)
		}
		if err := run(); !errors.Is(err, ErrDiverged) || !strings.Contains(err.Error(), "revision 2") || !strings.Contains(err.Error(), "--auto-rejoin") {
			t.Errorf("the second start ends with %v", err)
		}
		m := c.members[5]
		m.Begin()
		for _, id := range []uint64{3, 4} {
			if r, err := m.ApplyMemberChange(command.MemberChange{Kind: command.RemoveMember, Member: id}); err != nil || r.Err != nil {
				t.Fatal(err, r.Err)
			}
		}
		c.index++
		if err := m.Commit(state.Position{Index: c.index, Term: 1}); err != nil {
			t.Fatal(err)
		}
		delete(c.members, 3)
		delete(c.members, 4)
		if err := run(); err != nil {
			t.Errorf("alone it ends with %v", err)
		}
		if _, ok, err := m.Diverged(); ok || err != nil {
			t.Errorf("alone it still differs, %v", err)
		}
	})
}
