package watch

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// receiveEvents receives all pending responses. It returns the revisions of the events of one watcher and the
// largest number of its events in one response.
func receiveEvents(t *testing.T, s *Stream, id int64) (revs []mvcc.Rev, most int) {
	t.Helper()
	drain(t, s, 1<<30, func(r *Response) {
		if r.ID != id {
			return
		}
		if r.Canceled {
			t.Fatalf("the watcher ended: %s", formatResponse(r))
		}
		most = max(most, len(r.Events))
		for _, e := range r.Events {
			revs = append(revs, e.Pos.Rev)
		}
	})
	return revs, most
}

// watchFromStart returns a Hub and a stream with one watcher that reads a key's history from the beginning.
func watchFromStart(w *fixture) (*Hub, *Stream) {
	h := New(w.store, Options{})
	s := h.NewStream(0)
	s.Create(CreateRequest{Key: []byte("key"), Start: 2})
	return h, s
}

func checkRevs(t *testing.T, revs []mvcc.Rev, from, to mvcc.Rev) {
	t.Helper()
	for i, r := range revs {
		if r != from+mvcc.Rev(i) {
			t.Fatalf("event %d has revision %d, want %d", i, r, from+mvcc.Rev(i))
		}
	}
	if len(revs) != int(to-from)+1 {
		t.Fatalf("%d events, want all of %d to %d", len(revs), from, to)
	}
}

func TestLongHistoryIsSplitIntoResponses(t *testing.T) {
	w := newFixture(t, mvcc.Options{HistoryEvents: 50})
	defer w.close(t)
	const n = 5000
	for i := 0; i < n; i += 100 {
		keys := make([]string, 100)
		for k := range keys {
			keys[k] = fmt.Sprintf("key=%d", i+k)
		}
		w.put(t, keys...)
	}
	h, s := watchFromStart(w)
	defer s.Close()
	revs, most := receiveEvents(t, s, 0)
	checkRevs(t, revs, 2, n+1)
	if most > maxResponseEvents {
		t.Errorf("a response holds %d events", most)
	}
	if h.Stats().Slow != 0 {
		t.Error("the watcher has everything and is not attached")
	}
}

// TestHistoryResponsesCanBeContinued checks that a client loses nothing if it continues after the revision in the header of
// any response, as etcd's client for Node does when its connection breaks.
func TestHistoryResponsesCanBeContinued(t *testing.T) {
	w := newFixture(t, mvcc.Options{HistoryEvents: 50})
	defer w.close(t)
	const n = 3000
	for range n {
		w.put(t, "key=v", "other=v")
	}
	_, s := watchFromStart(w)
	defer s.Close()
	responses, after := 0, mvcc.Rev(0)
	drain(t, s, 1<<30, func(r *Response) {
		if len(r.Events) == 0 {
			return
		}
		responses++
		if first := r.Events[0].Pos.Rev; first <= after {
			t.Fatalf("the response before has revision %d in its header, and the event with revision %d follows", after, first)
		}
		after = r.Rev
	})
	if responses < 2 || after != 2*n+1 {
		t.Errorf("%d responses, the last one at revision %d, want several and %d", responses, after, 2*n+1)
	}
}

func TestLargeValuesReduceReadSize(t *testing.T) {
	w := newFixture(t, mvcc.Options{})
	defer w.close(t)
	value := strings.Repeat("v", 256<<10)
	const n = 100
	for range n {
		w.put(t, "key="+value)
	}
	h, s := watchFromStart(w)
	defer s.Close()
	revs, _ := receiveEvents(t, s, 0)
	checkRevs(t, revs, 2, n+1)
	if got := s.reader.maxEvents; got > 4*readTargetBytes/len(value) {
		t.Errorf("after values of %d bytes the next read asks for %d events", len(value), got)
	}
	// New events are also split into responses of limited size.
	for range n {
		w.put(t, "key="+value)
		distributeAll(t, h)
	}
	revs, most := receiveEvents(t, s, 0)
	checkRevs(t, revs, n+2, 2*n+1)
	if most*len(value) > maxResponseBytes+len(value) {
		t.Errorf("a response collects %d events of %d bytes", most, len(value))
	}
}

// TestSkippedHistoryIsReadByEachStream checks that no event is lost when the Hub skips history: the streams
// read it themselves.
func TestSkippedHistoryIsReadByEachStream(t *testing.T) {
	w := newFixture(t, mvcc.Options{})
	defer w.close(t)
	h := New(w.store, Options{})
	s := h.NewStream(0)
	defer s.Close()
	s.Create(CreateRequest{Key: []byte("key")})
	w.put(t, "key=1", "key=2")
	distributeAll(t, h)
	w.put(t, "key=3", "key=4")
	h.skipCompacted()
	if h.pos != 5 || h.Stats().Slow != 1 {
		t.Fatalf("after skipping: position %d, %+v", h.pos, h.Stats())
	}
	w.put(t, "key=5")
	distributeAll(t, h)
	revs, _ := receiveEvents(t, s, 0)
	checkRevs(t, revs, 2, 6)
	w.put(t, "key=6")
	distributeAll(t, h)
	revs, _ = receiveEvents(t, s, 0)
	checkRevs(t, revs, 7, 7)
}

// TestBusyStreamReadsHistoryForWatchersBehind checks that a stream which always has responses to send also
// reads history for its watchers that are behind.
func TestBusyStreamReadsHistoryForWatchersBehind(t *testing.T) {
	w := newFixture(t, mvcc.Options{})
	defer w.close(t)
	h := New(w.store, Options{})
	s := h.NewStream(0)
	defer s.Close()
	const busy = 8
	for range busy {
		s.Create(CreateRequest{Key: []byte("busy")})
	}
	w.put(t, "old=1")
	distributeAll(t, h)
	s.Create(CreateRequest{Key: []byte("old"), Start: 2, ID: 100})
	for i := range 20 {
		w.put(t, fmt.Sprintf("busy=%d", i))
		distributeAll(t, h)
		found := false
		drain(t, s, busy, func(r *Response) { found = found || r.ID == 100 && len(r.Events) > 0 })
		if found {
			return
		}
		if s.queue.len() == 0 {
			t.Fatal("the stream was not kept busy, so this test says nothing")
		}
	}
	t.Fatal("the watcher that is behind never got its event")
}

// TestLag follows a watcher that falls behind because its client does not receive, and catches up.
func TestLag(t *testing.T) {
	w := newFixture(t, mvcc.Options{})
	defer w.close(t)
	h := New(w.store, Options{StreamEvents: 2})
	s := h.NewStream(0)
	defer s.Close()
	s.Create(CreateRequest{Key: []byte("key")})
	for i, want := range []int64{0, 0, 0, 1, 2, 3} { // the third event exceeds the limit of the queue
		w.put(t, "key=1")
		distributeAll(t, h)
		if got := h.Lag(); got != want {
			t.Errorf("after %d events the lag is %d, want %d", i+1, got, want)
		}
	}
	revs, _ := receiveEvents(t, s, 0)
	checkRevs(t, revs, 2, 7)
	if got := h.Lag(); got != 0 {
		t.Errorf("after all events were received the lag is %d", got)
	}
}

// The records of the other key are missing, so a watcher that read them would fail.
func TestCatchingUpReadsOnlyWatchedRecords(t *testing.T) {
	const others = 10_000
	w := newFixture(t, mvcc.Options{HistoryEvents: 1})
	defer w.close(t)
	w.put(t, "key=first")
	w.put(t, slices.Repeat([]string{"other=v"}, others)...)
	w.put(t, "key=last")
	w.put(t, "newest=v")
	b := w.engine.NewBatch()
	defer b.Close()
	for rev := range int64(others) {
		b.Delete(storage.AppendRecordKey(nil, "other", 3+rev, 0))
	}
	if err := w.engine.Commit(b); err != nil {
		t.Fatal(err)
	}
	h, s := watchFromStart(w)
	defer s.Close()
	if revs, _ := receiveEvents(t, s, 0); !slices.Equal(revs, []mvcc.Rev{2, others + 3}) {
		t.Errorf("the watcher got the revisions %v", revs)
	}
	if h.Stats().Slow != 0 {
		t.Error("the watcher has everything and is not attached")
	}
}
