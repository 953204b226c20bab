package backup

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keelson-db/keelson/internal/base/ageclock"
	"github.com/keelson-db/keelson/internal/state"
)

const oneYear = 365 * 24 * time.Hour

func stoppedAt(now time.Time) retentionClock { return func(time.Duration) time.Time { return now } }

// writeWithClock commits an entry every five minutes, stamped by a clock that is off by some time.
func (m *testMember) writeWithClock(t *testing.T, length, off time.Duration) (moments []moment) {
	t.Helper()
	for range length / (5 * time.Minute) {
		m.commitAt(t, time.Now().Add(off), m.randomOp(), m.randomOp())
		moments = append(moments, moment{m.at, hash(t, m.Machine)})
		time.Sleep(5 * time.Minute)
	}
	return moments
}

// newMemberFoundedAt is newTestMember for a cluster that is founded at a time.
func newMemberFoundedAt(t *testing.T, at time.Time) *testMember {
	t.Helper()
	m := newTestMemberAt(t, at.UnixMilli())
	m.rng = newTestMember(t, 1).rng
	return m
}

// TestJumpOfTheClockRemovesNothing continues a backup whose times are a year old by the present clock. The old restore
// points stay for as long as the retention says, and their removal is logged.
func TestJumpOfTheClockRemovesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newMemberFoundedAt(t, time.Now().Add(-oneYear)), newMemoryStore()
		stop := start(t, m.archiver(store, 0))
		old := m.writeWithClock(t, 10*time.Minute, -oneYear)[1]
		stop()

		var log bytes.Buffer
		a := m.archiver(store, 0)
		a.o.Retention, a.o.Logger = Retention{{Age: time.Hour}}, slog.New(slog.NewTextHandler(&log, nil))
		a.o.Clock = ageclock.New([]ageclock.Reading{{Time: m.at}})
		a.renew.Store(true) // a second old base, which would replace the first
		stop = start(t, a)
		time.Sleep(time.Minute)
		m.writeWithClock(t, 30*time.Minute, 0)
		first := Target{Time: time.UnixMilli(old.at - 1)}
		restored(t, m.waitStored(t, store), store, first, 0)

		m.writeWithClock(t, time.Hour, 0)
		if _, _, err := m.waitStored(t, store).plan(first); err == nil {
			t.Error("the old restore points have outlived the retention")
		}
		stop()
		if !strings.Contains(log.String(), "removing restore points") {
			t.Errorf("the removal was not logged:\n%s", &log)
		}
	})
}

// TestRestoreAroundAWrongClock restores each moment before and after a while in which the leader's clock was wrong.
func TestRestoreAroundAWrongClock(t *testing.T) {
	offsets := []time.Duration{oneYear, -oneYear, 3*time.Hour + time.Minute, 41 * time.Minute, -41 * time.Minute}
	for _, off := range offsets {
		synctest.Test(t, func(t *testing.T) {
			m, store := newMemberFoundedAt(t, time.Now()), newMemoryStore()
			start(t, m.archiver(store, 0))
			moments := m.writeWithClock(t, 50*time.Minute, 0)
			m.writeWithClock(t, 5*time.Minute, 0) // nothing says how long after this write the clock went wrong
			m.writeWithClock(t, 10*time.Minute, off)
			moments = append(moments, m.writeWithClock(t, 50*time.Minute, 0)...)
			c := m.waitStored(t, store)
			for _, want := range moments {
				got, r := restored(t, c, store, Target{Time: time.UnixMilli(want.at)}, 0)
				if hash(t, got) != want.hash {
					t.Fatalf("clock off by %v: restoring %v reaches %+v", off, time.UnixMilli(want.at), r)
				}
			}
			if spans := c.Spans(); len(spans) != 1 || spans[0].To.After(time.Now()) {
				t.Errorf("clock off by %v: the backup claims %v", off, spans)
			}
		})
	}
}

func TestWrongTimesOfBasesAndRetention(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		name    string
		ages    []int // of the bases in the order of the log, in days
		expired []int // their indexes
	}{
		{"one from the future goes with those around it", []int{40, -365, 35, 8, 1}, []int{0, 1, 2}},
		{"one from the future stays with those around it", []int{20, -365, 15, 8, 1}, nil},
		{"one that looks old takes no other along", []int{40, 5, 365, 1}, nil},
	} {
		catalog := new(Catalog)
		for i, age := range c.ages {
			pos := state.Position{Index: uint64(i + 1), Term: 1}
			catalog.bases = append(catalog.bases, base{pos: pos, time: now.AddDate(0, 0, -age)})
		}
		var want []string
		for _, i := range c.expired {
			want = append(want, catalog.bases[i].name())
		}
		r := Retention{{Age: 7 * baseInterval}, {Age: 30 * baseInterval, Step: baseInterval}}
		if got := catalog.expired(r, stoppedAt(now)); !slices.Equal(got, want) {
			t.Errorf("%s: expired are %v, want %v", c.name, got, want)
		}
	}
}

func TestMarkersFromTheFutureDoNotCount(t *testing.T) {
	now := time.Now()
	wrong := heartbeat{time: now.Add(oneYear)}
	c := Catalog{proofs: []proof{{1, now.Add(oneYear)}, {2, now}}, heartbeats: []heartbeat{{time: now}, wrong}}
	if !c.Proven().Equal(now) {
		t.Errorf("proven at %v", c.Proven())
	}
	if got := c.oldHeartbeats(); !slices.Equal(got, []string{wrong.name()}) {
		t.Errorf("the old heartbeats are %v", got)
	}
}
