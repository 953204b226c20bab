package stepaside

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/replication"
)

const (
	election    = time.Second
	readTimeout = replication.RequestTimeout + 2*election
	attempts    = 100 // of etcd's client
)

// member is a replica whose reads take a chosen time, with its monitor.
type member struct {
	*Monitor
	readTime   atomic.Int64
	leader     atomic.Uint64
	cutOff     atomic.Bool
	outOfSpace atomic.Bool
}

func (m *member) Status() replication.Status { return replication.Status{Leader: m.leader.Load()} }

func (m *member) LinearizableReadNotify(ctx context.Context) error {
	if m.cutOff.Load() {
		return replication.ErrCutOff
	}
	takes := time.Duration(m.readTime.Load())
	if !ctxtime.Sleep(ctx, min(takes, readTimeout)) || takes > readTimeout {
		return replication.ErrTimeout
	}
	return nil
}

// withMember runs a test in simulated time, with a member that is well.
func withMember(t *testing.T, test func(*testing.T, *member)) {
	synctest.Test(t, func(t *testing.T) {
		m := new(member)
		m.leader.Store(1)
		m.Monitor = New(Options{
			Replica: m, OutOfSpace: m.outOfSpace.Load, Election: election, Logger: slog.New(slog.DiscardHandler),
		})
		go m.Run(t.Context())
		test(t, m)
	})
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (m *member) wantCalls(t *testing.T, plain, retrying error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	for client, want := range map[Client]error{Plain: plain, Retrying: retrying} {
		if err := m.Admit(ctx, client); !errors.Is(err, want) {
			t.Errorf("a call of client %d gets %v, want %v", client, err, want)
		}
	}
}

// openStreams opens a stream for each kind of client, and returns a function that checks why they have ended.
func (m *member) openStreams(t *testing.T) (want func(plain, retrying error)) {
	t.Helper()
	open := map[Client]context.Context{}
	for _, client := range []Client{Plain, Retrying} {
		ctx, leave, err := m.AdmitStream(t.Context(), client)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(leave)
		open[client] = ctx
	}
	return func(plain, retrying error) {
		t.Helper()
		for client, want := range map[Client]error{Plain: plain, Retrying: retrying} {
			if cause := context.Cause(open[client]); !errors.Is(cause, want) {
				t.Errorf("the stream of client %d has ended with %v, want %v", client, cause, want)
			}
		}
	}
}

func TestMemberOutOfSpaceTurnsEverybodyAway(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		wantStreams := m.openStreams(t)
		m.outOfSpace.Store(true)
		m.wantCalls(t, ErrOutOfSpace, ErrOutOfSpace)
		if _, _, err := m.AdmitStream(t.Context(), Plain); !errors.Is(err, ErrOutOfSpace) {
			t.Errorf("a new stream gets %v", err)
		}
		pass(election)
		wantStreams(ErrOutOfSpace, ErrOutOfSpace)
		m.outOfSpace.Store(false)
		m.wantCalls(t, nil, nil)
	})
}

func TestMemberBehindTurnsAwayOnlyClientsThatRetry(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		wantStreams := m.openStreams(t)
		m.readTime.Store(int64(time.Hour))
		pass(2 * election)
		m.wantCalls(t, nil, ErrBehind)
		wantStreams(nil, nil)
		pass(readTimeout)
		m.wantCalls(t, nil, ErrBehind)
		wantStreams(nil, ErrBehind)
		m.readTime.Store(0)
		pass(readTimeout)
		m.wantCalls(t, nil, nil)
	})
}

func TestStreamsStayWithoutLeader(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		wantStreams := m.openStreams(t)
		m.leader.Store(0)
		m.readTime.Store(int64(time.Hour))
		pass(time.Minute)
		m.wantCalls(t, nil, ErrBehind)
		wantStreams(nil, nil)
	})
}

// TestSlowMemberStillServes checks that a client with one endpoint gets through, however slow the member is, as long as
// its reads do not time out.
func TestSlowMemberStillServes(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		wantStreams := m.openStreams(t)
		m.readTime.Store(int64(readTimeout - election/2))
		refusals := 0
		for range 50 {
			pass(election / 3)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			t.Cleanup(cancel)
			for try := 1; m.Admit(ctx, Retrying) != nil; try++ {
				refusals++
				if try == attempts {
					t.Fatal("the client has given up")
				}
			}
		}
		if refusals == 0 {
			t.Error("the member has never been behind")
		}
		wantStreams(nil, nil)
	})
}

// TestAttemptsLastUntilDeadline checks that a client waits out a lost quorum for as long as its program allows.
func TestAttemptsLastUntilDeadline(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.leader.Store(0)
		m.readTime.Store(int64(time.Hour))
		pass(2 * election)
		for _, timeout := range []time.Duration{5 * time.Second, time.Minute} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			var err error
			for range attempts {
				err = m.Admit(ctx, Retrying)
			}
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the last attempt within %v gets %v", timeout, err)
			}
		}
	})
}

func TestCutOffReplicaAnswersForItself(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.leader.Store(0)
		m.readTime.Store(int64(time.Hour))
		pass(2 * election)
		m.cutOff.Store(true)
		pass(readTimeout)
		m.wantCalls(t, nil, nil)
	})
}
