package harness

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// progressInterval is the usual time between two progress requests of a watcher.
	progressInterval = 150 * time.Millisecond
	// watchRetryPause is the pause before a watcher opens a new watch after one has ended.
	watchRetryPause = 50 * time.Millisecond
)

// Watcher watches the keys with a prefix from a revision on, across restarts and failovers. Like a client
// that must not miss an event, it continues after the last revision that it has received.
type Watcher struct {
	client    *clientv3.Client
	prefix    string
	from      int64
	member    *Member // the only member that it watches; nil for the whole cluster
	compacted bool    // revisions that it has missed may be compacted

	askEvery time.Duration // the time between two progress requests

	mu       sync.Mutex
	events   []Event
	next     int64 // the first revision that it has not received
	complete int64 // no further event up to this revision may arrive
	problems []string
	gaps     [][2]int64 // first and last revisions of compacted ranges that it has missed
}

// NewWatcher prepares a watcher; an empty prefix means all keys.
func NewWatcher(client *clientv3.Client, prefix string, from int64) *Watcher {
	return &Watcher{client: client, prefix: prefix, from: from, next: from, complete: from - 1, askEvery: progressInterval}
}

func (w *Watcher) run(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		<-stop
		cancel()
	}()
	for ctx.Err() == nil {
		w.watch(ctx)
		select {
		case <-ctx.Done():
		case <-time.After(watchRetryPause):
		}
	}
}

// watch opens one watch and reads it until it ends.
func (w *Watcher) watch(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if w.member == nil {
		// A watcher of the whole cluster must leave a member that has lost its leader; a watcher of one
		// member waits instead.
		ctx = clientv3.WithRequireLeader(ctx)
	}
	w.mu.Lock()
	next := w.next
	w.mu.Unlock()
	opts := []clientv3.OpOption{clientv3.WithRev(next), clientv3.WithPrefix(), clientv3.WithProgressNotify()}
	channel := w.client.Watch(ctx, w.prefix, opts...)
	tick := time.NewTicker(w.askEvery)
	defer tick.Stop()
	for {
		select {
		case resp, open := <-channel:
			if !open {
				return
			}
			w.record(resp)
		case <-tick.C:
			_ = w.client.RequestProgress(ctx)
		}
	}
}

// record records one response and checks it.
func (w *Watcher) record(resp clientv3.WatchResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if resp.CompactRevision != 0 {
		if !w.compacted || resp.CompactRevision <= w.next {
			w.addProblem("the watch was cancelled as compacted at %d, it had asked for %d", resp.CompactRevision, w.next)
			return
		}
		w.gaps = append(w.gaps, [2]int64{w.next, resp.CompactRevision - 1})
		w.next = resp.CompactRevision
		return
	}
	if resp.IsProgressNotify() {
		w.complete = max(w.complete, resp.Header.Revision)
		w.next = max(w.next, resp.Header.Revision+1)
		return
	}
	for _, ev := range resp.Events {
		e := Event{
			Revision: ev.Kv.ModRevision, Key: string(ev.Kv.Key), Value: shortValue(ev.Kv.Value), Version: ev.Kv.Version,
			Deleted: ev.Type == clientv3.EventTypeDelete,
		}
		if e.Revision <= w.complete {
			w.addProblem("%+v came after the stream had said that everything up to %d was sent", e, w.complete)
		}
		w.events = append(w.events, e)
	}
	if n := len(w.events); len(resp.Events) > 0 {
		last := w.events[n-1].Revision
		// All changes of one revision are in one response, so the revision is complete.
		w.complete, w.next = max(w.complete, last), max(w.next, last+1)
	}
}

// shortValue returns a value, or the length and checksum of a long one, because every watcher keeps all events.
func shortValue(value []byte) string {
	const longest = 64 // bytes
	if len(value) <= longest {
		return string(value)
	}
	return fmt.Sprintf("%d bytes %08x", len(value), crc32.ChecksumIEEE(value))
}

// addProblem records an error. The caller must hold the mutex.
func (w *Watcher) addProblem(format string, args ...any) {
	if len(w.problems) < maxFindings {
		w.problems = append(w.problems, fmt.Sprintf(format, args...))
	}
}

// checkReached returns an error unless the watcher has received everything up to a revision.
func (w *Watcher) checkReached(revision int64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next > revision {
		return nil
	}
	return fmt.Errorf("it waits for revision %d and not beyond %d", w.next, revision)
}

// results returns the received events, the last revision that the watcher knows, and the errors.
func (w *Watcher) results() (events []Event, until int64, wrong []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]Event(nil), w.events...), w.next - 1, append([]string(nil), w.problems...)
}

// observable returns the part of a history that the watcher could receive, without the compacted ranges that it
// has missed.
func (w *Watcher) observable(log []Event) []Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(log), func(e Event) bool {
		return slices.ContainsFunc(w.gaps, func(g [2]int64) bool { return e.Revision >= g[0] && e.Revision <= g[1] })
	})
}

// matches reports whether the watcher watches a key.
func (w *Watcher) matches(key string) bool { return strings.HasPrefix(key, w.prefix) }

func (w *Watcher) name() string {
	who := "the cluster"
	if w.member != nil {
		who = w.member.Name
	}
	return fmt.Sprintf("watcher of %q on %s", w.prefix, who)
}
