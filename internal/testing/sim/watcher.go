package sim

import (
	"slices"

	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/testing/sim/check"
)

// watcher is a client that watches a range of keys. When its member fails, it continues on another one.
type watcher struct {
	check   *check.Watch
	process *process // whose stream it reads; nil while it has none
	stream  *watch.Stream
	ended   bool // the member has cancelled it, because what it needs next is compacted
	// sent are the responses that are under way. They are lost when the connection breaks.
	sent []response
}

// response is a response of a watch stream.
type response struct {
	rev, compacted int64
	events         []*mvcc.Event
}

func (s *Sim) startWatchers() {
	for _, w := range []*check.Watch{s.history.Watch("w1", "k", "l", 2), s.history.Watch("w2", "k0", "k3", 2)} {
		s.watchers = append(s.watchers, &watcher{check: w})
	}
}

// reconnect finds a member for each watcher that has none.
func (s *Sim) reconnectWatchers() {
	for _, w := range s.watchers {
		if w.process != nil && w.process.member.process == w.process && !w.ended && !s.happens(0.02) {
			continue
		}
		if w.process != nil {
			w.stream.Close()
		}
		w.process, w.sent, w.ended = nil, nil, false
		p := s.members[s.rand.IntN(len(s.members))].process
		if p == nil || p.paused {
			continue
		}
		w.process, w.stream = p, p.hub.NewStream(0)
		w.stream.Create(watch.CreateRequest{Key: []byte(w.check.From), End: []byte(w.check.End), Start: mvcc.Rev(w.check.Next), ProgressNotify: true})
		if s.tracing() {
			s.trace("%s watches on %s from revision %d", w.check.Name, p.member.name, w.check.Next)
		}
		if s.happens(0.5) {
			w.stream.RequestProgress() // while the watcher still reads history
		}
		w.poll()
	}
}

// poll delivers what was sent before and sends what is available now. It reports whether there was anything.
func (w *watcher) poll() bool {
	for _, r := range w.sent {
		if r.compacted > 0 {
			w.check.Compacted(r.compacted)
			w.ended = true
			break
		}
		w.check.Received(r.rev, r.events)
	}
	w.sent = w.sent[:0]
	list, err := w.stream.Poll()
	w.process.member.must(err)
	for _, r := range list {
		if !r.Created && (!r.Canceled || r.CompactRev > 0) {
			w.sent = append(w.sent, response{int64(r.Rev), int64(r.CompactRev), slices.Clone(r.Events)})
		}
	}
	return len(list) > 0
}

// finish reads everything that is left, and checks that nothing is missing.
func (w *watcher) finish() {
	for w.process != nil && w.poll() {
	}
	if w.process != nil && !w.ended {
		w.check.Finish()
	}
}

// distribute passes new events to the watchers of this process.
func (p *process) distribute() {
	for more := true; more; {
		var err error
		more, err = p.hub.Distribute()
		p.member.must(err)
	}
	for _, w := range p.sim.watchers {
		if w.process == p && !p.sim.happens(0.7) { // a slow client: the queue of its stream overflows
			w.poll()
		}
	}
}

// notifyProgress lets the watchers of this process get progress notifications, some of them on request.
func (p *process) notifyProgress() {
	for _, w := range p.sim.watchers {
		if w.process != p {
			continue
		}
		if p.sim.happens(0.5) {
			w.stream.RequestProgress()
		} else {
			w.stream.Tick()
		}
	}
	p.distribute()
}
