package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

const (
	// interval is the shortest time between two objects of the log.
	interval = time.Second
	// maxLogObjectBytes is the size of the entries at which an object of the log is complete (bytes). A larger entry has an
	// object of its own.
	maxLogObjectBytes = 16 << 20
	// busyBytes is the size of the entries of one object above which the clients need the processor more than the store needs the space
	// (bytes): see newRowWriter.
	busyBytes = 4 << 20
	// secondTurnSightings is at how many looks the member with the second turn finds objects of another writer before it stops
	// (count). Members with later turns stop at the first, so that two writers do not both stop.
	secondTurnSightings = 3
	// ownNamesLife is how long a writer remembers the names of its objects, and how long it remembers a sighting.
	ownNamesLife = time.Minute
)

// errOtherHistory ends a writer whose life of the backup the log does not continue.
var errOtherHistory = errors.New("the log does not continue the backup")

// writer uploads the log and bases into one life of the backup. It never lists the store and never waits for housekeeping.
type writer struct {
	a             *Archiver
	store         blob.Store
	history, life History // see survey

	cancel   context.CancelFunc
	done     chan struct{} // closed when its goroutines have ended
	err      error         // why they have ended; valid after done is closed
	failing  atomic.Bool   // the last upload has failed
	preceded atomic.Bool   // another member has stored an object before this writer could

	// Only the goroutine that uploads the log uses these fields.
	complete bool // there is a base from which the stored entries can be restored
	bases    baseSchedule

	mu       sync.Mutex           // guards the following fields
	end      extent               // the last entry that is stored; only the goroutine that uploads the log changes it
	endSince time.Time            // when it was stored
	own      map[string]time.Time // names of the last objects of this writer, and when it began them

	// Only the goroutine of Archiver.Run uses these fields.
	sightings int
	sighted   time.Time
	tookOver  bool // it began although another member had the first turn
}

// newWriter returns a writer that continues where the backup ends.
func newWriter(a *Archiver, s *survey) *writer {
	c := s.resumable()
	w := &writer{
		a: a, store: a.o.Store, history: s.history, life: c.History, done: make(chan struct{}),
		end: c.end(), endSince: time.Now(), own: map[string]time.Time{},
	}
	if b, ok := newestBase(c.bases); ok {
		w.complete, w.bases.last = true, b
		for _, s := range c.chain(b.pos) {
			w.bases.logBytes += s.size
		}
	}
	return w
}

func (w *writer) start(ctx context.Context) {
	w.a.o.Logger.Info("this member writes the continuous backup", "store", w.store.String(), "after-entry", w.end.pos.Index)
	ctx, w.cancel = context.WithCancel(ctx)
	go func() {
		defer close(w.done)
		var others sync.WaitGroup
		others.Go(func() { w.runTidy(ctx) })
		others.Go(func() { w.runHeartbeats(ctx) })
		w.err = w.run(ctx)
		w.cancel()
		w.bases.abandon()
		others.Wait()
	}()
}

func (w *writer) stop() {
	w.cancel()
	<-w.done
}

func (w *writer) ended() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

// run uploads until the context is done, the history changes, or this member's own data cannot be read.
func (w *writer) run(ctx context.Context) error {
	var uploads backoff
	next := time.NewTimer(0)
	defer next.Stop()
	for w.claim(); ; {
		select {
		case <-ctx.Done():
			return nil
		case result := <-w.bases.result:
			w.finishBase(ctx, result)
			continue
		case <-next.C:
		}
		next.Reset(interval)
		err := w.upload(ctx)
		if _, own := errors.AsType[*ownError](err); own || errors.Is(err, errOtherHistory) {
			return err
		}
		if w.failing.Store(err != nil); err == nil {
			uploads = backoff{}
			continue
		}
		w.fail(ctx, err)
		next.Reset(uploads.fail())
	}
}

func (w *writer) fail(ctx context.Context, err error) {
	w.a.writeFailed(err)
	w.a.warn(ctx, "the continuous backup cannot be written; what has changed since then can be lost if this cluster is lost", err)
}

// upload stores the entries that were applied since the last call, and begins a new base if it is time for one. What is applied
// meanwhile waits for the next call.
func (w *writer) upload(ctx context.Context) error {
	applied := w.a.o.Machine.Applied().Index
	if w.a.present() != w.history {
		return errOtherHistory
	}
	if w.end.pos.Index == 0 || w.needsBase() {
		if err := w.startBase(ctx, w.end.pos.Index == 0); err != nil {
			return err
		}
	}
	for w.end.pos.Index < applied {
		entries, err := w.a.o.Log.Entries(w.end.pos.Index+1, applied+1, maxLogObjectBytes)
		if errors.Is(err, raft.ErrCompacted) {
			w.a.o.Logger.Warn("the log was truncated before it could be stored: the continuous backup begins again, and the time between cannot be restored",
				"stored", w.end.time, "store", w.store.String())
			return w.startBase(ctx, true)
		}
		if err != nil {
			return &ownError{fmt.Errorf("read the log for the continuous backup: %w", err)}
		}
		// The check follows the read, because a log in a SQL database can be replaced at any time.
		if differs, err := w.a.differs(w.end); err != nil {
			return err
		} else if differs {
			return errOtherHistory
		}
		if err := w.storeEntries(ctx, entries); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) storeEntries(ctx context.Context, entries []*raftpb.Entry) error {
	last := entries[len(entries)-1]
	s := segment{first: entries[0].GetIndex(), prevTerm: w.end.pos.Term, last: state.Position{Index: last.GetIndex(), Term: last.GetTerm()}, time: w.end.time}
	size := 0
	for _, e := range entries {
		if at := entryTime(e); !at.IsZero() {
			s.time = at
		}
		size += len(e.GetData())
	}
	if w.history.Founded == 0 {
		s.time = time.Now() // the cluster's entries have no times yet
	}
	if w.a.survey.Load().resumable().isUnusable(s.name()) {
		return w.startBase(ctx, true) // objects are never replaced
	}
	repeated := w.remember(s.name())
	stored, err := createNew(ctx, w.store, w.life.prefix()+s.name(), kindLog, size >= busyBytes, func(out *rowWriter) error {
		return addEntries(out, entries)
	})
	if errors.Is(err, blob.ErrExists) {
		w.preceded.CompareAndSwap(false, !repeated)
	} else if err != nil {
		return err
	}
	w.bases.logBytes += stored
	w.advance(s.extent())
	return nil
}

// advance records that the log is stored up to an entry, or continues behind it.
func (w *writer) advance(end extent) {
	w.mu.Lock()
	w.end, w.endSince = end, time.Now()
	w.mu.Unlock()
	w.claim()
}

// claim publishes what this writer has stored.
func (w *writer) claim() {
	w.a.release(w.end.pos.Index)
	if w.complete {
		w.a.stored(w, w.end.pos.Index, w.end.time)
	}
}

// position returns the last entry that is stored.
func (w *writer) position() state.Position {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.end.pos
}

// remember records that an object is this writer's own, and reports whether it had begun the object before.
func (w *writer) remember(name string) (repeated bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.own, func(_ string, at time.Time) bool { return time.Since(at) > ownNamesLife })
	_, repeated = w.own[name]
	w.own[name] = time.Now()
	return repeated
}

// yields reports whether this member should stop writing, because another one writes too.
func (w *writer) yields(before, s *survey, turn int) bool {
	if turn == 0 {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	foreign := func(name string) bool { return w.own[name].IsZero() }
	if !w.preceded.Swap(false) &&
		!slices.ContainsFunc(s.catalog.segments, func(x segment) bool { return x.last.Index > before.newest.Index && foreign(x.name()) }) &&
		!slices.ContainsFunc(s.catalog.heartbeats, func(h heartbeat) bool { return h.time.After(before.catalog.lastHeartbeat()) && foreign(h.name()) }) {
		return false
	}
	if time.Since(w.sighted) > ownNamesLife {
		w.sightings = 0
	}
	w.sightings, w.sighted = w.sightings+1, time.Now()
	return turn > 1 || w.sightings >= secondTurnSightings
}
