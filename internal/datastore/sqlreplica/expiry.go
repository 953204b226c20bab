package sqlreplica

import (
	"context"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
)

// expiryInterval is the time between two checks whether requests have waited too long.
const expiryInterval = 200 * time.Millisecond

// timeout is how long a request waits, as in a cluster.
func (r *Replica) timeout() time.Duration { return replication.RequestTimeout + 2*r.opts.Election }

// runExpiry ends requests that have waited too long, and reports when the leader is not known any more.
func (r *Replica) runExpiry(ctx context.Context) error {
	leader := uint64(0)
	for now := range ctxtime.Ticks(ctx, expiryInterval) {
		r.expire(now.Add(-r.timeout()))
		before := leader
		leader = r.Status().Leader
		if leader == 0 && before != 0 {
			r.leaderChanged.Notify()
		}
	}
	return nil
}

// expire ends the requests that were queued before a time. It gives up storing a batch when all of its callers have their answer.
func (r *Replica) expire(before time.Time) {
	r.mu.Lock()
	var old []*pendingProposal
	for _, p := range r.queue {
		if !p.QueuedAt.Before(before) {
			break
		}
		old = append(old, p)
	}
	var done []*batch
	for sequence, b := range r.batches {
		waiting := false
		for _, one := range b.own {
			p := one.Waiter.(*pendingProposal)
			if p.QueuedAt.Before(before) {
				old = append(old, p)
			} else {
				waiting = waiting || !p.caller.Answered()
			}
		}
		if !waiting && b.batched.Before(before) && b.confirmed.IsZero() && b.results == nil {
			delete(r.batches, sequence)
			done = append(done, b)
		}
	}
	var reads []*pendingRead
	for _, list := range r.allReads() {
		for _, one := range list {
			if one.queued.Before(before) {
				reads = append(reads, one)
			}
		}
	}
	r.mu.Unlock()
	endAll(old, replication.ErrTimeout, replication.ErrNotProposed)
	for _, one := range reads {
		one.end(replication.ErrTimeout)
	}
	for _, b := range done {
		b.abandon()
	}
}

// endAll answers commands that have no result yet, with unknown if they may be in the log.
func endAll(list []*pendingProposal, unknown, notProposed error) {
	for _, p := range list {
		p.end(func(proposed bool) error {
			if proposed {
				return unknown
			}
			return notProposed
		})
	}
}

// allReads returns all reads that may have no answer yet. The caller holds the mutex.
func (r *Replica) allReads() [][]*pendingRead {
	lists := [][]*pendingRead{r.reads, r.asking}
	for _, round := range r.applying {
		lists = append(lists, round.reads)
	}
	return lists
}

// RefuseQueued answers the commands that are in no log and all waiting linearizable reads. A stopping server calls it while its
// clients are still connected, so that they turn to another one.
func (r *Replica) RefuseQueued() { r.refuse(false) }

// stop answers everything that waits, and refuses what arrives later.
func (r *Replica) stop() { r.refuse(true) }

func (r *Replica) refuse(all bool) {
	r.mu.Lock()
	r.stopped = r.stopped || all
	waiting := slices.Clone(r.queue)
	if all {
		for _, b := range r.batches {
			for _, one := range b.own {
				waiting = append(waiting, one.Waiter.(*pendingProposal))
			}
		}
	}
	reads := slices.Concat(r.allReads()...)
	r.mu.Unlock()
	endAll(waiting, replication.ErrStopped, replication.ErrStopping)
	for _, one := range reads {
		if one.caller.Claim() {
			one.caller.Done(state.Result{}, replication.ErrStopped)
		}
	}
}
