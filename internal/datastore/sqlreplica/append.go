package sqlreplica

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

// batch holds the commands that this server stores as one entry. Replica.mu guards the fields after own.
type batch struct {
	sqllog.Batch
	own     []*replication.Proposal // in the order of the entry
	batched time.Time
	storing context.Context    // ends when no caller waits for the commands any more
	abandon context.CancelFunc // ends storing

	confirmed time.Time            // when the database had committed it; zero before
	results   []replication.Result // nil until it is applied
}

// storedBatch is an entry that the database has committed for this server.
type storedBatch struct {
	sqllog.Position
	*batch
}

const (
	// minClientsForDelay is the number of concurrent commands from which on batches are delayed.
	minClientsForDelay = 4
	// maxBatchDelay bounds that delay. It is also at most half the time that the database took for the last batch.
	maxBatchDelay = 2 * time.Millisecond
)

// runAppend stores queued commands, one entry at a time: what arrives meanwhile becomes the next one. So the command of a single
// client is stored at once, and entries grow with the load.
func (r *Replica) runAppend(ctx context.Context) error {
	clients, took := 0, time.Duration(0) // commands that were concurrent to the last batch, and how long the database took for it
	for sequence := uint64(1); ; sequence++ {
		if !r.awaitCommands(ctx, 1, nil) {
			return nil
		}
		if clients >= minClientsForDelay {
			// The clients of the last batch have just got their results, and many of them send the next command at once. Without a
			// delay they and those who wait already would remain two groups that take turns, and each would cost a transaction.
			r.awaitCommands(ctx, clients, time.After(min(took/2, maxBatchDelay)))
		}
		b := r.nextBatch(ctx, sequence)
		if b == nil {
			continue // their callers have given up
		}
		began := time.Now()
		err := r.store(b)
		b.abandon()
		if err != nil {
			return err
		}
		clients, took = len(b.own)+r.queued(), time.Since(began)
	}
}

// queued returns the number of commands in the queue.
func (r *Replica) queued() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queue)
}

// awaitCommands waits until a number of commands is queued. It returns false if the time is over or the context ends before.
func (r *Replica) awaitCommands(ctx context.Context, wanted int, over <-chan time.Time) bool {
	for ctx.Err() == nil {
		r.mu.Lock()
		queued := len(r.queue)
		r.wanted = wanted
		r.mu.Unlock()
		if queued >= wanted {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-over:
			return false
		case <-r.commandsQueued:
		}
	}
	return false
}

// nextBatch removes commands from the queue that fit into one entry. It returns nil if none is queued. Membership changes have
// entries of their own, and so have commands that belong to different terms.
func (r *Replica) nextBatch(ctx context.Context, sequence uint64) *batch {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue = slices.DeleteFunc(r.queue, func(p *pendingProposal) bool { return p.caller.Answered() })
	if len(r.queue) == 0 {
		return nil
	}
	first, size, count := r.queue[0], command.MaxHeaderBytes, 0
	for _, p := range r.queue {
		size += len(p.Encoded)
		if count > 0 && (p.IsChange || first.IsChange || p.RequiredTerm != first.RequiredTerm || size > command.MaxEntryBytes) {
			break
		}
		count++
	}
	b := &batch{Batch: sqllog.Batch{Sequence: sequence, Term: first.RequiredTerm}, batched: time.Now()}
	b.storing, b.abandon = context.WithCancel(ctx)
	if first.IsChange {
		b.Type, b.Data = raftpb.EntryConfChange, first.Encoded
	} else {
		b.Data = command.AppendHeader(make([]byte, 0, size), r.log.Now().UnixMilli())
	}
	var before []byte
	for _, p := range r.queue[:count] {
		if !p.IsChange {
			b.Data = command.AppendToEntry(b.Data, before, p.Encoded)
			before = p.Encoded
		}
		p.batched = true
		b.own = append(b.own, &p.Proposal)
	}
	r.queue = slices.Delete(r.queue, 0, count)
	r.batches[sequence] = b
	return b
}

// store stores a batch. It gives up when the database does not accept the batch and no caller waits for it any more.
func (r *Replica) store(b *batch) error {
	for {
		p, err := r.log.Append(b.storing, b.Batch)
		switch {
		case err == nil:
			r.confirm(storedBatch{p, b})
			return nil
		case errors.Is(err, sqllog.ErrTermChanged):
			r.reject(b, replication.ErrNotLeader)
			return nil
		case errors.Is(err, sqllog.ErrTooLarge):
			r.reject(b, replication.ErrTooLarge)
			return nil
		case isFinal(err):
			return err
		}
		r.pause(b.storing, err)
		if b.storing.Err() != nil {
			return nil // runExpiry has forgotten the batch, or Run ends
		}
	}
}

// reject answers the commands of a batch that is certainly not stored.
func (r *Replica) reject(b *batch, why error) {
	r.mu.Lock()
	delete(r.batches, b.Sequence)
	r.mu.Unlock()
	for _, p := range b.own {
		p.Waiter.(*pendingProposal).deliver(state.Result{}, why)
	}
}

// confirm passes an entry that the database has committed to apply. If that has read and applied it before, it answers the
// callers.
func (r *Replica) confirm(b storedBatch) {
	r.saw(b.Index)
	now := time.Now()
	// These metrics say how long it takes until a write is durable, wherever that is.
	r.opts.Metrics.Disk.WALFsync.Observe(now.Sub(b.batched).Seconds())
	r.opts.Metrics.Disk.BackendCommit.Observe(now.Sub(b.batched).Seconds())
	r.opts.Metrics.Disk.WALWriteBytes.Add(uint64(len(b.Data)))
	r.mu.Lock()
	b.confirmed = now
	results := b.results
	if results == nil {
		r.stored = append(r.stored, b)
	} else {
		delete(r.batches, b.Sequence)
	}
	r.mu.Unlock()
	if results != nil {
		b.answer(results)
		return
	}
	r.entriesStored.Wake()
}

// answer passes the results to the callers.
func (b *batch) answer(results []replication.Result) {
	now := time.Now()
	for _, result := range results {
		result.Timings = state.Timings{
			Queue: int64(b.batched.Sub(result.Proposal.QueuedAt)), Quorum: int64(b.confirmed.Sub(b.batched)), Apply: int64(now.Sub(b.confirmed)),
		}
		result.Proposal.Waiter.(*pendingProposal).deliver(result.Result, nil)
	}
}
