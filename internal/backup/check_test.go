package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/command"
)

// compareMembers makes two members report the hash of the state, as they do to compare themselves with each other.
func (m *testMember) compareMembers(t *testing.T, wrong uint64) {
	t.Helper()
	m.commit(t, &command.DigestMark{ID: uint64(m.at)})
	marks, _ := m.Marks()
	mark, h := marks[len(marks)-1], hash(t, m.Machine)
	for member := range uint64(2) {
		m.commit(t, &command.DigestReport{
			Mark: mark.ID, Member: member + 1, CompactRevision: int64(h.Compact), Hash: uint64(h.Hash) + wrong*member, OtherHash: mark.OtherHash,
		})
	}
}

// TestCheckComparesWithMembers checks backups of members that agree, that never compared themselves, and one of which differs.
func TestCheckComparesWithMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 30), newMemoryStore()
		start(t, m.archiver(store, 0))
		m.waitStored(t, store)
		check := func() (Checked, error) {
			return m.waitStored(t, store).Check(t.Context(), store, Target{}, pastOptions(vfs.NewMem()))
		}
		if r, err := check(); err != nil || r.Hash != hash(t, m.Machine) || r.Keys != m.KV().Stats().Keys || r.Members != 0 {
			t.Errorf("%+v, %v", r, err)
		}
		m.compareMembers(t, 0)
		if r, err := check(); err != nil || r.Members != 2 {
			t.Errorf("after a comparison before any compaction: %+v, %v", r, err)
		}
		for range 20 {
			m.commit(t, m.randomOp(), m.randomOp())
		}
		m.compareMembers(t, 0)
		m.commit(t, &pb.PutRequest{Key: []byte("later")})
		if r, err := check(); err != nil || r.Hash != hash(t, m.Machine) || r.Members != 2 {
			t.Errorf("after a comparison: %+v, %v", r, err)
		}
		m.compareMembers(t, 1)
		if _, err := check(); !errors.Is(err, errUnequal) || !strings.Contains(err.Error(), "member 2 ") {
			t.Errorf("with another hash of one member: %v", err)
		}
	})
}

// TestReadAllNamesDamagedObject damages each object in turn, also those that the newest state does not need.
func TestReadAllNamesDamagedObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 31), newMemoryStore()
		a := m.archiver(store, 0)
		stop := start(t, a)
		for range 3 {
			m.commit(t, m.randomOp())
			m.waitStored(t, store)
		}
		a.renew.Store(true)
		m.commit(t, m.randomOp())
		time.Sleep(time.Minute)
		stop()
		c := m.waitStored(t, store)
		if n, err := c.ReadAll(t.Context(), store, noProgress{}); err != nil || n != len(store.objects) || len(c.bases) != 2 {
			t.Fatalf("%d of %d objects, %d bases, %v", n, len(store.objects), len(c.bases), err)
		}
		for name, whole := range maps.Clone(store.objects) {
			store.objects[name] = damaged(t, whole)
			if _, err := c.ReadAll(t.Context(), store, noProgress{}); !IsBroken(err) || !strings.Contains(err.Error(), name) {
				t.Errorf("%s is damaged: %v", name, err)
			}
			store.objects[name] = whole
		}
	})
}

// TestRetentionRules stores a base a day and some log for a year, and removes every day what has expired. Each rule must be
// kept, and hardly more.
func TestRetentionRules(t *testing.T) {
	const day = 24 * time.Hour
	r := Retention{{Age: 2 * day, Step: time.Hour}, {Age: 30 * day, Step: day}, {Age: 200 * day, Step: 7 * day}}
	c := new(Catalog)
	begin := time.UnixMilli(testStart)
	for n := range 365 {
		now := begin.Add(time.Duration(n) * day)
		b := base{time: now}
		b.pos.Index, b.pos.Term = uint64(n*10+1), 1
		s := segment{first: b.pos.Index + 1, prevTerm: 1, last: b.pos, time: now.Add(day - time.Second)}
		s.last.Index += 10
		gone := map[string]bool{}
		for _, name := range c.expired(r, stoppedAt(now)) {
			gone[name] = true
		}
		left := new(Catalog)
		for _, b := range c.bases {
			if !gone[b.name()] {
				left.bases = append(left.bases, b)
			}
		}
		for _, s := range c.segments {
			if !gone[s.name()] {
				left.segments = append(left.segments, s)
			}
		}
		left.bases, left.segments = append(left.bases, b), append(left.segments, s)
		c = left
		has := func(from, to time.Duration) bool {
			for _, b := range c.bases {
				if age := now.Sub(b.time); age >= from && age <= to {
					return true
				}
			}
			return false
		}
		for d := day; d <= min(30*day, now.Sub(begin)); d += day {
			if !has(d, d) {
				t.Fatalf("day %d: no base is %v old", n, d)
			}
		}
		for d := 7 * day; d+7*day <= min(200*day, now.Sub(begin)); d += 7 * day {
			if !has(d, d+7*day) {
				t.Fatalf("day %d: no base is %v to a week more old", n, d)
			}
		}
		if spans := c.Spans(); now.Sub(spans[len(spans)-1].From) < min(2*day, now.Sub(begin)) {
			t.Fatalf("day %d: every moment can be restored only since %v", n, spans[len(spans)-1].From)
		}
		if len(c.bases) > 30+200/7+4 || len(c.segments) > 4 {
			t.Fatalf("day %d: %d bases and %d objects of the log are left", n, len(c.bases), len(c.segments))
		}
	}
}

// interruptedStore breaks the connection in the middle of each object.
type interruptedStore struct{ *memoryStore }

func (s interruptedStore) Open(_ context.Context, name string) (io.ReadCloser, error) {
	whole := s.objects[name]
	return io.NopCloser(io.MultiReader(bytes.NewReader(whole[:len(whole)/2]), iotest.ErrReader(errStore))), nil
}

// TestInterruptedConnectionIsNoDamage checks that an object does not count as damaged because the store fails.
func TestInterruptedConnectionIsNoDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, store := newTestMember(t, 32), newMemoryStore()
		stop := start(t, m.archiver(store, 0))
		c := m.waitStored(t, store)
		stop()
		_, err := c.Check(t.Context(), interruptedStore{store}, Target{}, pastOptions(vfs.NewMem()))
		if !errors.Is(err, errStore) || IsBroken(err) {
			t.Errorf("%v", err)
		}
	})
}
