package maintenance

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// openReplica opens the state of a read replica.
func openReplica(t *testing.T, id membership.ID, voters ...membership.Member) (*storage.Engine, *state.Machine) {
	t.Helper()
	e, err := storage.Open(storage.Options{Memory: storage.NewMemoryDisk()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	first := state.InitialState{
		Origin: state.Position{Index: 1, Term: 1}, Cluster: 5, Local: id,
		Members: append(voters, membership.Member{ID: id, Learner: true, Replica: true}),
	}
	if err := state.Create(e, first); err != nil {
		t.Fatal(err)
	}
	m, err := state.Open(e, mvcc.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return e, m
}

func TestReplicaRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, log := &fixture{t: t}, slog.New(slog.DiscardHandler)
		w.engine, w.machine = openReplica(t, 1, membership.Member{ID: 2})
		w.puts(20)
		disk, setFree := newDisk()
		setFree(8 << 30)
		q := NewQuota(QuotaOptions{
			Bytes: 20 * kilobyte, Machine: w.machine, Proposer: w, Logger: log, Disk: disk, QuorumHasSpace: func(context.Context) bool { return false },
		})
		defer startJob(t, q.Run)()
		w.fillQuota(q)
		setFree(fullBytes)
		pass(time.Minute)

		w.corruptRecord("1", 6)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		verifier := NewChecksumVerifier(ChecksumVerifierOptions{Interval: time.Minute, Machine: w.machine, Proposer: w, Logger: log})
		if err := verifier.Run(ctx); !errors.Is(err, ErrDiverged) {
			t.Errorf("the replica goes on with a damaged record: %v", err)
		}
		if alarms := w.machine.Alarms(); len(alarms) > 0 {
			t.Errorf("the replica has raised %v", alarms)
		}
	})
}

func TestDivergedReplicaStopsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		_, replica := openReplica(t, 6, c.members[3].Members().List()...)
		c.index++
		for _, m := range c.members {
			m.Begin()
			_, err := m.ApplyMemberChange(command.MemberChange{Kind: command.AddReplica, Member: 6})
			if err = errors.Join(err, m.Commit(state.Position{Index: c.index, Term: 1})); err != nil {
				t.Fatal(err)
			}
		}
		c.members[6] = replica
		for id, err := range c.runCheckers(new(bytes.Buffer)) {
			if err != nil {
				t.Errorf("with equal data, %d ended with %v", id, err)
			}
		}
		c.putDifferent(6, "odd")
		for id, err := range c.runCheckers(new(bytes.Buffer)) {
			if errors.Is(err, ErrDiverged) != (id == 6) {
				t.Errorf("%d ended with %v", id, err)
			}
		}
		if ids := c.alarmMembers(); len(ids) > 0 {
			t.Errorf("%x have raised an alarm", ids)
		}
	})
}

func TestLevelWaitsForReplicasOnlyAWhile(t *testing.T) {
	var l FeatureLevelUpgrader
	now := time.Unix(1, 0)
	for _, step := range []struct {
		after       time.Duration
		voter, want uint32
	}{{0, 4, 4}, {5 * MaxReplicaLevelWait, 5, 4}, {MaxReplicaLevelWait - time.Second, 5, 4}, {time.Second, 5, 5}} {
		now = now.Add(step.after)
		if got := l.target(now, []membership.Member{{Level: step.voter}, {Level: 4, Learner: true, Replica: true}}, 4); got != step.want {
			t.Errorf("%+v: level %d", step, got)
		}
	}
}

// removals applies membership changes to one state.
type removals struct {
	Cluster
	machine *state.Machine
}

func (r removals) ChangeMembershipInTerm(_ context.Context, _ uint64, c command.MemberChange) (state.Result, error) {
	r.machine.Begin()
	result, err := r.machine.ApplyMemberChange(c)
	return result, errors.Join(err, r.machine.Commit(state.Position{Index: r.machine.Applied().Index + 1, Term: 1}))
}

// TestGoneReplicaIsRemoved has a replica that stays (1), a voter (2), a learner (3) and a replica (4) that are gone from the start,
// and a replica that leaves after half an hour (5).
func TestGoneReplicaIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fixture{t: t}
		_, w.machine = openReplica(t, 1, membership.Member{ID: 2}, membership.Member{ID: 3, Learner: true},
			membership.Member{ID: 4, Learner: true, Replica: true}, membership.Member{ID: 5, Learner: true, Replica: true})
		w.isFollower.Store(true)
		var left atomic.Bool
		defer startJob(t, NewReplicaRemover(ReplicaRemoverOptions{
			After: time.Hour, Connected: func(id uint64) bool { return id == 1 || id == 5 && !left.Load() },
			Members: w.machine.Members(), Cluster: removals{machine: w.machine}, Leadership: w, Logger: slog.New(slog.DiscardHandler),
		}).Run)()
		want := func(after time.Duration, ids ...membership.ID) {
			t.Helper()
			pass(after)
			if got := w.machine.Members().RemovedIDs(); !slices.Equal(got, ids) {
				t.Errorf("%v are removed, want %v", got, ids)
			}
		}
		want(30 * time.Minute)
		left.Store(true)
		want(40 * time.Minute)
		w.isFollower.Store(false)
		want(newLeaderGrace / 2)
		want(newLeaderGrace, 4)
		want(18*time.Minute, 4)
		want(2*time.Hour, 4, 5)
	})
}
