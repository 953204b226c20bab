package maintenance

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state"
)

const kilobyte = 1 << 10

func (w *fixture) newQuota(bytes int64, selfClear bool) *Quota {
	return NewQuota(QuotaOptions{
		Bytes: bytes, AutoClear: selfClear, Machine: w.machine, Proposer: w, Logger: slog.New(slog.DiscardHandler),
	})
}

// applyWithQuota applies a command if the quota admits it, as the API layer does.
func (w *fixture) applyWithQuota(q *Quota, op any) error {
	if err := q.Admit(state.Cost(op)); err != nil {
		return err
	}
	result, err := w.Propose(w.t.Context(), op)
	return errors.Join(err, result.Err)
}

// fillQuota puts keys until one is refused, and returns the number of successful puts.
func (w *fixture) fillQuota(q *Quota) (n int) {
	w.t.Helper()
	for ; ; n++ {
		err := w.applyWithQuota(q, &pb.PutRequest{Key: fmt.Appendf(nil, "key-%06d", n), Value: make([]byte, kilobyte)})
		if errors.Is(err, state.ErrNoSpace) {
			return n
		}
		if err != nil {
			w.t.Fatal(err)
		}
	}
}

func TestFullQuotaRaisesOneAlarmAndAllowsDeletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		q := w.newQuota(200*kilobyte, false)
		stop := startJob(t, q.Run)
		if n := w.fillQuota(q); n < 150 || n > 190 {
			t.Errorf("%d puts of a kilobyte fit into 200", n)
		}
		// The alarm is visible as soon as a request was refused.
		if alarms := w.machine.Alarms(); len(alarms) != 1 || alarms[0].MemberID != 1 || alarms[0].Alarm != pb.AlarmType_NOSPACE {
			t.Errorf("after the refusal the alarms are %v", alarms)
		}
		var crowd sync.WaitGroup
		for range 50 {
			crowd.Go(func() {
				if err := q.Admit(2 * kilobyte); !errors.Is(err, state.ErrNoSpace) {
					t.Errorf("the quota answers %v", err)
				}
			})
		}
		crowd.Wait()
		if len(w.ops) != 1 {
			t.Errorf("the alarm was raised %d times", len(w.ops))
		}
		grant := &pb.LeaseGrantRequest{ID: 7, TTL: 60}
		if err := w.applyWithQuota(q, grant); !errors.Is(err, state.ErrNoSpace) {
			t.Errorf("a lease is granted: %v", err)
		}
		for _, op := range []any{
			&pb.DeleteRangeRequest{Key: []byte("key-"), RangeEnd: []byte("key.")},
			&pb.CompactionRequest{Revision: 3}, &pb.TxnRequest{},
		} {
			if err := w.applyWithQuota(q, op); err != nil {
				t.Errorf("%T: %v", op, err)
			}
		}
		// Without AutoClear, only an operator clears the alarm.
		time.Sleep(time.Hour)
		if !w.machine.Raised(pb.AlarmType_NOSPACE) {
			t.Error("the alarm cleared itself")
		}
		stop()
		w.close()
	})
}

func TestNegativeQuotaIsUnlimited(t *testing.T) {
	w := newFixture(t)
	q := w.newQuota(-1, true)
	if err := q.Admit(1 << 60); err != nil || q.LowSpace() {
		t.Error(err)
	}
	w.close()
}

func TestAlarmIsClearedOnlyBelowMargin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		q := w.newQuota(200*kilobyte, true)
		stop, gc := startJob(t, q.Run), startJob(t, w.newRevisionGC().Run)
		raised := func() bool {
			time.Sleep(3 * clearInterval)
			return w.machine.Raised(pb.AlarmType_NOSPACE)
		}
		w.fillQuota(q)
		deleteTo := func(end string) {
			w.apply(&pb.DeleteRangeRequest{Key: []byte("key-000000"), RangeEnd: []byte(end)})
			w.apply(&pb.CompactionRequest{Revision: int64(w.machine.KV().Stats().Rev)})
		}
		deleteTo("key-000010")
		if !raised() {
			t.Errorf("with %d of %d the alarm is cleared", q.Size(), q.opts.Bytes)
		}
		deleteTo("key-000030")
		if raised() {
			t.Errorf("with %d of %d the alarm is not cleared", q.Size(), q.opts.Bytes)
		}
		if err := w.applyWithQuota(q, &pb.PutRequest{Key: []byte("more")}); err != nil {
			t.Error(err)
		}
		stop()
		gc()
		w.close()
	})
}

// TestAlarmStaysUntilRefusedRequestFits uses a refused request that needs more than the usual margin.
// Until data is deleted, clearing the alarm would only let the next attempt of that request raise it again.
func TestAlarmStaysUntilRefusedRequestFits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		q := w.newQuota(200*kilobyte, true)
		stop, gc := startJob(t, q.Run), startJob(t, w.newRevisionGC().Run)
		for i := range 100 {
			w.apply(&pb.PutRequest{Key: fmt.Appendf(nil, "key-%06d", i), Value: make([]byte, kilobyte)})
		}
		large := &pb.PutRequest{Key: []byte("large"), Value: make([]byte, 120*kilobyte)}
		alarms := len(w.ops)
		for range 5 {
			if err := w.applyWithQuota(q, large); !errors.Is(err, state.ErrNoSpace) {
				t.Fatalf("the request that does not fit: %v", err)
			}
			time.Sleep(10 * clearInterval)
			if !w.machine.Raised(pb.AlarmType_NOSPACE) {
				t.Fatal("the alarm is cleared although nothing was deleted")
			}
		}
		if n := len(w.ops) - alarms; n != 1 {
			t.Errorf("%d commands changed the alarm, want 1", n)
		}
		if !q.LowSpace() {
			t.Error("automatic compaction is not told that space is short")
		}
		w.apply(&pb.DeleteRangeRequest{Key: []byte("key-000000"), RangeEnd: []byte("key-000050")})
		w.apply(&pb.CompactionRequest{Revision: int64(w.machine.KV().Stats().Rev)})
		time.Sleep(3 * clearInterval)
		if w.machine.Raised(pb.AlarmType_NOSPACE) || q.LowSpace() {
			t.Errorf("the alarm stays with %d of %d", q.Size(), q.opts.Bytes)
		}
		if err := w.applyWithQuota(q, large); err != nil {
			t.Errorf("the request fits now: %v", err)
		}
		stop()
		gc()
		w.close()
	})
}

func TestOperatorAlarmIsNotClearedAutomatically(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		q := w.newQuota(200*kilobyte, true)
		stop := startJob(t, q.Run)
		w.apply(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: pb.AlarmType_NOSPACE})
		w.apply(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 2, Alarm: pb.AlarmType_NOSPACE})
		time.Sleep(time.Hour)
		if n := len(w.machine.Alarms()); n != 2 {
			t.Errorf("%d alarms are left", n)
		}
		stop()
		// The next run treats the alarm of its own member as raised by the previous run.
		next := w.newQuota(200*kilobyte, true)
		next.AdoptAlarm()
		stop = startJob(t, next.Run)
		time.Sleep(time.Minute)
		if alarms := w.machine.Alarms(); len(alarms) != 1 || alarms[0].MemberID != 2 {
			t.Errorf("the alarms are %v", alarms)
		}
		stop()
		w.close()
	})
}

func TestQuotaRefusesWhenAlarmCannotBeRaised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		q := w.newQuota(100, true)
		w.setProposeErr(errors.New("no leader"))
		stop := startJob(t, q.Run)
		if err := q.Admit(200); !errors.Is(err, state.ErrNoSpace) {
			t.Error(err)
		}
		stop()
		if err := q.Admit(200); !errors.Is(err, state.ErrNoSpace) { // Run has ended
			t.Error(err)
		}
		w.close()
	})
}

// TestDeleteAndCompactionAllowWritesAgain runs in real time: writes are accepted again after a deletion and
// a compaction, without defragmenting or disarming the alarm.
func TestDeleteAndCompactionAllowWritesAgain(t *testing.T) {
	w := newFixture(t)
	q := w.newQuota(16<<20, true)
	stop, gc := startJob(t, q.Run), startJob(t, w.newRevisionGC().Run)
	n := w.fillQuota(q)
	w.apply(&pb.DeleteRangeRequest{Key: []byte("key-000000"), RangeEnd: fmt.Appendf(nil, "key-%06d", n/2)})
	w.apply(&pb.CompactionRequest{Revision: int64(w.machine.KV().Stats().Rev)})
	took := waitUntil(t, time.Minute, "a put is accepted", func() bool {
		return w.applyWithQuota(q, &pb.PutRequest{Key: []byte("again"), Value: make([]byte, kilobyte)}) == nil
	})
	t.Logf("writes came back %s after the compaction of %d keys", took, n)
	stop()
	gc()
	w.close()
}

func BenchmarkAdmit(b *testing.B) {
	_, m := openMachine(&testing.T{})
	q := NewQuota(QuotaOptions{Bytes: 1 << 30, Machine: m})
	for b.Loop() {
		if err := q.Admit(1000); err != nil {
			b.Fatal(err)
		}
	}
}
