package watch

import (
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

func TestWatchersCountAgainstMemory(t *testing.T) {
	f := newFixture(t, mvcc.Options{})
	defer f.close(t)
	b := budget.New(budget.MinLimit)
	s := New(f.store, Options{}).NewStream(0)
	s.Tally = b.Tally(budget.Holder{})
	create := func() (reason string) {
		s.Create(CreateRequest{Key: make([]byte, 5<<20)})
		drain(t, s, nextMaxResponses, func(r *Response) { reason = r.Reason })
		return reason
	}
	if first, second, third := create(), create(), create(); first+second != "" || !strings.Contains(third, "--memory-limit") {
		t.Errorf("the reasons are %q, %q and %q", first, second, third)
	}
	if s.Cancel(0); create() != "" {
		t.Error("a cancelled watcher still counts")
	}
	s.Close()
	if err := s.Tally.Add(1); err != nil {
		t.Errorf("after the stream: %v", err)
	}
}
