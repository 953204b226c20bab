package backup

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/ageclock"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

const (
	// foundedPause is the time between two looks for the first entry of a cluster. What is written before it is seen can only be
	// restored together.
	foundedPause = 20 * time.Millisecond
	// levelPatience is how long the backup waits for the feature level that gives times to entries. A cluster that was imported
	// from etcd reaches it when all members have started, and would otherwise begin two backups.
	levelPatience = 30 * time.Second
	// takeoverLag is the lag at which the member with the second turn begins to write, and turnLag how much more each further
	// member waits.
	takeoverLag, turnLag = 2 * time.Second, 500 * time.Millisecond
	// basePatience is how much longer a member waits if the backup needs a base, which the writer may be storing.
	basePatience = 4 * time.Second
	// maxWariness limits the factor by which a member waits longer after it has taken over from a writer that was only slow.
	// The factor is forgotten after warinessLife.
	maxWariness, warinessLife = 8, 10 * time.Minute
	// warnInterval is the shortest time between two warnings that the store fails.
	warnInterval = time.Minute
)

// Log is the part of the raft log that an Archiver reads.
type Log interface {
	Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error)
	Term(index uint64) (uint64, error)
}

// Cluster is what an Archiver asks of the other members.
type Cluster interface {
	// LinearizableReadNotify returns when this member has applied everything that was committed before the call.
	LinearizableReadNotify(ctx context.Context) error
	// Propose appends a command to the log and waits until it is applied.
	Propose(ctx context.Context, op command.Op) (state.Result, error)
}

// ArchiverOptions are the settings of an Archiver.
type ArchiverOptions struct {
	Store   blob.Store
	Log     Log
	Machine *state.Machine
	Cluster Cluster
	// Turn returns how many members should rather be active than this one: 0 means that it becomes active at once.
	Turn func() int
	// ReplicaLag returns the age of the oldest write that this member may lack if it is a read replica, or else 0. It may be nil.
	ReplicaLag func() time.Duration
	Retention  Retention
	Clock      *ageclock.Clock // tells the Retention how old objects are
	Logger     *slog.Logger
}

// Archiver stores a cluster's log and bases of its state.
type Archiver struct {
	o ArchiverOptions
	*health
	keyring *keyring

	survey      atomic.Pointer[survey] // of the last look; nil before the first one
	asked       atomic.Bool            // the next look lists all objects: see LookSoon
	renew       atomic.Bool            // a new base is necessary, because the backup cannot be restored
	compactable atomic.Uint64          // see CompactableIndex
	warned      atomic.Int64           // time of the last warning that the store fails, in nanoseconds since 1970

	// Only the goroutine of Run uses the following fields.
	history  History // of the state
	writer   *writer // nil unless this member writes
	looks    backoff
	agreed   string    // name of the last object that was found to fit this member's log
	vanished Gap       // the period that was lost when all bases vanished
	progress time.Time // when another member was last seen to store something
	wariness int       // see maxWariness
	yielded  time.Time // when this member last left the writing to another one
}

// NewArchiver returns an Archiver with the given options.
func NewArchiver(o ArchiverOptions) *Archiver {
	return &Archiver{o: o, health: newHealth(func() uint64 { return o.Machine.Applied().Index }), keyring: newKeyring(o.Store)}
}

// Run stores what is applied until the context is done. Errors of the store are logged and the work is repeated; Run
// itself fails only if this member's own data cannot be read.
func (a *Archiver) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var sampler sync.WaitGroup
	sampler.Go(func() { a.runSampler(ctx) })
	defer sampler.Wait()
	defer cancel()
	defer a.stopWriter()
	for a.awaitHistory(ctx); ctx.Err() == nil; ctxtime.Sleep(ctx, lookPause) {
		if w := a.writer; w != nil && w.ended() {
			a.stopWriter()
			if _, own := errors.AsType[*ownError](w.err); own && ctx.Err() == nil {
				return w.err
			}
			a.LookSoon()
		}
		if present := a.present(); present != a.history {
			a.stopWriter()
			a.history = present
			a.supervise(ctx)
		} else if a.lookDue() {
			a.supervise(ctx)
		}
	}
	return nil
}

// ownError is an error of this member's own data.
type ownError struct{ error }

func (e *ownError) Unwrap() error { return e.error }

// present returns the history of the cluster.
func (a *Archiver) present() History {
	return History{a.o.Machine.Members().ClusterID(), a.o.Machine.Founded()}
}

// life returns the name under which the backup is stored.
func (a *Archiver) life() History {
	if s := a.survey.Load(); s != nil {
		return s.catalog.History
	}
	return a.present()
}

// awaitHistory waits until the history of the cluster has its name, which is the time of the first entry. A cluster that stays
// below the feature level that gives times to entries is backed up without one.
func (a *Archiver) awaitHistory(ctx context.Context) {
	began, proposed := time.Now(), time.Now()
	for a.o.Machine.Founded() == 0 && ctxtime.Sleep(ctx, foundedPause) {
		level := a.o.Machine.Level()
		if level < command.Authors && time.Since(began) > levelPatience {
			return
		}
		if level >= command.Authors && time.Since(proposed) > interval {
			// An idle cluster would have no backup until its first write. This command changes nothing.
			limited, cancel := context.WithTimeout(ctx, MaxLag)
			_, _ = a.o.Cluster.Propose(limited, &command.ClusterLevel{Level: level}) // the loop tries again
			cancel()
			proposed = time.Now()
		}
	}
}

// supervise looks at the store, publishes what can be restored, and starts or stops writing.
func (a *Archiver) supervise(ctx context.Context) {
	w, before, claimed := a.writer, a.survey.Load(), a.claimed()
	s, err := a.look(ctx, before, claimed)
	if err != nil {
		a.looks.fail()
		a.lookFailed(err)
		a.warn(ctx, "the continuous backup cannot be read: this member cannot tell whether it can be restored", err)
		return
	}
	a.looks = backoff{}
	a.survey.Store(s)
	restorable := s.resumable().restorable().Index
	moved := w != nil && w.life != s.catalog.History
	lost := w != nil && !moved && restorable < claimed
	a.publish(s, moved || lost)
	if lost {
		a.o.Logger.Warn("objects of the continuous backup are missing or unusable: they are stored again from this member's log, or the "+
			"backup begins again with a new base; find out what has happened to them",
			"store", a.o.Store.String(), "restorable-entry", restorable, "stored-entry", claimed)
	}
	switch {
	case moved || lost:
		a.stopWriter()
		a.startWriter(ctx, s)
	case w == nil:
		a.release(restorable)
		if a.turnHasCome(before, s) {
			a.startWriter(ctx, s)
		}
	case w.failing.Load() && restorable > w.position().Index: // another member has gone on meanwhile
		a.stopWriter()
	case w.yields(before, s, a.o.Turn()):
		a.stopWriter()
		if a.progress = time.Now(); w.tookOver {
			a.wariness, a.yielded = min(2*a.patienceFactor(), maxWariness), time.Now()
		}
	}
}

// turnHasCome reports whether this member has to write: at once if its turn is the first, otherwise when the backup has been
// behind, and nothing was added to it, for as long as this member's turn takes.
func (a *Archiver) turnHasCome(before, s *survey) bool {
	turn := a.o.Turn()
	if turn == 0 {
		return true
	}
	patience := (takeoverLag + time.Duration(turn-1)*turnLag) * time.Duration(a.patienceFactor())
	if !s.whole() {
		patience += basePatience
	}
	if before == nil || before.newest != s.newest || !s.whole() && !before.catalog.lastHeartbeat().Equal(s.catalog.lastHeartbeat()) {
		a.progress = s.began
	}
	// The writer had stored its last object up to an interval before the look that found it.
	return a.health.Status().Lag() >= patience && s.began.Sub(a.progress) >= patience-interval
}

func (a *Archiver) patienceFactor() int {
	if time.Since(a.yielded) > warinessLife {
		return 1
	}
	return a.wariness
}

func (a *Archiver) startWriter(ctx context.Context, s *survey) {
	a.writer = newWriter(a, s)
	a.writer.tookOver = a.o.Turn() > 0
	a.setWriter(a.writer)
	a.writer.start(ctx)
}

func (a *Archiver) stopWriter() {
	if a.writer != nil {
		a.setWriter(nil)
		a.writer.stop()
		a.writer = nil
	}
}

// warn logs an error of the store, unless another one was logged within warnInterval.
func (a *Archiver) warn(ctx context.Context, text string, err error) {
	if now := time.Now(); ctx.Err() == nil && now.Sub(time.Unix(0, a.warned.Load())).Abs() >= warnInterval {
		a.warned.Store(now.UnixNano())
		a.o.Logger.Warn(text, "store", a.o.Store.String(), "err", err)
	}
}

// LookSoon makes the next look at the store list all objects, so that Status knows within seconds what was removed.
func (a *Archiver) LookSoon() { a.asked.Store(true) }

// CompactableIndex returns the highest index up to which the backup does not need this member's log any more. After a start, it needs
// everything until this member has looked at the store.
func (a *Archiver) CompactableIndex() uint64 { return a.compactable.Load() }

// release says that the store has the log up to an index. If it has no base, the next member that writes begins with a new one, and does
// not need the log.
func (a *Archiver) release(stored uint64) {
	if stored == 0 {
		stored = math.MaxUint64
	}
	a.compactable.Store(stored)
}
