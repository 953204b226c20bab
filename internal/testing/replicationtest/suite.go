package replicationtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/lease"
)

// Test is one test of the suite.
type Test func(t *testing.T, all []Server)

// Run runs the suite. The function with must start servers that share an empty log, pass them to the test, and then
// stop those that still run. It must start enough servers to tolerate the loss of one.
func Run(t *testing.T, with func(*testing.T, Test)) {
	t.Helper()
	for name, test := range map[string]Test{
		"one order":           testOneOrder,
		"without waiting":     testWithoutWaiting,
		"refused commands":    testRefusedCommands,
		"term ends":           testTermEnds,
		"cancel":              testCancel,
		"refuse queued reads": testRefuseQueued,
		"stop":                testStop,
	} {
		t.Run(name, func(t *testing.T) { with(t, test) })
	}
}

// testOneOrder writes through all servers at once. Each write gets a revision of its own, and every server reads it as
// soon as it is acknowledged.
func testOneOrder(t *testing.T, all []Server) {
	const writers, writes = 8, 10
	awaitLeader(t, all, 0)
	var revisions sync.Map
	var group sync.WaitGroup
	for n := range writers {
		group.Go(func() {
			for i := range writes {
				key, writer := fmt.Sprintf("%d/%d", n, i), all[n%len(all)]
				result, err := writer.Propose(t.Context(), put(key))
				_, taken := revisions.Swap(result.Rev, key)
				if err != nil || result.Err != nil || taken || !writer.has(key) {
					t.Errorf("put %s: %+v, %v; revision taken before: %v", key, result, err, taken)
				}
				for _, s := range all {
					if s.CanReadNow() && !s.has(key) || !s.reads(t, key) {
						t.Errorf("server %x lacks the acknowledged key %s", s.Status().ID, key)
					}
				}
			}
		})
	}
	group.Wait()
	for _, s := range all {
		st, rev := s.Status(), s.Machine.KV().Stats().Rev
		if rev != 1+writers*writes || st.Applied == 0 || st.Applied > st.Commit || st.Pending != 0 ||
			s.Stalled() != nil {
			t.Errorf("revision %d, status %+v, stalled: %v", rev, st, s.Stalled())
		}
	}
}

// testWithoutWaiting answers a write and a read through their Waiters. Cancel does nothing afterwards.
func testWithoutWaiting(t *testing.T, all []Server) {
	leader, other := awaitLeader(t, all, 0)
	write := leader.startPut(t, "k")
	if err := <-write.answers; err != nil {
		t.Fatal(err)
	}
	read := start(t, other.ReadNotify)
	if err := <-read.answers; err != nil || !other.has("k") {
		t.Errorf("the read misses an acknowledged write: %v", err)
	}
	write.Cancel(context.Canceled)
	read.Cancel(context.Canceled)
}

// testRefusedCommands distinguishes a command that the state machine refuses from one that is never proposed.
func testRefusedCommands(t *testing.T, all []Server) {
	awaitLeader(t, all, 0)
	for _, s := range all {
		result, err := s.Propose(t.Context(), &pb.PutRequest{Key: []byte("k"), Lease: 9})
		if err != nil || !errors.Is(result.Err, lease.ErrNotFound) {
			t.Errorf("a put with an unknown lease: %+v, %v", result, err)
		}
		_, err = s.Propose(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: make([]byte, MaxRequestBytes)})
		if !errors.Is(err, replication.ErrTooLarge) || s.reads(t, "k") {
			t.Errorf("a put over the limit: %v", err)
		}
	}
}

// testTermEnds lets the leader step down. Another server takes over, and the decisions of the old term are refused.
func testTermEnds(t *testing.T, all []Server) {
	first, other := awaitLeader(t, all, 0)
	term := first.Status().Term
	if _, err := first.ProposeInTerm(t.Context(), term, put("in time")); err != nil || !other.reads(t, "in time") {
		t.Fatalf("a decision of the leader: %v", err)
	}
	if err := first.StepDown(t.Context()); err != nil {
		t.Fatal(err)
	}
	next, _ := awaitLeader(t, all, term)
	if next.Status().ID == first.Status().ID {
		t.Error("the server that has stepped down leads again")
	}
	_, err := first.ProposeInTerm(t.Context(), term, put("late"))
	if !errors.Is(err, replication.ErrNotLeader) || next.reads(t, "late") {
		t.Errorf("a decision of the former leader: %v", err)
	}
}

// testCancel cancels requests that cannot finish. A context error promises that the command never takes effect.
func testCancel(t *testing.T, all []Server) {
	_, s := awaitLeader(t, all, 0)
	reconnect := s.Disconnect()
	write, read := s.startPut(t, "k"), start(t, s.ReadNotify)
	for range 2 {
		write.Cancel(context.Canceled)
		read.Cancel(context.Canceled)
	}
	if err := <-read.answers; !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled read: %v", err)
	}
	err := <-write.answers
	reconnect()
	if _, err := s.Propose(t.Context(), put("later")); err != nil {
		t.Fatal(err)
	}
	never := errors.Is(err, context.Canceled)
	if never && s.has("k") || !never && !errors.Is(err, replication.ErrCanceled) {
		t.Errorf("a canceled write: %v; it took effect: %v", err, s.has("k"))
	}
	if st := s.Status(); st.Pending != 0 {
		t.Errorf("%d proposals are pending", st.Pending)
	}
}

// testRefuseQueued refuses a queued read, and checks that the server keeps working afterwards.
func testRefuseQueued(t *testing.T, all []Server) {
	_, s := awaitLeader(t, all, 0)
	reconnect := s.Disconnect()
	read := start(t, s.ReadNotify)
	for len(read.answers) == 0 { // the read may not have reached the queue yet
		s.RefuseQueued()
		<-time.After(time.Millisecond)
	}
	if err := <-read.answers; !errors.Is(err, replication.ErrStopped) {
		t.Errorf("a refused read: %v", err)
	}
	reconnect()
	if _, err := s.Propose(t.Context(), put("k")); err != nil {
		t.Error(err)
	}
}

// testStop answers the requests that wait when a server stops, and those that come later.
func testStop(t *testing.T, all []Server) {
	leader, s := awaitLeader(t, all, 0)
	defer s.Disconnect()()
	write, read := s.startPut(t, "k"), start(t, s.ReadNotify)
	s.Stop()
	if err := <-write.answers; !errors.Is(err, replication.ErrStopped) && !errors.Is(err, replication.ErrStopping) {
		t.Errorf("a waiting write: %v", err)
	}
	if err := <-read.answers; !errors.Is(err, replication.ErrStopped) {
		t.Errorf("a waiting read: %v", err)
	}
	_, err := s.Propose(t.Context(), put("late"))
	if !errors.Is(err, replication.ErrStopping) || leader.reads(t, "late") {
		t.Errorf("a later write: %v", err)
	}
	if err := s.LinearizableReadNotify(t.Context()); !errors.Is(err, replication.ErrStopped) {
		t.Errorf("a later read: %v", err)
	}
}
