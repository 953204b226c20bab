package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

const (
	// purgeCheckInterval is the time between two checks for a new purge.
	purgeCheckInterval = 500 * time.Millisecond
	// purgeStepKeys is how many archived changes one step of a purge examines (count).
	purgeStepKeys = 1000
	// minPurgePause and maxPurgePause bound the pause before a step of a purge is repeated. It doubles each time.
	minPurgePause = 10 * time.Millisecond
	maxPurgePause = 10 * time.Second
)

// PurgerOptions are the settings of a Purger.
type PurgerOptions struct {
	Machine  *state.Machine
	Engine   *storage.Engine
	GC       *RevisionGC
	Proposer Proposer
	Log      *raftlog.Log // nil if the log is in a SQL datastore, whose leader removes the entries
	Readers  []LogReader
	// Copies returns the directories of this member that hold other copies of the data.
	Copies func() ([]string, error)
	Logger *slog.Logger
}

// Purger carries out purges on this member: it removes the purged versions from the archive, from the files of the state and from
// the raft log, and then reports that to the cluster.
type Purger struct{ opts PurgerOptions }

// NewPurger returns a Purger with the given options.
func NewPurger(o PurgerOptions) *Purger { return &Purger{o} }

// Run carries out purges until the context is done. It repeats a purge that fails, or that a restart has interrupted.
func (p *Purger) Run(ctx context.Context) error {
	for range ctxtime.Ticks(ctx, purgeCheckInterval) {
		if err := p.purge(ctx); err != nil && ctx.Err() == nil {
			p.opts.Logger.Warn("could not finish a purge of history, so this member may still hold the versions: retrying", "error", err.Error())
			ctxtime.Sleep(ctx, maxPurgePause)
		}
	}
	return nil
}

func (p *Purger) purge(ctx context.Context) error {
	m := p.opts.Machine
	purges, self := m.Purges(), m.Members().LocalID()
	if purges.Newest == 0 {
		return nil
	}
	finished, err := m.Purged()
	if err != nil {
		return err
	}
	if finished < purges.Newest {
		start := time.Now()
		if err := p.eraseState(ctx, purges.List); err != nil {
			return err
		}
		if err := p.eraseLog(ctx); err != nil {
			return err
		}
		if err := m.SetPurged(purges.Newest); err != nil {
			return err
		}
		p.opts.Logger.Info("finished a purge of history", "purge", purges.Newest, "took", time.Since(start).String())
	}
	if purges.Report(self).Purge >= purges.Newest {
		return nil
	}
	return p.report(ctx, &command.PurgeReport{Purge: purges.Newest, Member: uint64(self), Applied: m.Applied().Index})
}

func (p *Purger) report(ctx context.Context, r *command.PurgeReport) (err error) {
	if p.opts.Log == nil { // the datastore's log is truncated up to the report
		err = p.repeat(ctx, "a continuous backup has not stored the log yet", func() (bool, error) { return p.released(r.Applied), nil })
	}
	if err != nil {
		return err
	}
	if r.Copies, err = p.opts.Copies(); err != nil {
		return fmt.Errorf("look for copies of the data: %w", err)
	}
	return propose(ctx, p.opts.Proposer, r)
}

// eraseState removes the purged versions from the state and its files.
func (p *Purger) eraseState(ctx context.Context, list archive.Purges) error {
	if list.Rev() == 0 {
		return nil // nothing was compacted
	}
	if err := p.opts.Machine.KV().WaitGC(ctx, mvcc.Rev(list.Rev())); err != nil {
		return err
	}
	if err := p.opts.GC.purge(ctx, list); err != nil {
		return err
	}
	const reason = "a backup, a snapshot transfer or a long read still uses the files with the versions"
	err := p.repeat(ctx, reason, func() (bool, error) {
		return p.opts.Engine.EraseVersions(ctx, func(key []byte, rev int64) bool { return list.Covers(string(key), rev) })
	})
	if err != nil {
		return err
	}
	// Tables that become unused from now on were clean. A checkpoint can link to the others until they are deleted, so checkpoints
	// are listed after that.
	for _, files := range []func() ([]string, error){p.opts.Engine.UnusedTables, p.opts.Engine.Checkpoints} {
		waiting, err := files()
		if err != nil {
			return err
		}
		err = p.repeat(ctx, reason, func() (bool, error) {
			left, err := files()
			waiting = slices.DeleteFunc(waiting, func(name string) bool { return !slices.Contains(left, name) })
			return len(waiting) == 0, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// eraseLog removes the files of the raft log that hold the entries up to now.
func (p *Purger) eraseLog(ctx context.Context) error {
	if p.opts.Log == nil {
		return nil
	}
	if err := p.opts.Log.BeginErasure(); err != nil {
		return err
	}
	return p.repeat(ctx, "a follower or a continuous backup still needs the raft log", func() (bool, error) {
		e, err := p.opts.Log.Erasure()
		switch {
		case err != nil || e.Done:
			return true, err
		case e.CompactTo == 0:
			return false, propose(ctx, p.opts.Proposer, new(command.PurgeReport))
		case !p.released(e.CompactTo):
			return false, nil
		}
		if err := p.opts.Engine.Flush(); err != nil {
			return false, err
		}
		durable, err := p.opts.Machine.DurableApplied()
		if err != nil || durable.Index < e.CompactTo {
			return false, err
		}
		return false, p.opts.Log.Compact(e.CompactTo)
	})
}

// released reports whether no reader needs the log up to an index.
func (p *Purger) released(index uint64) bool {
	return !slices.ContainsFunc(p.opts.Readers, func(r LogReader) bool { return r.CompactableIndex() < index })
}

// repeat calls step until it is done, with growing pauses. It logs the reason once if that takes long.
func (p *Purger) repeat(ctx context.Context, reason string, step func() (done bool, err error)) error {
	for pause := minPurgePause; ; {
		if done, err := step(); done || err != nil {
			return err
		}
		if !ctxtime.Sleep(ctx, pause) {
			return ctx.Err()
		}
		if pause < maxPurgePause && 2*pause >= maxPurgePause {
			p.opts.Logger.Warn("a purge of history waits, so this member still holds the versions", "reason", reason)
		}
		pause = min(2*pause, maxPurgePause)
	}
}

// purge removes purged changes from the archive. The steps run on the goroutine of Run, which owns the archive.
func (s *RevisionGC) purge(ctx context.Context, list archive.Purges) error {
	var next archive.Position
	return inSteps(ctx, evenPause, func() (done bool, err error) {
		finished := make(chan struct{})
		select {
		case s.steps <- func() {
			defer close(finished)
			next, done, err = s.store.PurgeHistory(list, next, purgeStepKeys)
		}:
			<-finished
			return done, err
		case <-ctx.Done():
			return false, ctx.Err()
		}
	})
}
