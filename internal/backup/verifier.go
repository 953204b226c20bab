package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// verifyPause is the time between two looks whether a backup has to be verified.
	verifyPause = time.Minute
	// verifyRetry is the time after which a backup is verified again if the check could not be completed, and renewedPause if the
	// backup was broken: then a new base has to be stored before. A shorter interval takes precedence.
	verifyRetry, renewedPause = 10 * time.Minute, time.Hour
	// verifyStep is how long a verification works between two rests, and verifyIdleRatio how much longer it rests. This
	// limits it to a tenth of one processor.
	verifyStep, verifyIdleRatio = 10 * time.Millisecond, 9
	// maxVerifyRest is the longest rest. A store may close a connection that is not read from for longer.
	maxVerifyRest = 5 * time.Second
	// verifySpaceFactor is how much free space a verification needs, as a multiple of the size of the data. The storage engine
	// has some of it twice while it merges tables.
	verifySpaceFactor = 2
)

// errUnequal means that a backup can be restored, but with other data than the cluster has.
var errUnequal = errors.New("the restored data differs from that of the cluster")

// errInterrupted means that a check has to begin again soon: the cluster was compacted meanwhile, so that the hashes cannot be
// compared, or this member does not write the backup any more.
var errInterrupted = errors.New("the check was interrupted")

// IsBroken reports whether an error says that a backup cannot be restored as it should be, and not only that the store has failed.
func IsBroken(err error) bool {
	_, gap := errors.AsType[*Gap](err)
	return gap || errors.Is(err, errUnequal) || errors.Is(err, errDamaged) || errors.Is(err, envelope.ErrDamaged) || errors.Is(err, ErrNoBackup)
}

// VerifierOptions are the settings of a Verifier.
type VerifierOptions struct {
	// Interval is the time between two restores of each backup; 0 disables them.
	Interval  time.Duration
	Archivers []*Archiver
	FS        vfs.FS
	// Dir is the scratch directory. Its parent must exist. Run removes what an earlier run has left there.
	Dir string
	// DataBytes returns the size of the member's data.
	DataBytes func() int64
	Logger    *slog.Logger
}

// Verifier restores the backups that this member writes now and then, one at a time, and compares them with the cluster.
type Verifier struct {
	o    VerifierOptions
	next map[*Archiver]time.Time // no attempt before; the zero time if the last one has succeeded
}

// NewVerifier returns a Verifier with the given options.
func NewVerifier(o VerifierOptions) *Verifier {
	return &Verifier{o: o, next: map[*Archiver]time.Time{}}
}

// Run verifies the backups until the context is done. It returns at once if that is disabled.
func (v *Verifier) Run(ctx context.Context) error {
	if err := v.o.FS.RemoveAll(v.o.Dir); err != nil {
		v.o.Logger.Warn("could not remove the directory in which a backup was verified: delete it to free its space", "dir", v.o.Dir, "err", err)
	}
	if v.o.Interval == 0 || len(v.o.Archivers) == 0 {
		return nil
	}
	for ctxtime.Sleep(ctx, min(verifyPause, v.o.Interval)) {
		for _, a := range v.o.Archivers {
			if v.due(a) {
				v.verify(ctx, a)
			}
		}
	}
	return nil
}

// due reports whether a backup has to be verified now. While its store is behind, it cannot be.
func (v *Verifier) due(a *Archiver) bool {
	s := a.Status()
	return s.Writing && s.Stored > 0 && time.Since(s.Proven) >= v.o.Interval && !time.Now().Before(v.next[a])
}

// verify verifies a backup and publishes the result. If it cannot be restored, the Archiver begins with a new base.
func (v *Verifier) verify(ctx context.Context, a *Archiver) {
	began, store := time.Now(), a.o.Store.String()
	r, err := v.compare(ctx, a)
	if ctx.Err() != nil {
		return
	}
	delete(v.next, a)
	switch {
	case errors.Is(err, errInterrupted):
		return
	case IsBroken(err):
		a.markDamage(ctx, err)
		a.renew.Store(true)
		v.next[a] = time.Now().Add(min(renewedPause, v.o.Interval))
		v.o.Logger.Error("the continuous backup cannot be restored as it should be: a new base is stored now, and verified within an hour; "+
			"find out with \"keelson backup verify\" which times can be restored, and check the store", "store", store, "err", err)
	case err != nil:
		v.next[a] = time.Now().Add(min(verifyRetry, v.o.Interval))
		v.o.Logger.Warn("the continuous backup could not be verified: it will be tried again", "store", store, "err", err)
	default:
		v.o.Logger.Info("the continuous backup was restored for a check and is equal to the cluster",
			"store", store, "revision", int64(r.Revision), "keys", r.Keys, "took", time.Since(began).String())
	}
	a.change(func(s *Status) {
		if s.Unproven = err; err == nil {
			s.Proven = time.Now()
		}
	})
}

// compare restores the newest state and compares its hash with that of the cluster.
func (v *Verifier) compare(ctx context.Context, a *Archiver) (r Checked, err error) {
	need := verifySpaceFactor * v.o.DataBytes()
	if err := storage.CheckDiskSpace(v.o.FS, v.o.FS.PathDir(v.o.Dir), need, storage.DiskReserve); err != nil {
		return r, fmt.Errorf("restore the backup for a check: %w", err)
	}
	kv := a.o.Machine.KV()
	want, err := kv.HashAt(ctx, kv.Stats().Rev)
	if errors.Is(err, mvcc.ErrCompacted) {
		return r, errInterrupted
	}
	if err != nil {
		return r, err
	}
	if err := a.awaitStored(ctx, a.o.Machine.Applied().Index); err != nil {
		return r, err
	}
	c, err := readCatalog(ctx, a.o.Store, a.life())
	if err != nil {
		return r, err
	}
	p, err := c.OpenPast(ctx, a.o.Store, Target{Revision: want.Rev}, PastOptions{
		FS: v.o.FS, Dir: v.o.Dir, Progress: &resting{ctx: ctx, since: time.Now()}, Logger: v.o.Logger,
	})
	if err != nil {
		return r, err
	}
	r, err = p.check(ctx, want.Compact)
	switch err = errors.Join(err, p.Close()); {
	case err != nil:
		return r, err
	case r.Hash.Compact != want.Compact:
		return r, errInterrupted
	case r.Hash != want:
		return r, fmt.Errorf("%w: its hash at revision %d is %08x instead of %08x", errUnequal, want.Rev, r.Hash.Hash, want.Hash)
	}
	return r, a.storeProof(ctx, proof{want.Rev, time.Now()})
}

// awaitStored waits until everything up to an entry can be restored.
func (a *Archiver) awaitStored(ctx context.Context, index uint64) error {
	for a.Status().Stored < index {
		if !a.Status().Writing {
			return errInterrupted
		}
		if !ctxtime.Sleep(ctx, interval) {
			return context.Cause(ctx)
		}
	}
	return nil
}

func (a *Archiver) storeProof(ctx context.Context, p proof) error {
	_, err := create(ctx, a.o.Store, a.life().prefix()+p.name(), kindProof, false, func(*rowWriter) error { return nil })
	return err
}

// resting is a Progress that lets the reader rest, because the clients need the processor too.
type resting struct {
	ctx   context.Context
	since time.Time // end of the last rest
}

// Start implements Progress.
func (*resting) Start(int64) {}

// Add implements Progress.
func (r *resting) Add(int) {
	if worked := time.Since(r.since); worked >= verifyStep {
		ctxtime.Sleep(r.ctx, min(verifyIdleRatio*worked, maxVerifyRest))
		r.since = time.Now()
	}
}
