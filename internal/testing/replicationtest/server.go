package replicationtest

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
)

const (
	// MaxRequestBytes is the limit that the replicas under test must have.
	MaxRequestBytes = 1 << 20
	// waitLimit ends the wait for a leader that never comes.
	waitLimit = time.Minute
)

// Server is a running replica under test.
type Server struct {
	replication.Replica
	Machine *state.Machine
	// Disconnect cuts the server off from the log until the returned function is called.
	Disconnect func() (reconnect func())
	// Stop ends the replica and waits for that.
	Stop func()
}

// put returns a command that writes a key.
func put(key string) *pb.PutRequest { return &pb.PutRequest{Key: []byte(key)} }

// has reports whether the server's state holds a key now.
func (s Server) has(key string) bool {
	view := s.Machine.KV().View()
	defer view.Close()
	_, ok := view.Get([]byte(key))
	return ok
}

// reads reports whether a linearizable read finds a key.
func (s Server) reads(t *testing.T, key string) bool {
	t.Helper()
	if err := s.LinearizableReadNotify(t.Context()); err != nil {
		t.Errorf("read %s: %v", key, err)
	}
	return s.has(key)
}

// awaitLeader returns the server that can act as the leader of a term after the given one, and another server. It
// checks again only when LeaderChanged fires, so a missed notification fails the test.
func awaitLeader(t *testing.T, all []Server, after uint64) (leader, other Server) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	found := make(chan int, len(all))
	for i, s := range all {
		go func() {
			for ctx.Err() == nil {
				changed := s.LeaderChanged()
				if st := s.Status(); st.Leader == st.ID && st.Term > after && s.Machine.Applied().Term == st.Term {
					found <- i
					return
				}
				select {
				case <-changed:
				case <-ctx.Done():
				}
			}
		}()
	}
	select {
	case i := <-found:
		return all[i], all[(i+1)%len(all)]
	case <-ctx.Done():
		t.Fatalf("no server leads after term %d", after)
		return leader, other
	}
}

// request is a request that no goroutine waits for.
type request struct {
	replication.Waiting
	answers chan error // has room for a second answer, which must not come
}

// Done implements replication.Waiter.
func (r *request) Done(result state.Result, err error) { r.answers <- errors.Join(err, result.Err) }

// start begins a request.
func start(t *testing.T, begin func(replication.Waiter) (replication.Waiting, error)) *request {
	t.Helper()
	r := &request{answers: make(chan error, 2)}
	var err error
	if r.Waiting, err = begin(r); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if len(r.answers) > 0 {
			t.Errorf("a request has a second answer: %v", <-r.answers)
		}
	})
	return r
}

// startPut begins to write a key.
func (s Server) startPut(t *testing.T, key string) *request {
	t.Helper()
	return start(t, func(w replication.Waiter) (replication.Waiting, error) { return s.ProposeNotify(put(key), w) })
}
